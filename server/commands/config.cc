#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/session/task.h"

namespace kindred {

namespace {

class ConfigSet final : public Task {
 public:
  void start(Call& call) override {
    std::vector<std::pair<std::string, std::string>> settings;
    for (size_t i = 2; i < call.arg_count(); i += 2) {
      settings.emplace_back(call.arg(i), call.arg(i + 1));
    }
    call.call_service([&](NodeService& service, ClientToken token) {
      service.config_set(token, std::move(settings));
    });
  }
  void status_done(Call& call, std::string& error) override {
    if (error.empty()) {
      call.reply().ok();
    } else {
      call.error(error);
    }
  }
};

class ConfigRewrite final : public Task {
 public:
  void start(Call& call) override {
    call.call_service(
        [](NodeService& service, ClientToken token) { service.rewrite_config(token); });
  }
  void status_done(Call& call, std::string& error) override {
    if (error.empty()) {
      call.reply().ok();
    } else {
      call.error(error);
    }
  }
};

class ResetStats final : public Task {
 public:
  void start(Call& call) override {
    call.call_service([](NodeService& service, ClientToken token) {
      service.visit_hubs(token, [](SessionHub& hub) {
        hub.stats().reset();
        return std::string();
      });
    });
  }
  void keys_done(Call& call, std::vector<std::string>&) override { call.reply().ok(); }
};

void run_config_get(Call& call) {
  std::vector<std::string> patterns;
  for (const std::string_view pattern : call.args().subspan(2)) {
    patterns.emplace_back(pattern);
  }
  const auto settings = call.service().config_get(patterns);
  ReplyWriter& reply = call.reply();
  reply.map(settings.size());
  for (const auto& [name, value] : settings) {
    reply.bulk(name);
    reply.bulk(value);
  }
}

void run_config_set(Call& call) {
  if (call.arg_count() % 2 != 0) {
    call.error(error_text::kSyntax);
    return;
  }
  call.start(std::make_unique<ConfigSet>());
}

void run_config_rewrite(Call& call) {
  call.start(std::make_unique<ConfigRewrite>());
}

void run_config_resetstat(Call& call) {
  call.start(std::make_unique<ResetStats>());
}

constexpr CommandSpec kConfigSubcommands[] = {
    {.name = "config|get",
     .id = CommandId::kConfigGet,
     .run = run_config_get,
     .arity = -3,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(N) in the number of directives",
     .summary = "Returns the directives that match, with their values.",
     .syntax = "parameter [parameter ...]"},
    {.name = "config|help",
     .id = CommandId::kConfigHelp,
     .run = run_help,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .group = "server",
     .since = "5.0.0",
     .complexity = "O(1)",
     .summary = "Lists the subcommands."},
    {.name = "config|resetstat",
     .id = CommandId::kConfigResetstat,
     .run = run_config_resetstat,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Resets the statistics that INFO reports."},
    {.name = "config|rewrite",
     .id = CommandId::kConfigRewrite,
     .run = run_config_rewrite,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .group = "server",
     .since = "2.8.0",
     .complexity = "O(N) in the size of the configuration file",
     .summary = "Saves the changes made by CONFIG SET to the configuration file.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
    {.name = "config|set",
     .id = CommandId::kConfigSet,
     .run = run_config_set,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale},
     .group = "server",
     .since = "2.0.0",
     .complexity = "O(N) in the number of directives given",
     .summary = "Changes directives at runtime. Use CONFIG REWRITE to keep them after a restart.",
     .syntax = "parameter value [parameter value ...]",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
};

constexpr CommandSpec kConfigCommands[] = {
    {.name = "config",
     .id = CommandId::kConfig,
     .arity = -2,
     .group = "server",
     .since = "2.0.0",
     .complexity = "Depends on the subcommand",
     .summary = "Reads and changes directives of the running node.",
     .subcommands = kConfigSubcommands},
};

}  // namespace

std::span<const CommandSpec> config_commands() {
  return kConfigCommands;
}

}  // namespace kindred

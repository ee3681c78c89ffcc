#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

void run_config_get(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  const std::vector<std::string> patterns(call.args().begin() + 2, call.args().end());
  const auto settings = call.service().config_get(patterns);
  resp::ReplyWriter& reply = call.reply();
  reply.map(settings.size());
  for (const auto& [name, value] : settings) {
    reply.bulk(name);
    reply.bulk(value);
  }
}

void run_config_set(Call& call) {
  if (call.arg_count() % 2 != 0) {
    return call.error(error_text::kSyntax);
  }
  std::vector<std::pair<std::string, std::string>> settings;
  for (size_t i = 2; i < call.arg_count(); i += 2) {
    settings.emplace_back(call.arg(i), call.arg(i + 1));
  }
  request_status(call, [settings](session::NodeService& service, ClientToken token) {
    service.config_set(token, settings);
  });
}

void run_config_rewrite(Call& call) {
  request_status(call, &session::NodeService::rewrite_config);
}

void run_config_resetstat(Call& call) {
  update_workers(call, [](session::SessionHub& hub) { hub.stats().reset(); });
}

constexpr CommandSpec kConfigSubcommands[] = {
    {.name = "config|get",
     .run = run_config_get,
     .arity = -3,
     .flags = kAdminFlags,
     .since = "2.0.0",
     .complexity = "O(N) in the number of directives",
     .summary = "Returns the configuration parameters that match the patterns, with their values.",
     .syntax = "parameter [parameter ...]"},
    help_subcommand("config|help", "5.0.0"),
    {.name = "config|resetstat",
     .run = run_config_resetstat,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Resets the statistics that INFO reports.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    {.name = "config|rewrite",
     .run = run_config_rewrite,
     .waits_for_all = true,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "2.8.0",
     .complexity = "O(N) in the size of the configuration file",
     .summary = "Saves the changes made by CONFIG SET to the configuration file.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
    {.name = "config|set",
     .id = CommandId::kConfigSet,
     .run = run_config_set,
     .waits_for_all = true,
     .arity = -4,
     .flags = kAdminFlags,
     .since = "2.0.0",
     .complexity = "O(N) in the number of directives given",
     .summary = "Changes parameters at runtime. Use CONFIG REWRITE to keep them after a restart.",
     .syntax = "parameter value [parameter value ...]",
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .audited = true},
};

constexpr CommandSpec kConfigCommands[] = {
    {.name = "config",
     .arity = -2,
     .since = "2.0.0",
     .summary = "Reads and changes the configuration of the running node.",
     .subcommands = kConfigSubcommands},
};

}  // namespace

std::span<const CommandSpec> config_commands() {
  return kConfigCommands;
}

}  // namespace kindred::commands

#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"

namespace kindred::commands {

namespace {

void run_info(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  if (call.session().info().is_sentinel) {
    return run_sentinel_port_info(call);
  }
  std::vector<std::string> sections(call.args().begin() + 1, call.args().end());
  if (sections.empty()) {
    sections.emplace_back("default");
  }
  request_text(
      call,
      [sections](session::NodeService& service, ClientToken token) {
        service.info(token, sections);
      },
      [](Call& later, std::string& text) { later.reply().verbatim("txt", text); });
}

void run_role(Call& call) {
  if (call.session().info().is_sentinel) {
    return run_sentinel_port_role(call);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(3);
  reply.bulk("master");
  reply.integer(0);
  reply.array(0);
}

void run_time(Call& call) {
  // Redis reports microseconds, but the cluster clock has only millisecond precision.
  const uint64_t now_ms = call.now_ms();
  resp::ReplyWriter& reply = call.reply();
  reply.array(2);
  reply.bulk(std::to_string(now_ms / 1000));
  reply.bulk(std::to_string(now_ms % 1000 * 1000));
}

void run_shutdown(Call& call) {
  bool save = false;
  bool nosave = false;
  bool abort = false;
  for (const std::string_view option : call.args().subspan(1)) {
    if (is_word(option, "save")) {
      save = true;
    } else if (is_word(option, "nosave")) {
      nosave = true;
    } else if (is_word(option, "abort")) {
      abort = true;
    } else if (!is_word(option, "now") && !is_word(option, "force")) {
      return call.error(error_text::kSyntax);
    }
  }
  if ((save && nosave) || (abort && call.arg_count() > 2)) {
    return call.error(error_text::kSyntax);
  }
  if (abort) {  // A shutdown cannot be aborted once it has started.
    return call.error("ERR No shutdown in progress.");
  }
  call.no_reply();
  call.service().shut_down();
}

void run_module_list(Call& call) {
  call.reply().array(0);
}

constexpr CommandSpec kModuleSubcommands[] = {
    help_subcommand("module|help", "5.0.0"),
    {.name = "module|list",
     .run = run_module_list,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript},
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns an empty array, because Redis modules are not supported."},
};

constexpr CommandSpec kServerCommands[] = {
    {.name = "info",
     .run = run_info,
     .waits_for_all = true,
     .arity = -1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns information and statistics about this node.",
     .syntax = "[section ...]",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "module",
     .arity = -2,
     .since = "4.0.0",
     .summary = "Reports that no Redis modules are loaded.",
     .subcommands = kModuleSubcommands},
    {.name = "role",
     .run = run_role,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast},
     .categories = {AclCategory::kAdmin, AclCategory::kDangerous},
     .since = "2.8.12",
     .complexity = "O(1)",
     .summary = "Always returns `master`, because every node accepts writes."},
    {.name = "shutdown",
     .run = run_shutdown,
     .waits_for_all = true,
     .arity = -1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kLoading,
               CommandFlag::kStale, CommandFlag::kNoMulti, CommandFlag::kAllowBusy},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Finishes the requests in flight, flushes data to disk and stops the node.",
     .syntax = "[NOSAVE | SAVE] [NOW] [FORCE] [ABORT]",
     .audited = true},
    {.name = "time",
     .run = run_time,
     .arity = 1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Returns the cluster's Unix time as seconds and microseconds.",
     .tips = "nondeterministic_output"},
};

}  // namespace

void run_help(Call& call) {
  const std::string_view name = call.spec().name;
  write_help(*find_command(name.substr(0, name.find('|'))), call.reply());
}

std::span<const CommandSpec> server_commands() {
  return kServerCommands;
}

}  // namespace kindred::commands

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/ascii.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"
#include "server/session/diagnostics/ring_view.h"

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
  ArgumentReader args(call, 1);
  // A shutdown cannot be aborted once it has started.
  args.require(args.left() != 1 || !args.take("abort"), "ERR No shutdown in progress.");
  while (args.has_more()) {
    if (args.take("save")) {
      save = true;
    } else if (args.take("nosave")) {
      nosave = true;
    } else {
      args.require(args.take("now") || args.take("force"));
    }
  }
  args.require(!save || !nosave);
  if (args.failed()) {
    return;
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

void run_monitor(Call& call) {
  call.session().subscriber().start_monitoring();
  call.reply().ok();
}

// --- CONFIG ---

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

// --- COMMAND ---

void run_command(Call& call) {
  write_command_table(call.reply(), call.hub().settings().renames);
}

void run_command_count(Call& call) {
  write_command_count(call.reply(), call.hub().settings().renames);
}

/// Handles COMMAND DOCS, INFO and LIST.
template <auto kWrite>
void describe_commands(Call& call) {
  if (!has_too_many_names(call)) {
    kWrite(call.args().subspan(2), call.reply(), call.hub().settings().renames);
  }
}

void run_command_getkeys(Call& call) {
  write_command_getkeys(call.args().subspan(2), call.reply(), call.hub().settings().renames);
}

void run_command_getkeysandflags(Call& call) {
  write_command_getkeysandflags(call.args().subspan(2), call.reply(),
                                call.hub().settings().renames);
}

constexpr CommandSpec kCommandSubcommands[] = {
    {.name = "command|count",
     .run = run_command_count,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns how many commands there are."},
    {.name = "command|docs",
     .run = describe_commands<write_command_docs>,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of names",
     .summary = "Returns the summary, syntax and complexity of commands.",
     .syntax = "[command-name ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "command|getkeys",
     .run = run_command_getkeys,
     .arity = -3,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of arguments",
     .summary = "Extracts the key names from a full command.",
     .syntax = "command [arg ...]"},
    {.name = "command|getkeysandflags",
     .run = run_command_getkeysandflags,
     .arity = -3,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of arguments",
     .summary = "Extracts the key names and their access flags from a full command.",
     .syntax = "command [arg ...]"},
    help_subcommand("command|help", "5.0.0", {AclCategory::kConnection}),
    {.name = "command|info",
     .run = describe_commands<write_command_info>,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of names",
     .summary = "Describes commands: arity, flags, key positions, categories.",
     .syntax = "[command-name ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "command|list",
     .run = describe_commands<write_command_list>,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of commands",
     .summary = "Lists the names of commands.",
     .syntax = "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
     .tips = "nondeterministic_output_order"},
};

// --- SAVE, BGSAVE, BGREWRITEAOF and LASTSAVE ---

void start_save(Call& call, bool in_background) {
  const auto request = [in_background](session::NodeService& service, ClientToken token) {
    service.save(token, in_background);
  };
  request_status(call, request, in_background ? "Background saving started" : "OK");
}

void run_save(Call& call) {
  start_save(call, /*in_background=*/false);
}

/// SCHEDULE is ignored. In Redis it defers the save during an AOF rewrite, which Kindred never
/// does.
void run_bgsave(Call& call) {
  ArgumentReader args(call, 1);
  args.take("schedule");
  args.require(args.left() == 0);
  if (!args.failed()) {
    start_save(call, /*in_background=*/true);
  }
}

/// Does nothing, because there is no append-only file. Storage engines compact their own logs.
void run_bgrewriteaof(Call& call) {
  call.reply().simple_string("Background append only file rewriting started");
}

void run_lastsave(Call& call) {
  call.reply().integer(static_cast<int64_t>(call.service().last_save_s()));
}

// --- RING BACKUP ---

constexpr size_t kNameBytesMax = 64;

/// Returns whether a backup name is safe to use as a directory name.
bool is_valid_backup_name(std::string_view name) {
  return !name.empty() && name.size() <= kNameBytesMax && name.front() != '.' &&
         std::all_of(name.begin(), name.end(), [](char c) {
           return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                  c == '-' || c == '_' || c == '.';
         });
}

/// Replies with one entry for each member of the cluster.
void render_backups(Call& call, session::RingMetrics& metrics) {
  resp::ReplyWriter& reply = call.reply();
  reply.array(metrics.backups.size());
  for (const session::BackupSummary& backup : metrics.backups) {
    reply.map(3);
    session::write_text_field(reply, "node", backup.node);
    session::write_text_field(reply, "result",
                              backup.directory.empty() ? "skipped: the node is down"
                              : backup.is_partial      ? "partial"
                                                       : "complete");
    session::write_text_field(reply, "directory", backup.directory);
  }
}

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
    {.name = "monitor",
     .run = run_monitor,
     .waits_for_all = true,
     .arity = 1,
     .flags = kAdminFlags,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Streams the commands that this node receives, in real time."},
    {.name = "config",
     .arity = -2,
     .since = "2.0.0",
     .summary = "Reads and changes the configuration of the running node.",
     .subcommands = kConfigSubcommands},
    {.name = "command",
     .run = run_command,
     .arity = -1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of commands",
     .summary = "Describes every command.",
     .tips = "nondeterministic_output_order",
     .subcommands = kCommandSubcommands},
    {.name = "bgrewriteaof",
     .run = run_bgrewriteaof,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Has no effect, because the storage engine compacts its own log."},
    {.name = "bgsave",
     .run = run_bgsave,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading},
     .since = "1.0.0",
     .complexity = "Up to O(N) in the size of the node's data, depending on the storage engine",
     .summary = "Starts a checkpoint of this node's data in the background.",
     .syntax = "[SCHEDULE]"},
    {.name = "lastsave",
     .run = run_lastsave,
     .arity = 1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .categories = {AclCategory::kAdmin, AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns the Unix time of this node's last checkpoint, or of its start if there "
                "has been none.",
     .tips = "nondeterministic_output"},
    {.name = "save",
     .run = run_save,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading,
               CommandFlag::kNoMulti},
     .since = "1.0.0",
     .complexity = "Up to O(N) in the size of the node's data, depending on the storage engine",
     .summary = "Creates a checkpoint of this node's data and waits for it to complete."},
};

}  // namespace

void run_help(Call& call) {
  write_help(container_of(call.spec()), call.reply());
}

void run_ring_backup(Call& call) {
  const bool may_be_partial = resp::equals_ignoring_case(call.args().back(), "partial");
  const size_t names = call.args().size() - (may_be_partial ? 3 : 2);
  if (names > 1) {
    return call.error("ERR wrong number of arguments for 'ring|backup' command");
  }
  const bool is_named = names == 1;
  const std::string name(is_named ? call.arg(2) : "");
  if (is_named && !is_valid_backup_name(name)) {
    return call.error(
        "ERR a backup's name must consist of 1 to 64 letters, digits, '-', '_' or '.', and must "
        "not start with '.'");
  }
  const auto request = [name, may_be_partial](session::NodeService& service, ClientToken token) {
    service.backup(token, {name, may_be_partial});
  };
  request_ring_metrics(call, request, render_backups);
}

std::span<const CommandSpec> server_commands() {
  return kServerCommands;
}

}  // namespace kindred::commands

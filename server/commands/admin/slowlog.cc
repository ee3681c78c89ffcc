#include <algorithm>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"

// Implements SLOWLOG, which merges the logs of all workers.

namespace kindred::commands {

namespace {

/// The collected entries. Each worker appends to them from its own thread.
struct MergedSlowLog {
  std::mutex mutex;
  std::vector<session::SlowCommand> commands;
};

void write_slow_commands(Call& call, std::vector<session::SlowCommand>& commands, size_t count) {
  std::sort(
      commands.begin(), commands.end(),
      [](const session::SlowCommand& a, const session::SlowCommand& b) { return a.id > b.id; });
  // Each worker keeps up to slowlog-max-len entries, so the merged log has to be truncated.
  commands.resize(std::min({commands.size(), count, call.hub().settings().slow_log_length_max}));
  resp::ReplyWriter& reply = call.reply();
  reply.array(commands.size());
  for (const session::SlowCommand& command : commands) {
    reply.array(6);
    reply.integer(static_cast<int64_t>(command.id));
    reply.integer(static_cast<int64_t>(command.at_ms / 1000));
    reply.integer(static_cast<int64_t>(command.took_us));
    write_bulks(reply, command.args);
    reply.bulk(command.client_address);
    reply.bulk(command.client_name);
  }
}

void render_slowlog_length(Call& call, std::vector<std::string>& workers) {
  int64_t length = 0;
  for (const std::string& count : workers) {
    length += resp::parse_int64(count).value_or(0);
  }
  const auto length_max = static_cast<int64_t>(call.hub().settings().slow_log_length_max);
  call.reply().integer(std::min(length, length_max));
}

void run_slowlog_get(Call& call) {
  if (call.arg_count() > 3) {
    return call.error(subcommand_arity_error(*find_command("slowlog"), call.arg(1)));
  }
  size_t count = 10;
  if (call.arg_count() == 3) {
    const auto given = resp::parse_int64(call.arg(2));
    if (!given || *given < -1) {
      return call.error("ERR count should be greater than or equal to -1");
    }
    // A count of -1 becomes SIZE_MAX, which selects all entries.
    count = static_cast<size_t>(*given);
  }
  const auto merged = std::make_shared<MergedSlowLog>();
  const auto collect = [merged](session::SessionHub& hub) {
    const auto& commands = hub.slow_log().commands();
    const std::lock_guard lock(merged->mutex);
    merged->commands.insert(merged->commands.end(), commands.begin(), commands.end());
    return std::string();
  };
  query_workers(call, collect, [merged, count](Call& later, std::vector<std::string>&) {
    write_slow_commands(later, merged->commands, count);
  });
}

void run_slowlog_len(Call& call) {
  query_workers(
      call,
      [](session::SessionHub& hub) { return std::to_string(hub.slow_log().commands().size()); },
      render_slowlog_length);
}

void run_slowlog_reset(Call& call) {
  update_workers(call, [](session::SessionHub& hub) { hub.slow_log().clear(); });
}

constexpr CommandSpec kSlowlogSubcommands[] = {
    {.name = "slowlog|get",
     .run = run_slowlog_get,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.2.12",
     .complexity = "O(N) in the number of entries",
     .summary = "Returns the latest slow commands of this node, the newest first.",
     .syntax = "[count]",
     .tips = "request_policy:all_nodes nondeterministic_output"},
    help_subcommand("slowlog|help", "6.2.0"),
    {.name = "slowlog|len",
     .run = run_slowlog_len,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.2.12",
     .complexity = "O(1)",
     .summary = "Returns the number of entries in the slow log.",
     .tips = "request_policy:all_nodes response_policy:agg_sum nondeterministic_output"},
    {.name = "slowlog|reset",
     .run = run_slowlog_reset,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kAdmin, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.2.12",
     .complexity = "O(N) in the number of entries",
     .summary = "Clears the slow log.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
};

constexpr CommandSpec kSlowlogCommands[] = {
    {.name = "slowlog",
     .arity = -2,
     .since = "2.2.12",
     .summary = "Inspects the log of slow commands.",
     .subcommands = kSlowlogSubcommands},
};

}  // namespace

std::span<const CommandSpec> slowlog_commands() {
  return kSlowlogCommands;
}

}  // namespace kindred::commands

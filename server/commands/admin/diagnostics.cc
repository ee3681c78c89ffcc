#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/core/replicas/live_count.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/io/allocator.h"

namespace kindred::commands {
namespace {

// --- LATENCY ---

// Kindred does not monitor latency spikes, so only HISTOGRAM returns data.

struct MergedStats {
  std::mutex mutex;
  session::CommandStats stats;
};

void write_histogram(const CommandSpec& spec, const session::LatencyHistogram& latency,
                     resp::ReplyWriter& reply) {
  reply.bulk(spec.name);
  reply.map(2);
  reply.bulk("calls");
  reply.integer(static_cast<int64_t>(latency.count()));
  reply.bulk("histogram_usec");
  size_t buckets = 0;
  uint64_t previous = 0;
  latency.for_each_bound([&](uint64_t, uint64_t up_to) {
    buckets += up_to > previous ? 1 : 0;
    previous = up_to;
  });
  reply.map(buckets);
  previous = 0;
  latency.for_each_bound([&](uint64_t bound_us, uint64_t up_to) {
    if (up_to > previous) {
      reply.integer(static_cast<int64_t>(bound_us));
      reply.integer(static_cast<int64_t>(up_to));
    }
    previous = up_to;
  });
}

void write_histograms(Call& call, const std::vector<const CommandSpec*>& specs,
                      session::CommandStats& stats) {
  std::vector<const CommandSpec*> called;
  for (const CommandSpec* spec : specs) {
    if (stats.of(spec->id).latency.count() > 0) {
      called.push_back(spec);
    }
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(called.size());
  for (const CommandSpec* spec : called) {
    write_histogram(*spec, stats.of(spec->id).latency, reply);
  }
}

void add_with_subcommands(const CommandSpec& spec, std::vector<const CommandSpec*>* specs) {
  for (const CommandSpec& subcommand : spec.subcommands) {
    specs->push_back(&subcommand);
  }
  specs->push_back(&spec);
}

void run_latency_histogram(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  std::vector<const CommandSpec*> specs;
  if (call.arg_count() == 2) {
    for (const CommandSpec* spec : all_commands()) {
      add_with_subcommands(*spec, &specs);
    }
  }
  for (const std::string_view name : call.args().subspan(2)) {
    if (const CommandSpec* spec = find_command_by_full_name(name)) {
      add_with_subcommands(*spec, &specs);
    }
  }
  const auto sum = std::make_shared<MergedStats>();
  const auto collect = [sum](session::SessionHub& hub) {
    const std::lock_guard lock(sum->mutex);
    sum->stats.add(hub.stats());
    return std::string();
  };
  query_workers(call, collect, [sum, specs](Call& later, std::vector<std::string>&) {
    write_histograms(later, specs, sum->stats);
  });
}

/// LATENCY LATEST and LATENCY HISTORY always return an empty array.
void run_latency_none(Call& call) {
  call.reply().array(0);
}

void run_latency_reset(Call& call) {
  call.reply().integer(0);
}

void run_latency_graph(Call& call) {
  call.error("ERR No samples available for event '" + std::string(call.arg(2)) + "'");
}

void run_latency_doctor(Call& call) {
  call.reply().verbatim("txt",
                        "Kindred does not monitor latency spikes. Use LATENCY HISTOGRAM for "
                        "command latencies and SLOWLOG GET for the slowest commands.\n");
}

constexpr CommandSpec kLatencySubcommands[] = {
    {.name = "latency|doctor",
     .run = run_latency_doctor,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns a notice that Kindred does not monitor latency spikes.",
     .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
    {.name = "latency|graph",
     .run = run_latency_graph,
     .arity = 3,
     .flags = kAdminFlags,
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns an error, because Kindred does not monitor latency spikes.",
     .syntax = "event",
     .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
    help_subcommand("latency|help", "2.8.13"),
    {.name = "latency|histogram",
     .run = run_latency_histogram,
     .waits_for_all = true,
     .arity = -2,
     .flags = kAdminFlags,
     .since = "7.0.0",
     .complexity = "O(N) in the number of commands",
     .summary = "Returns the cumulative latency distribution of commands.",
     .syntax = "[command ...]",
     .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
    {.name = "latency|history",
     .run = run_latency_none,
     .arity = 3,
     .flags = kAdminFlags,
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns an empty array, because Kindred does not monitor latency spikes.",
     .syntax = "event",
     .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
    {.name = "latency|latest",
     .run = run_latency_none,
     .arity = 2,
     .flags = kAdminFlags,
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns an empty array, because Kindred does not monitor latency spikes.",
     .tips = "nondeterministic_output request_policy:all_nodes response_policy:special"},
    {.name = "latency|reset",
     .run = run_latency_reset,
     .arity = -2,
     .flags = kAdminFlags,
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns 0, because Kindred does not monitor latency spikes.",
     .syntax = "[event ...]",
     .tips = "request_policy:all_nodes response_policy:agg_sum"},
};

// --- MEMORY, whose statistics describe this node's process ---

/// Maps a field of MEMORY STATS to the equivalent field of INFO.
struct MemoryField {
  std::string_view name;
  std::string_view in_info;
  bool is_fraction = false;
};
constexpr MemoryField kMemoryFields[] = {
    {"peak.allocated", "used_memory_peak"},
    {"total.allocated", "used_memory"},
    {"startup.allocated", "used_memory_startup"},
    {"clients.slaves", "mem_clients_slaves"},
    {"clients.normal", "mem_clients_normal"},
    {"lua.caches", "used_memory_lua"},
    {"overhead.total", "used_memory_overhead"},
    {"dataset.bytes", "used_memory_dataset"},
    {"dataset.percentage", "used_memory_dataset_perc", true},
    {"peak.percentage", "used_memory_peak_perc", true},
    {"allocator.allocated", "allocator_allocated"},
    {"allocator.active", "allocator_active"},
    {"allocator.resident", "allocator_resident"},
    {"allocator-fragmentation.ratio", "allocator_frag_ratio", true},
    {"allocator-fragmentation.bytes", "allocator_frag_bytes"},
    {"fragmentation", "mem_fragmentation_ratio", true},
    {"fragmentation.bytes", "mem_fragmentation_bytes"},
};

/// Returns the sum of the numbers that follow each occurrence of `mark` in `text`.
double sum_numbers_after(const std::string& text, const std::string& mark) {
  double sum = 0;
  for (size_t at = text.find(mark); at != std::string::npos; at = text.find(mark, at + 1)) {
    sum += std::strtod(text.c_str() + at + mark.size(), nullptr);
  }
  return sum;
}

void render_memory_stats(Call& call, std::string& info) {
  const auto number_of = [&info](std::string_view field) {
    return sum_numbers_after(info, std::string("\n").append(field).append(":"));
  };
  resp::ReplyWriter& reply = call.reply();
  reply.map(std::size(kMemoryFields) + 2);
  for (const MemoryField& field : kMemoryFields) {
    const double number = number_of(field.in_info);
    reply.bulk(field.name);
    field.is_fraction ? reply.number(number) : reply.integer(static_cast<int64_t>(number));
  }
  const double keys = sum_numbers_after(info, ":keys=");
  reply.bulk("keys.count");
  reply.integer(static_cast<int64_t>(keys));
  reply.bulk("keys.bytes-per-key");
  reply.integer(keys > 0 ? static_cast<int64_t>(number_of("used_memory_dataset") / keys) : 0);
}

/// Replies with a size estimate, based on the number and the total size of the key's values.
void render_memory(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const Sibling* const found = found_sibling(outcome, call.now_ms());
  if (found == nullptr) {
    return call.reply().null();
  }
  const MeasuredKey measured = measured_key(outcome);
  const KeySize size{measured.bytes, static_cast<uint32_t>(measured.elements), found->type};
  call.reply().integer(static_cast<int64_t>(core::stored_bytes_of(call.slot().key, size)));
}

void run_memory_stats(Call& call) {
  const auto request = [](session::NodeService& service, ClientToken token) {
    service.info(token, {"memory", "keyspace"});
  };
  request_text(call, request, render_memory_stats);
}

void run_memory_doctor(Call& call) {
  constexpr uint64_t kReportedBytesMin = uint64_t{64} << 20;
  const io::AllocatorStats heap = io::allocator_stats();
  const bool is_fragmented = heap.resident_bytes > 2 * heap.allocated_bytes &&
                             heap.resident_bytes > heap.allocated_bytes + kReportedBytesMin;
  call.reply().verbatim(
      "txt",
      is_fragmented
          ? "More than half of the allocator's memory is unused. Run MEMORY PURGE to release it.\n"
          : "Nothing to report.\n");
}

void run_memory_malloc_stats(Call& call) {
  call.reply().bulk(io::allocator_report());
}

void run_memory_purge(Call& call) {
  io::purge_allocator();
  call.reply().ok();
}

void run_memory_usage(Call& call) {
  ArgumentReader args(call, 3);
  while (args.has_more()) {
    args.require(args.take("samples", 1));
    args.require(args.integer() >= 0);
  }
  if (args.failed()) {
    return;
  }
  call.slot().key = call.arg(2);
  Operation read = measure_operation(call, call.key(2));
  // Concurrent versions must be measured before they are resolved.
  read.flags |= op_flag::kWantState;
  call.submit(read, render_memory);
}

constexpr CommandSpec kMemorySubcommands[] = {
    {.name = "memory|doctor",
     .run = run_memory_doctor,
     .arity = 2,
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Reports memory problems in plain text.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    help_subcommand("memory|help", "4.0.0"),
    {.name = "memory|malloc-stats",
     .run = run_memory_malloc_stats,
     .arity = 2,
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns the allocator's internal statistics.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "memory|purge",
     .run = run_memory_purge,
     .arity = 2,
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Releases unused memory to the operating system.",
     .tips = "request_policy:all_shards response_policy:all_succeeded"},
    {.name = "memory|stats",
     .run = run_memory_stats,
     .arity = 2,
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns the memory usage statistics of this node.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "memory|usage",
     .run = run_memory_usage,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo}, 2),
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Estimates how many bytes a key takes up.",
     .syntax = "key [SAMPLES count]"},
};

// --- SLOWLOG, which merges the logs of all workers ---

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
  ArgumentReader args(call, 2);
  args.require(args.left() <= 1, subcommand_error(call));
  // A count of -1 becomes SIZE_MAX, which selects all entries.
  const size_t count =
      args.has_more() ? args.integer_at_least(-1, "ERR count should be greater than or equal to -1")
                      : 10;
  if (args.failed()) {
    return;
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

constexpr CommandSpec kDiagnosticsCommands[] = {
    {.name = "latency",
     .arity = -2,
     .since = "2.8.13",
     .summary = "Reports command latencies.",
     .subcommands = kLatencySubcommands},
    {.name = "memory",
     .arity = -2,
     .since = "4.0.0",
     .summary = "Inspects memory usage.",
     .subcommands = kMemorySubcommands},
    {.name = "slowlog",
     .arity = -2,
     .since = "2.2.12",
     .summary = "Inspects the log of slow commands.",
     .subcommands = kSlowlogSubcommands},
};

}  // namespace

std::span<const CommandSpec> diagnostics_commands() {
  return kDiagnosticsCommands;
}

}  // namespace kindred::commands

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"

// Implements LATENCY. Kindred does not monitor latency spikes, so only HISTOGRAM returns data.

namespace kindred::commands {

namespace {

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

constexpr CommandSpec kLatencyCommands[] = {
    {.name = "latency",
     .arity = -2,
     .since = "2.8.13",
     .summary = "Reports command latencies.",
     .subcommands = kLatencySubcommands},
};

}  // namespace

std::span<const CommandSpec> latency_commands() {
  return kLatencyCommands;
}

}  // namespace kindred::commands

#include <cstdlib>
#include <iterator>
#include <memory>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/steps.h"
#include "server/commands/handlers.h"
#include "server/io/allocator.h"

// Implements MEMORY. Its statistics describe this node's process.

namespace kindred::commands {

namespace {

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

/// The estimated record and index overhead of a key on one replica.
constexpr size_t kKeyOverheadBytes = 64;

/// Replies with a size estimate, based on the number and the total size of the key's values.
void render_memory(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (found_sibling(outcome, call.now_ms()) == nullptr) {
    return call.reply().null();
  }
  const MeasuredKey size = measured_key(outcome);
  call.reply().integer(static_cast<int64_t>(kKeyOverheadBytes + call.slot().key.size() +
                                            size.elements * sizeof(Sibling) + size.bytes));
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
  for (size_t i = 3; i < call.arg_count(); i += 2) {
    if (!is_word(call.arg(i), "samples") || i + 1 >= call.arg_count()) {
      return call.error(error_text::kSyntax);
    }
    const auto samples = integer_argument(call, i + 1);
    if (!samples) {
      return;
    }
    if (*samples < 0) {
      return call.error(error_text::kSyntax);
    }
  }
  call.slot().key = call.arg(2);
  Operation read = measure_operation(call, call.key(2));
  read.flags |=
      op_flag::kWantState;  // Concurrent versions must be measured before they are resolved.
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

constexpr CommandSpec kMemoryCommands[] = {
    {.name = "memory",
     .arity = -2,
     .since = "4.0.0",
     .summary = "Inspects memory usage.",
     .subcommands = kMemorySubcommands},
};

}  // namespace

std::span<const CommandSpec> memory_commands() {
  return kMemoryCommands;
}

}  // namespace kindred::commands

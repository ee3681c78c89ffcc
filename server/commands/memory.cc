#include <malloc.h>

#include <cstdlib>
#include <iterator>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/options.h"
#include "server/commands/read.h"
#include "server/commands/stages.h"

// Implements MEMORY. Its statistics describe this node's process.

namespace kindred {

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

class MemoryStats final : public Task {
 public:
  void start(Call& call) override {
    call.call_service([](NodeService& service, ClientToken token) {
      service.info(token, {"memory", "keyspace"});
    });
  }
  void text_done(Call& call, std::string& info) override {
    const auto number_of = [&info](std::string_view field) {
      return sum_numbers_after(info, std::string("\n").append(field).append(":"));
    };
    ReplyWriter& reply = call.reply();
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
};

/// The estimated record and index overhead of a key on one replica.
constexpr size_t kKeyOverheadBytes = 64;

/// Replies with a size estimate, based on either the key's full state or a string's length.
void render_memory(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (found_sibling(outcome, call.now_ms()) == nullptr) {
    call.reply().null();
    return;
  }
  size_t bytes = kKeyOverheadBytes + call.slot().key.size();
  for (const Sibling& sibling : outcome.state.siblings) {
    bytes += sizeof(Sibling) + sibling.value.size();
  }
  call.reply().integer(static_cast<int64_t>(bytes) + (outcome.is_answered ? outcome.integer : 0));
}

/// Implements MEMORY USAGE. For an ordinary string it fetches only the length. It fetches the full
/// contents only for collections and for keys with several concurrent versions (siblings).
class MemoryUsage final : public Stages {
 private:
  void begin(Call& call) override {
    question_ = encode_string_query({.what = StringQuery::What::kLength});
    Operation length = operation(call, OpKind::kRead, 2);
    // kWantState returns all concurrent versions of the key instead of one resolved value. Each of
    // them uses memory.
    length.flags = op_flag::kWantAnswer | op_flag::kWantState;
    length.value = Value::borrowed(question_);
    submit_one(call, length, [this](Call& answered, std::vector<Outcome>& outcomes) {
      Outcome& outcome = outcomes.front();
      if (outcome.code == OutcomeCode::kWrongType ||
          (outcome.is_answered && outcome.state.siblings.size() > 1)) {
        fetch(answered);
      } else {
        render_memory(answered, outcome);
      }
    });
  }

  void fetch(Call& call) {
    Operation all = operation(call, OpKind::kRead, 2);
    all.flags = op_flag::kWantState;
    submit_one(call, all, [](Call& answered, std::vector<Outcome>& outcomes) {
      render_memory(answered, outcomes.front());
    });
  }

  std::string question_;
};

void run_memory_stats(Call& call) {
  call.start(std::make_unique<MemoryStats>());
}

void run_memory_doctor(Call& call) {
  const struct mallinfo2 heap = ::mallinfo2();
  const size_t used = heap.uordblks + heap.hblkhd;
  constexpr size_t kWorthALook = size_t{64} << 20;
  const bool is_scattered = heap.fordblks > used && heap.fordblks > kWorthALook;
  call.reply().verbatim(
      "txt",
      is_scattered
          ? "More than half of the allocator's memory is unused. Run MEMORY PURGE to release it.\n"
          : "Nothing to report.\n");
}

void run_memory_malloc_stats(Call& call) {
  call.reply().bulk("Stats not supported for the current allocator");
}

void run_memory_purge(Call& call) {
  static_cast<void>(::malloc_trim(0));
  call.reply().ok();
}

void run_memory_usage(Call& call) {
  for (size_t i = 3; i < call.arg_count(); i += 2) {
    if (!is_word(call.arg(i), "samples") || i + 1 >= call.arg_count()) {
      call.error(error_text::kSyntax);
      return;
    }
    const auto samples = integer_argument(call, i + 1);
    if (!samples) {
      return;
    }
    if (*samples < 0) {
      call.error(error_text::kSyntax);
      return;
    }
  }
  call.slot().key = call.arg(2);
  call.start(std::make_unique<MemoryUsage>());
}

constexpr CommandSpec kMemorySubcommands[] = {
    {.name = "memory|doctor",
     .id = CommandId::kMemoryDoctor,
     .run = run_memory_doctor,
     .arity = 2,
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Reports memory problems in plain text.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "memory|help",
     .id = CommandId::kMemoryHelp,
     .run = run_help,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Lists the subcommands."},
    {.name = "memory|malloc-stats",
     .id = CommandId::kMemoryMallocStats,
     .run = run_memory_malloc_stats,
     .arity = 2,
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns a notice that allocator statistics are not supported.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "memory|purge",
     .id = CommandId::kMemoryPurge,
     .run = run_memory_purge,
     .arity = 2,
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Releases unused memory to the operating system.",
     .tips = "request_policy:all_shards response_policy:all_succeeded"},
    {.name = "memory|stats",
     .id = CommandId::kMemoryStats,
     .run = run_memory_stats,
     .arity = 2,
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns the memory usage statistics of this node.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
    {.name = "memory|usage",
     .id = CommandId::kMemoryUsage,
     .run = run_memory_usage,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = {.first = 2, .last = 2, .stride = 1, .flags = {KeyFlag::kRo}},
     .group = "server",
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Estimates how many bytes a key takes up.",
     .syntax = "key [SAMPLES count]"},
};

constexpr CommandSpec kMemoryCommands[] = {
    {.name = "memory",
     .id = CommandId::kMemory,
     .arity = -2,
     .group = "server",
     .since = "4.0.0",
     .complexity = "Depends on the subcommand",
     .summary = "Inspects memory usage.",
     .subcommands = kMemorySubcommands},
};

}  // namespace

std::span<const CommandSpec> memory_commands() {
  return kMemoryCommands;
}

}  // namespace kindred

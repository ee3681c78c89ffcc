#include "replication/types/hll/hyperloglog.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/repeats.h"
#include "server/commands/common/stages.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

constexpr std::string_view kNotAHyperLogLog =
    "WRONGTYPE Key is not a valid HyperLogLog string value.";
constexpr std::string_view kCorruptedError = "INVALIDOBJ Corrupted HLL object detected";

/// Replies with `count`. A negative `count` is an error code for a key that is corrupt or not a
/// HyperLogLog, and produces the matching error reply.
void write_count(Call& call, int64_t count) {
  if (count < 0) {
    call.error(count == types::kCorrupted ? kCorruptedError : kNotAHyperLogLog);
  } else {
    call.reply().integer(count);
  }
}

void render_pfadd(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    write_count(call, outcome.integer);
  }
}

void run_pfadd(Call& call) {
  submit_request(call, request_of(call, kTypeHyperLogLog, What::kAddHashed), render_pfadd);
}

/// Reads the HyperLogLogs from argument `first` onwards, one at a time, and merges them.
class ReadUnion : public Stages {
 public:
  explicit ReadUnion(size_t first) : first_(first) {}

 protected:
  virtual void finish(Call& call, const types::HyperLogLog& merged) = 0;

 private:
  void begin(Call& call) final {
    repeats_ = Repeats(args().subspan(first_));
    read_from(call, first_);
  }

  void read_from(Call& call, size_t index) {
    while (index < args().size() && repeats_.is_repeat(index - first_)) {
      ++index;
    }
    if (index == args().size()) {
      return finish(call, merged_);
    }
    submit_one(call, operation(call, OpKind::kRead, index),
               [this, index](Call& later, Outcome& outcome) {
                 if (merge(later, outcome)) {
                   later.pace(types::HyperLogLog::kRegisters / 8,
                              [this, index](Call& next) { read_from(next, index + 1); });
                 }
               });
  }

  /// On failure, writes an error reply and returns false.
  bool merge(Call& call, const Outcome& outcome) {
    std::string_view payload;
    if (const StringRead read = read_string(call, outcome, &payload); read != StringRead::kFound) {
      return read == StringRead::kMissing;
    }
    const bool is_payload = types::HyperLogLog::is_payload(payload);
    if (is_payload && merged_.merge(payload)) {
      return true;
    }
    call.error(is_payload ? kCorruptedError : kNotAHyperLogLog);
    return false;
  }

  size_t first_;
  Repeats repeats_;
  types::HyperLogLog merged_;
};

/// Implements PFCOUNT for several keys.
class CountUnion final : public ReadUnion {
 public:
  CountUnion() : ReadUnion(1) {}

 private:
  void finish(Call& call, const types::HyperLogLog& merged) override {
    write_count(call, static_cast<int64_t>(merged.count()));
  }
};

void run_pfcount(Call& call) {
  if (call.arg_count() > 2) {
    call.start(std::make_unique<CountUnion>());
    return;
  }
  const std::string query =
      types::encode_string_query({.what = types::StringQuery::What::kDistinct});
  Operation read = call.operation(OpKind::kRead);
  read.flags = op_flag::kWantAnswer;
  read.value = Value::borrowed(query);
  call.submit(read, render_pfadd);
}

/// Implements PFMERGE.
class MergeHyperLogLogs final : public ReadUnion {
 public:
  MergeHyperLogLogs() : ReadUnion(2) {}

 private:
  void finish(Call& call, const types::HyperLogLog& merged) override {
    const std::string payload = merged.payload();
    types::ElementRequest request{.what = What::kMergeHashed, .type = kTypeHyperLogLog};
    request.arguments = {payload};
    submit_or_fail(call, request_operation(key_argument(call, 1), request, &bytes_),
                   [](Call& later, Outcome& outcome) {
                     if (outcome.integer < 0) {
                       write_count(later, outcome.integer);
                     } else {
                       later.reply().ok();
                     }
                   });
  }

  std::string bytes_;  // The storage for the encoded request in flight.
};

void run_pfmerge(Call& call) {
  call.start(std::make_unique<MergeHyperLogLogs>());
}

// --- PFDEBUG ---

void write_registers(Call& call, std::string_view payload) {
  types::HyperLogLog log;
  if (!log.merge(payload)) {
    return call.error(kCorruptedError);
  }
  call.reply().array(types::HyperLogLog::kRegisters);
  for (const uint8_t held : log.registers()) {
    call.reply().integer(held);
  }
}

void write_encoding(Call& call, std::string_view payload) {
  call.reply().simple_string(types::HyperLogLog::is_dense_payload(payload) ? "dense" : "sparse");
}

struct DebugWord {
  std::string_view word;
  void (*write)(Call& call, std::string_view payload);
};
constexpr DebugWord kDebugWords[] = {{"getreg", write_registers}, {"encoding", write_encoding}};

void run_pfdebug(Call& call) {
  const std::string_view word = call.arg(1);
  const auto found = std::find_if(std::begin(kDebugWords), std::end(kDebugWords),
                                  [word](const DebugWord& one) { return is_word(word, one.word); });
  if (found == std::end(kDebugWords)) {
    return call.error("ERR Unknown PFDEBUG subcommand '" + std::string(word) + "'");
  }
  read_key(call, 2, [write = found->write](Call& later, Outcome& outcome) {
    std::string_view payload;
    const StringRead read = read_string(later, outcome, &payload);
    if (read == StringRead::kMissing) {
      later.error("ERR The specified key does not exist");
    } else if (read == StringRead::kFound && !types::HyperLogLog::is_payload(payload)) {
      later.error(kNotAHyperLogLog);
    } else if (read == StringRead::kFound) {
      write(later, payload);
    }
  });
}

constexpr CommandSpec kHyperLogLogsCommands[] = {
    {.name = "pfadd",
     .id = CommandId::kPfadd,
     .run = run_pfadd,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.8.9",
     .complexity = "O(1) for each element",
     .summary = "Adds elements to a HyperLogLog, which estimates the number of distinct elements.",
     .syntax = "key [element [element ...]]"},
    {.name = "pfcount",
     .run = run_pfcount,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRw, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(N) in the number of keys",
     .summary = "Estimates the number of distinct elements in one or more HyperLogLogs.",
     .syntax = "key [key ...]"},
    {.name = "pfdebug",
     .run = run_pfdebug,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kAdmin},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess}, 2),
     .since = "2.8.9",
     .complexity = "O(1)",
     .summary = "Returns the registers of a HyperLogLog, or how they are encoded.",
     .syntax = "<GETREG | ENCODING> key"},
    {.name = "pfmerge",
     .run = run_pfmerge,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, -1, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kInsert},
                       {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(N) in the number of keys",
     .summary = "Merges HyperLogLogs into a destination key.",
     .syntax = "destination [source [source ...]]"},
};

}  // namespace

std::span<const CommandSpec> hyperloglogs_commands() {
  return kHyperLogLogsCommands;
}

}  // namespace kindred::commands

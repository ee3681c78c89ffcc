#include "replication/types/hll/hyperloglog.h"

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/gather.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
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

/// Merges the HyperLogLogs of several keys in any order. If several keys are invalid, it reports
/// the error of the one that comes first in the command.
class Union {
 public:
  void take(size_t key, const Outcome& outcome, uint64_t now_ms) {
    const Sibling* found = found_sibling(outcome, now_ms);
    if (found == nullptr) {
      return;
    }
    const std::string_view error = join(*found);
    if (!error.empty() && (error_.empty() || key < invalid_key_)) {
      error_ = error;
      invalid_key_ = key;
    }
  }

  std::string_view error() const { return error_; }
  const types::HyperLogLog& log() const { return log_; }

 private:
  std::string_view join(const Sibling& found) {
    if (found.type != kTypeString) {
      return error_text::kWrongType;
    }
    if (!types::HyperLogLog::is_payload(found.value.bytes())) {
      return kNotAHyperLogLog;
    }
    return log_.merge(found.value.bytes()) ? std::string_view{} : kCorruptedError;
  }

  types::HyperLogLog log_;
  std::string_view error_;
  size_t invalid_key_ = 0;
};

/// Implements PFCOUNT for several keys, which may be in different partitions.
class CountUnion final : public Gather {
 public:
  CountUnion() : Gather(1, 1) {}

 private:
  void prepare(size_t, Operation* operation) override { operation->kind = OpKind::kRead; }
  void take(Call& call, size_t part, Outcome& outcome) override {
    union_.take(part, outcome, call.now_ms());
  }
  void finish(Call& call) override {
    if (union_.error().empty()) {
      write_count(call, static_cast<int64_t>(union_.log().count()));
    } else {
      call.error(union_.error());
    }
  }

  Union union_;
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

/// Implements PFMERGE. It reads the sources a few at a time, and merges their union into the
/// destination.
class MergeHyperLogLogs final : public Stages {
 private:
  static constexpr size_t kBatchSize = 8;

  void begin(Call& call) override { read_next_batch(call); }

  void read_next_batch(Call& call) {
    std::vector<Operation> reads;
    for (; next_ < args().size() && reads.size() < kBatchSize; ++next_) {
      reads.push_back(operation(call, OpKind::kRead, next_));
    }
    if (reads.empty()) {
      return write(call);
    }
    submit_all(call, reads, [this](Call& later, std::vector<Outcome>& outcomes) {
      if (any_failed(later, outcomes, false)) {
        return;
      }
      for (const Outcome& outcome : outcomes) {
        union_.take(read_++, outcome, later.now_ms());
      }
      if (union_.error().empty()) {
        read_next_batch(later);
      } else {
        later.error(union_.error());
      }
    });
  }

  void write(Call& call) {
    const std::string payload = union_.log().payload();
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

  size_t next_ = 2;  // The argument index of the next source key.
  size_t read_ = 0;  // The number of keys read so far.
  Union union_;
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

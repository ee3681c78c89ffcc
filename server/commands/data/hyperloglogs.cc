#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/hll/hyperloglog.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

constexpr std::string_view kNotAHyperLogLog =
    "WRONGTYPE Key is not a valid HyperLogLog string value.";
constexpr std::string_view kCorruptedError = "INVALIDOBJ Corrupted HLL object detected";

/// Replies with `count`. A negative `count` is an error code for a key that is corrupt or not a
/// HyperLogLog, and produces the matching error reply.
void write_count(KeyCall& call, int64_t count) {
  if (count < 0) {
    call.error(count == types::kCorrupted ? kCorruptedError : kNotAHyperLogLog);
  } else {
    call.reply().integer(count);
  }
}

void pfadd(KeyCall& call) {
  const int64_t result = types::add_to_hyperloglog(call.key(), call.args().subspan(2));
  call.notify("pfadd", result > 0);
  write_count(call, result);
}

/// Handles PFCOUNT of one key.
void pfcount(KeyCall& call) {
  const auto string = call.key().string();
  write_count(call,
              string ? types::count_of_hyperloglog(string->read(0, string->size).bytes()) : 0);
}

/// Reads the HyperLogLogs from argument `first` onwards, one at a time, and merges them. On
/// failure, writes an error reply and returns false.
Async<bool> read_union(Call& call, size_t first, types::HyperLogLog* merged) {
  const Repeats repeats(call.args().subspan(first));
  for (size_t index = first; index < call.arg_count(); ++index) {
    if (repeats.is_repeat(index - first)) {
      continue;
    }
    const Outcome outcome = co_await execute(call, call.operation(OpKind::kRead, index));
    std::string_view payload;
    const StringRead read = read_string(call, outcome, &payload);
    if (read == StringRead::kFailed) {
      co_return false;
    }
    const bool is_payload = types::HyperLogLog::is_payload(payload);
    if (read == StringRead::kFound && !(is_payload && merged->merge(payload))) {
      call.error(is_payload ? kCorruptedError : kNotAHyperLogLog);
      co_return false;
    }
    co_await pace(call, types::HyperLogLog::kRegisters / 8);
  }
  co_return true;
}

Async<> count_union(Call& call) {
  types::HyperLogLog merged;
  const bool is_read = co_await read_union(call, 1, &merged);
  if (is_read) {
    call.reply().integer(static_cast<int64_t>(merged.count()));
  }
}

void run_pfcount(Call& call) {
  call.arg_count() > 2 ? run_async<count_union>(call) : run_on_key(call);
}

Async<> pfmerge(Call& call) {
  types::HyperLogLog merged;
  const bool is_read = co_await read_union(call, 2, &merged);
  if (is_read) {
    const Operation write =
        step_operation(call, call.key(1), merge_hyperloglog_step, merged.payload());
    Outcome outcome = co_await execute(call, write);
    render_reply(call, outcome);
  }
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

Async<> pfdebug(Call& call) {
  ArgumentReader args(call, 1);
  const bool wants_registers = args.either(
      "getreg", "encoding", "ERR Unknown PFDEBUG subcommand '" + std::string(call.arg(1)) + "'");
  if (args.failed()) {
    co_return;
  }
  const Outcome outcome = co_await execute(call, call.operation(OpKind::kRead, 2));
  std::string_view payload;
  const StringRead read = read_string(call, outcome, &payload);
  if (read == StringRead::kMissing) {
    call.error("ERR The specified key does not exist");
  } else if (read == StringRead::kFound && !types::HyperLogLog::is_payload(payload)) {
    call.error(kNotAHyperLogLog);
  } else if (read == StringRead::kFound && wants_registers) {
    write_registers(call, payload);
  } else if (read == StringRead::kFound) {
    call.reply().simple_string(types::HyperLogLog::is_dense_payload(payload) ? "dense" : "sparse");
  }
}

constexpr CommandSpec kHyperLogLogsCommands[] = {
    {.name = "pfadd",
     .id = CommandId::kPfadd,
     .on_key = pfadd,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.8.9",
     .complexity = "O(1) for each element",
     .summary = "Adds elements to a HyperLogLog, which estimates the number of distinct elements.",
     .syntax = "key [element [element ...]]"},
    {.name = "pfcount",
     .run = run_pfcount,
     .on_key = pfcount,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRw, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(N) in the number of keys",
     .summary = "Estimates the number of distinct elements in one or more HyperLogLogs.",
     .syntax = "key [key ...]"},
    {.name = "pfdebug",
     .run = run_async<pfdebug>,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kAdmin},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess}, 2),
     .since = "2.8.9",
     .complexity = "O(1)",
     .summary = "Returns the registers of a HyperLogLog, or how they are encoded.",
     .syntax = "<GETREG | ENCODING> key"},
    {.name = "pfmerge",
     .run = run_async<pfmerge>,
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

void merge_hyperloglog_step(KeyCall& call) {
  const int64_t result = types::merge_into_hyperloglog(call.key(), call.arg(0));
  call.notify("pfadd", result > 0);
  result < 0 ? write_count(call, result) : call.reply().ok();
}

std::span<const CommandSpec> hyperloglogs_commands() {
  return kHyperLogLogsCommands;
}

}  // namespace kindred::commands

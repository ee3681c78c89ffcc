#include "server/commands/keys/conditional_writes.h"

#include <xxhash.h>

#include <functional>
#include <memory>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/async.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/transactions/procedure_call.h"

// Implements the string commands that read keys to decide whether to write them, and DIGEST. The
// writes run as procedures at a partition leader, which makes their steps atomic.

namespace kindred::commands {

namespace {

constexpr size_t kDigestDigits = 16;

Async<Value> digest_of_string(Call& call, const Value& value) {
  return make_value(call, value.size(), [value] {
    return Value::taken(session::hex(XXH3_64bits(value.bytes().data(), value.size())));
  });
}

/// Reads the string at the first key into `value`, if the key exists. On failure, writes an error
/// reply and returns false.
Async<bool> read_first_string(Call& call, std::optional<Value>* value) {
  const Outcome outcome = co_await execute(call, call.operation(OpKind::kRead, 1));
  const Sibling* found = found_sibling(outcome, call.now_ms());
  if (call.spec().id == CommandId::kDelex && (outcome.code == OutcomeCode::kWrongType ||
                                              (found != nullptr && found->type != kTypeString))) {
    call.error("ERR Key should be of string type if conditions are specified");
    co_return false;
  }
  std::string_view bytes;
  const StringRead read = read_string(call, outcome, &bytes);
  if (read == StringRead::kFound) {
    *value = Value::kept(bytes);
  }
  co_return read != StringRead::kFailed;
}

/// Compares `value` with the argument at `index`. On failure, writes an error reply and returns
/// nullopt.
Async<std::optional<bool>> compare_string(Call& call, Value value, Comparison comparison,
                                          size_t index) {
  if (!comparison.is_of_digest) {
    co_return (value.bytes() == call.arg(index)) == comparison.wants_equal;
  }
  if (call.arg(index).size() != kDigestDigits) {
    co_return reject_arguments(call, "ERR must be exactly 16 hexadecimal characters");
  }
  const Value digest = co_await digest_of_string(call, value);
  co_return is_word(call.arg(index), digest.bytes()) == comparison.wants_equal;
}

Async<> digest_string(Call& call) {
  std::optional<Value> value;
  const bool is_read = co_await read_first_string(call, &value);
  if (value) {
    const Value digest = co_await digest_of_string(call, *value);
    call.reply().bulk(digest.bytes());
  } else if (is_read) {
    call.reply().null();
  }
}

Async<> set_if_compared(Call& call, StringOptions options) {
  std::optional<Value> old;
  const bool is_read = co_await read_first_string(call, &old);
  std::optional<bool> holds = !options.comparison->wants_equal;
  if (old) {
    holds = co_await compare_string(call, *old, *options.comparison, options.compared_at);
  }
  if (!is_read || !holds) {
    co_return;
  }
  if (*holds) {
    const Operation write = call.modification(
        types::string_change::ConditionalSet{Value::borrowed(call.arg(2)),
                                             options.expire_at_ms,
                                             {.keeps_expiry = options.terms.keeps_expiry}});
    const Outcome written = co_await execute(call, write);
    if (call.failed(written)) {
      co_return;
    }
  }
  if (options.terms.returns_old) {
    old ? call.reply().bulk(old->bytes()) : call.reply().null();
  } else {
    *holds ? call.reply().ok() : call.reply().null();
  }
}

/// Implements DELEX and DELIFEQ, whose last argument is the value to compare.
Async<> delete_if_compared(Call& call) {
  std::optional<Value> old;
  const bool is_read = co_await read_first_string(call, &old);
  if (!is_read) {
    co_return;
  }
  std::optional<bool> holds = false;
  if (old) {
    // An invalid condition is an error only if the key exists.
    const auto comparison =
        call.spec().id == CommandId::kDelex ? comparison_named(call.arg(2)) : Comparison{};
    if (!comparison) {
      co_return call.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    }
    holds = co_await compare_string(call, *old, *comparison, call.arg_count() - 1);
  }
  if (holds == true) {
    const Operation removal = call.modification(types::string_change::Delete{});
    Outcome removed = co_await execute(call, removal);
    render_integer(call, removed);
  } else if (holds) {
    call.reply().integer(0);
  }
}

/// Implements MSETNX and MSETEX, which set all their keys if each meets the condition. The
/// key-value pairs are the arguments from `first` up to, but not including, `end`.
Async<> set_all_or_none(Call& call, size_t first, size_t end, StringOptions options) {
  const types::string_change::SetConditions& terms = options.terms;
  for (size_t index = first; index < end && (terms.if_absent || terms.if_present); index += 2) {
    Operation read = call.operation(OpKind::kRead, index);
    read.flags = op_flag::kWithoutValues;
    const Outcome found = co_await execute(call, read);
    if (call.failed(found)) {
      co_return;
    }
    if ((found_sibling(found, call.now_ms()) != nullptr) != terms.if_present) {
      co_return call.reply().integer(0);
    }
  }
  // Keys that are known to be absent are still written like SET NX, because such a write waits
  // until a key that has just expired has expired on every node's clock. The NX condition fails
  // only if the command names a key twice. The write is then repeated without it, so that the last
  // value wins.
  bool is_repeated = false;
  for (size_t index = first; index < end; index += is_repeated ? 0 : 2) {
    const bool if_absent = terms.if_absent && !is_repeated;
    Operation write = call.operation(OpKind::kModify, index);
    types::pack_change(
        types::string_change::ConditionalSet{
            .value = Value::borrowed(call.arg(index + 1)),
            .expire_at_ms = options.expire_at_ms,
            .terms = {.if_absent = if_absent, .keeps_expiry = terms.keeps_expiry}},
        &write);
    const Outcome written = co_await execute(call, write);
    if (failed_midway(call, written, index > first)) {
      co_return;
    }
    is_repeated = if_absent && !written.applied;
  }
  call.reply().integer(1);
}

void run_msetnx(Call& call) {
  if (call.arg_count() % 2 == 0) {
    return call.error(arity_error(call.spec()));
  }
  StringOptions options;
  options.terms.if_absent = true;
  start_async(call, [options](Call& lasting) {
    return set_all_or_none(lasting, 1, lasting.arg_count(), options);
  });
}

void run_msetex(Call& call) {
  const int64_t count = resp::parse_int64(call.arg(1)).value_or(0);
  if (count < 1 || count > INT32_MAX) {
    return call.error("ERR invalid numkeys value");
  }
  const size_t end = 2 + 2 * static_cast<size_t>(count);
  if (end > call.arg_count()) {
    return call.error("ERR wrong number of key-value pairs");
  }
  if (const auto options = string_options(call, end, StringCommand::kMsetex)) {
    start_async(
        call, [end, options](Call& lasting) { return set_all_or_none(lasting, 2, end, *options); });
  }
}

void run_delex(Call& call) {
  if (call.arg_count() == 2) {
    return call.submit(call.modification(types::string_change::Delete{}), render_integer);
  }
  if (call.arg_count() != 4) {
    return call.error(arity_error(call.spec()));
  }
  run_async<delete_if_compared>(call);
}

constexpr CommandSpec kConditionalWritesCommands[] = {
    {.name = "delex",
     .id = CommandId::kDelex,
     .run = run_delex,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete, KeyFlag::kVariableFlags}),
     .since = "8.4.0",
     .complexity = {"O(N) in the length of the value", Growth::kReads},
     .summary = "Deletes a key if its value or digest meets a condition.",
     .syntax = "key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]"},
    {.name = "delifeq",
     .run = run_async<delete_if_compared>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRm, KeyFlag::kDelete}),
     .since = "9.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kReads},
     .summary = "Deletes a key if it has the given value, as in Valkey.",
     .syntax = "key value"},
    {.name = "digest",
     .run = run_async<digest_string>,
     .waits_for_all = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "8.4.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the XXH3 hash of a value, for the options IFDEQ and IFDNE.",
     .syntax = "key"},
    {.name = "msetex",
     .run = run_msetex,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 2,
              .last = -1,
              .stride = 2,
              .flags = {KeyFlag::kOw, KeyFlag::kUpdate},
              .count_at = 1},
     .since = "8.4.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Atomically sets several keys with a common expiry time.",
     .syntax = "numkeys key value [key value ...] [NX | XX] [EX seconds | PX milliseconds | EXAT "
               "unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL]",
     .tips = "request_policy:multi_shard response_policy:all_succeeded"},
    {.name = "msetnx",
     .run = run_msetnx,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1, .last = -1, .stride = 2, .flags = {KeyFlag::kOw, KeyFlag::kInsert}},
     .since = "1.0.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Sets several keys unless one of them exists.",
     .syntax = "key value [key value ...]"},
};

}  // namespace

void compare_and_set(Call& call, const StringOptions& options) {
  if (call.session().internal().is_in_procedure) {
    start_async(call, [options](Call& lasting) { return set_if_compared(lasting, options); });
  } else if (!call.stall_until_first()) {
    session::run_as_procedure(
        call);  // For example, a script that is not atomic called the command.
  }
}

std::span<const CommandSpec> conditional_writes_commands() {
  return kConditionalWritesCommands;
}

}  // namespace kindred::commands

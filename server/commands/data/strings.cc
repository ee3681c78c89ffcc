#include <limits>
#include <memory>
#include <unordered_map>
#include <vector>

#include "protocol/command/errors.h"
#include "server/commands/common/gather.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/keys/conditional_writes.h"

namespace kindred::commands {

namespace {

void render_ok_or_null(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (outcome.applied) {
    call.reply().ok();
  } else {
    call.reply().null();
  }
}

void render_value(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (outcome.has_value) {
    call.reply().bulk(outcome.value.bytes());
  } else {
    call.reply().null();
  }
}

void render_string(Call& call, Outcome& outcome) {
  std::string_view value;
  switch (read_string(call, outcome, &value)) {
    case StringRead::kFailed:
      return;
    case StringRead::kMissing:
      return call.reply().null();
    case StringRead::kFound:
      return call.reply().bulk(value);
  }
}

// --- commands on many keys ---

class GetMany final : public Gather {
 public:
  GetMany() : Gather(1, 1) {}

 private:
  struct Found {
    Value value;
    bool found = false;
  };

  bool keeps_values() const override { return true; }
  void begin(Call&) override {
    skip_repeats();
    values_.resize(total());
  }
  void prepare(size_t, Operation* operation) override { operation->kind = OpKind::kRead; }
  void take(Call& call, size_t part, Outcome& outcome) override {
    // As in Redis, a key of another type is reported as missing.
    values_[part].found = find_string(call, outcome, &values_[part].value);
  }
  void finish(Call& call) override {
    size_t bytes = 0;
    for (size_t part = 0; part < values_.size(); ++part) {
      if (repeats().is_repeat(part)) {
        values_[part] = values_[repeats().first(part)];
      }
      bytes += values_[part].value.size();
    }
    format_reply(call, bytes, [values = std::move(values_)](resp::ReplyWriter& reply) {
      reply.array(values.size());
      for (const Found& found : values) {
        found.found ? reply.bulk(found.value.bytes()) : reply.null();
      }
    });
  }

  std::vector<Found> values_;
};

/// Implements MSET with parallel writes. If a key is repeated, each of its writes uses the last
/// value, so their order does not matter.
class SetMany final : public Gather {
 public:
  SetMany() : Gather(1, 2) {}

 private:
  void begin(Call& call) override {
    for (size_t index = 1; index < call.arg_count(); index += 2) {
      last_.insert_or_assign(arg(index), index);
    }
  }
  void prepare(size_t index, Operation* operation) override {
    operation->kind = OpKind::kSet;
    operation->value = Value::borrowed(arg(last_.at(arg(index)) + 1));
  }
  void take(Call&, size_t, Outcome&) override {}
  void finish(Call& call) override { call.reply().ok(); }

  std::unordered_map<std::string_view, size_t> last_;
};

/// Submits a conditional SET.
void submit_set(Call& call, uint64_t expire_at_ms, types::string_change::SetConditions terms,
                session::OutcomeRenderer render) {
  call.submit(call.modification(types::string_change::ConditionalSet{Value::borrowed(call.arg(2)),
                                                                     expire_at_ms, terms}),
              render);
}

void run_get(Call& call) {
  call.submit(call.operation(OpKind::kRead), render_string);
}

void string_length(KeyCall& call) {
  const auto string = call.key().string();
  call.reply().integer(string ? static_cast<int64_t>(string->size) : 0);
}

void run_set(Call& call) {
  uint64_t expire_at_ms = 0;
  if (call.arg_count() > 3) {
    const auto options = string_options(call, 3, StringCommand::kSet);
    if (!options) {
      return;
    }
    if (options->comparison) {
      return compare_and_set(call, *options);
    }
    if (options->terms != types::string_change::SetConditions{}) {
      return submit_set(call, options->expire_at_ms, options->terms,
                        options->terms.returns_old ? render_value : render_ok_or_null);
    }
    expire_at_ms = options->expire_at_ms;
  }
  Operation operation = call.operation(OpKind::kSet);
  operation.value = Value::borrowed(call.arg(2));
  operation.expire_at_ms = expire_at_ms;
  call.submit(operation, render_ok);
}

void run_setex(Call& call) {
  const bool in_seconds = call.spec().id == CommandId::kSetex;
  const auto at_ms = expiry_argument(call, 2, {.in_seconds = in_seconds, .is_absolute = false});
  if (!at_ms) {
    return;
  }
  Operation operation = call.operation(OpKind::kSet);
  operation.value = Value::borrowed(call.arg(3));
  operation.expire_at_ms = *at_ms;
  call.submit(operation, render_ok);
}

void run_setnx(Call& call) {
  submit_set(call, 0, {.if_absent = true}, render_applied);
}

void run_getset(Call& call) {
  submit_set(call, 0, {.returns_old = true}, render_value);
}

void run_getdel(Call& call) {
  call.submit(call.modification(types::string_change::Delete{.returns_old = true}), render_value);
}

void run_getex(Call& call) {
  const auto options = string_options(call, 2, StringCommand::kGetex);
  if (!options) {
    return;
  }
  if (!options->persist && options->expire_at_ms == 0) {
    run_get(call);
    return;
  }
  call.submit(options->persist
                  ? call.modification(types::string_change::Persist{.returns_old = true})
                  : call.modification(types::string_change::Expire{.at_ms = options->expire_at_ms,
                                                                   .returns_old = true}),
              render_value);
}

void run_append(Call& call) {
  call.submit(call.modification(types::string_change::Append{.tail = call.arg(2)}), render_integer);
}

void run_setrange(Call& call) {
  const auto offset = integer_argument(call, 2);
  if (!offset) {
    return;
  }
  if (*offset < 0) {
    return call.error(error_text::kOffsetOutOfRange);
  }
  call.submit(
      call.modification(types::string_change::SetRange{.offset = *offset, .patch = call.arg(3)}),
      render_integer);
}

void getrange(KeyCall& call) {
  const auto start = integer_argument(call, 2);
  if (const auto end = start ? integer_argument(call, 3) : std::nullopt) {
    const auto string = call.key().string();
    const Value part = string ? types::slice(*string, *start, *end) : Value();
    pages::charge_work(0, part.size());
    call.reply().bulk(part.bytes());
  }
}

void run_increment(Call& call) {
  const CommandId id = call.spec().id;
  int64_t by = 1;
  if (id == CommandId::kIncrby || id == CommandId::kDecrby) {
    const auto given = integer_argument(call, 2);
    if (!given) {
      return;
    }
    by = *given;
  }
  if (id == CommandId::kDecr || id == CommandId::kDecrby) {
    if (by == std::numeric_limits<int64_t>::min()) {
      return call.error(error_text::kDecrementOverflow);
    }
    by = -by;
  }
  call.submit(call.modification(types::string_change::Increment{.by = by}), render_integer);
}

void run_incrbyfloat(Call& call) {
  call.submit(call.modification(types::string_change::IncrementByFloat{.by = call.arg(2)}),
              render_value);
}

void run_mget(Call& call) {
  call.start(std::make_unique<GetMany>());
}

void run_mset(Call& call) {
  if (call.arg_count() % 2 == 0) {
    return call.error(arity_error(call.spec()));
  }
  call.start(std::make_unique<SetMany>());
}

/// Builds the table row of INCR or one of its variants.
constexpr CommandSpec counter_command(std::string_view name, CommandId id, int arity,
                                      std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .id = id,
          .run = run_increment,
          .arity = arity,
          .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
          .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
          .since = "1.0.0",
          .complexity = "O(1)",
          .summary = summary,
          .syntax = syntax};
}

constexpr CommandSpec kStringsCommands[] = {
    {.name = "append",
     .id = CommandId::kAppend,
     .run = run_append,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.0.0",
     .complexity =
         {"O(M) in the length of the argument", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Appends to a string and returns its new length.",
     .syntax = "key value"},
    counter_command("decr", CommandId::kDecr, 2, "Decrements an integer by one.", "key"),
    counter_command("decrby", CommandId::kDecrby, 3, "Decrements an integer by an amount.",
                    "key decrement"),
    {.name = "get",
     .id = CommandId::kGet,
     .run = run_get,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key.",
     .syntax = "key"},
    {.name = "getdel",
     .id = CommandId::kGetdel,
     .run = run_getdel,
     .arity = 2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "6.2.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key and deletes it.",
     .syntax = "key"},
    {.name = "getex",
     .id = CommandId::kGetex,
     .run = run_getex,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "6.2.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Returns the value of a key and optionally changes its expiry time.",
     .syntax = "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
               "unix-time-milliseconds | PERSIST]"},
    {.name = "getrange",
     .on_key = getrange,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.4.0",
     .complexity = "O(N) in the length of the substring",
     .summary = "Returns a substring of a value.",
     .syntax = "key start end"},
    {.name = "getset",
     .id = CommandId::kGetset,
     .run = run_getset,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Sets a key and returns its previous value.",
     .syntax = "key value",
     .deprecated_since = "6.2.0",
     .replaced_by = "SET with GET"},
    counter_command("incr", CommandId::kIncr, 2, "Increments an integer by one.", "key"),
    counter_command("incrby", CommandId::kIncrby, 3, "Increments an integer by an amount.",
                    "key increment"),
    {.name = "incrbyfloat",
     .run = run_incrbyfloat,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Adds an amount to a floating point number.",
     .syntax = "key float-increment"},
    {.name = "mget",
     .id = CommandId::kMget,
     .run = run_mget,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the number of keys", Growth::kSends},
     .summary = "Returns the values of several keys.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard"},
    {.name = "mset",
     .id = CommandId::kMset,
     .run = run_mset,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1, .last = -1, .stride = 2, .flags = {KeyFlag::kOw, KeyFlag::kUpdate}},
     .since = "1.0.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Sets several keys atomically.",
     .syntax = "key value [key value ...]",
     .tips = "request_policy:multi_shard response_policy:all_succeeded"},
    {.name = "psetex",
     .id = CommandId::kPsetex,
     .run = run_setex,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Sets a key with a time to live in milliseconds.",
     .syntax = "key milliseconds value"},
    {.name = "set",
     .id = CommandId::kSet,
     .run = run_set,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys =
         single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate, KeyFlag::kVariableFlags}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key.",
     .syntax = "key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] "
               "[EX seconds | PX milliseconds | EXAT unix-time-seconds | "
               "PXAT unix-time-milliseconds | KEEPTTL]"},
    {.name = "setex",
     .id = CommandId::kSetex,
     .run = run_setex,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key with a time to live in seconds.",
     .syntax = "key seconds value"},
    {.name = "setnx",
     .run = run_setnx,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Sets a key unless it exists.",
     .syntax = "key value"},
    {.name = "setrange",
     .run = run_setrange,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.2.0",
     .complexity =
         {"O(M) in the length of the argument", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Overwrites a part of a value.",
     .syntax = "key offset value"},
    {.name = "strlen",
     .on_key = string_length,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Returns the length of a value.",
     .syntax = "key"},
    {.name = "substr",
     .on_key = getrange,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the length of the substring",
     .summary = "Returns a substring of a value. It is identical to GETRANGE.",
     .syntax = "key start end",
     .deprecated_since = "2.0.0",
     .replaced_by = "GETRANGE"},
};

}  // namespace

std::span<const CommandSpec> strings_commands() {
  return kStringsCommands;
}

}  // namespace kindred::commands

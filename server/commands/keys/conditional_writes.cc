#include "server/commands/keys/conditional_writes.h"

#include <xxhash.h>

#include <functional>
#include <memory>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/stages.h"
#include "server/session/diagnostics/cluster_text.h"
#include "server/session/transactions/procedure_call.h"

// Implements the string commands that read keys to decide whether to write them, and DIGEST. The
// writes run as procedures at a partition leader, which makes their stages atomic.

namespace kindred::commands {

namespace {

constexpr size_t kDigestDigits = 16;

/// The base class of the commands that examine the string at their first key.
class ExamineString : public Stages {
 protected:
  /// `value` is nullopt if the key does not exist.
  virtual void examine(Call& call, const std::optional<Value>& value) = 0;

  static void make_digest(Call& call, const Value& value,
                          std::function<void(Call&, const Value&)> next) {
    const auto hash = [value] {
      return session::hex(XXH3_64bits(value.bytes().data(), value.size()));
    };
    make_value(call, value.size(), hash, std::move(next));
  }

  /// Calls `next` with the result of comparing `value` with the argument at `index`.
  void compare(Call& call, const Value& value, Comparison comparison, size_t index,
               const std::function<void(Call&, bool holds)>& next) {
    const std::string_view expected = arg(index);
    if (!comparison.is_of_digest) {
      return next(call, (value.bytes() == expected) == comparison.wants_equal);
    }
    if (expected.size() != kDigestDigits) {
      return call.error("ERR must be exactly 16 hexadecimal characters");
    }
    make_digest(call, value, [=](Call& later, const Value& digest) {
      next(later, is_word(expected, digest.bytes()) == comparison.wants_equal);
    });
  }

 private:
  void begin(Call& call) final {
    submit_one(call, operation(call, OpKind::kRead, 1), [this](Call& later, Outcome& outcome) {
      const Sibling* found = found_sibling(outcome, later.now_ms());
      if (later.spec().id == CommandId::kDelex &&
          (outcome.code == OutcomeCode::kWrongType ||
           (found != nullptr && found->type != kTypeString))) {
        return later.error("ERR Key should be of string type if conditions are specified");
      }
      std::string_view bytes;
      if (const StringRead read = read_string(later, outcome, &bytes);
          read != StringRead::kFailed) {
        examine(later,
                read == StringRead::kFound ? std::optional(Value::kept(bytes)) : std::nullopt);
      }
    });
  }
};

class DigestString final : public ExamineString {
 private:
  void examine(Call& call, const std::optional<Value>& value) override {
    if (!value) {
      return call.reply().null();
    }
    make_digest(call, *value,
                [](Call& later, const Value& digest) { later.reply().bulk(digest.bytes()); });
  }
};

class CompareAndSet final : public ExamineString {
 public:
  explicit CompareAndSet(const StringOptions& options) : options_(options) {}

 private:
  void examine(Call& call, const std::optional<Value>& value) override {
    if (!value) {
      return write_if(call, !options_.comparison->wants_equal);
    }
    old_ = value;
    compare(call, *value, *options_.comparison, options_.compared_at,
            [this](Call& later, bool holds) { write_if(later, holds); });
  }

  void write_if(Call& call, bool holds) {
    if (!holds) {
      return write_reply(call, /*is_written=*/false);
    }
    Operation write = operation(call, OpKind::kModify, 1);
    types::pack_change(
        types::string_change::ConditionalSet{Value::borrowed(arg(2)),
                                             options_.expire_at_ms,
                                             {.keeps_expiry = options_.terms.keeps_expiry}},
        &write);
    submit_or_fail(call, write,
                   [this](Call& later, Outcome&) { write_reply(later, /*is_written=*/true); });
  }

  void write_reply(Call& call, bool is_written) const {
    if (options_.terms.returns_old) {
      return old_ ? call.reply().bulk(old_->bytes()) : call.reply().null();
    }
    is_written ? call.reply().ok() : call.reply().null();
  }

  StringOptions options_;
  std::optional<Value> old_;
};

/// Implements DELEX and DELIFEQ, whose last argument is the value to compare.
class CompareAndDelete final : public ExamineString {
 public:
  /// `comparison` is nullopt if it is invalid, which is an error only if the key exists.
  explicit CompareAndDelete(std::optional<Comparison> comparison) : comparison_(comparison) {}

 private:
  void examine(Call& call, const std::optional<Value>& value) override {
    if (!value) {
      return call.reply().integer(0);
    }
    if (!comparison_) {
      return call.error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    }
    compare(call, *value, *comparison_, args().size() - 1, [this](Call& later, bool holds) {
      if (!holds) {
        return later.reply().integer(0);
      }
      Operation removal = operation(later, OpKind::kModify, 1);
      types::pack_change(types::string_change::Delete{}, &removal);
      submit_one(later, removal, render_integer);
    });
  }

  std::optional<Comparison> comparison_;
};

/// Implements MSETNX and MSETEX, which set all their keys if each meets the condition.
class SetAllOrNone final : public Stages {
 public:
  /// The key-value pairs are the arguments from `first` up to, but not including, `end`.
  SetAllOrNone(size_t first, size_t end, const StringOptions& options)
      : first_(first), end_(end), options_(options) {}

 private:
  void begin(Call& call) override {
    check_from(call, options_.terms.if_absent || options_.terms.if_present ? first_ : end_);
  }

  void check_from(Call& call, size_t index) {
    if (index == end_) {
      return write_from(call, first_, options_.terms.if_absent);
    }
    Operation read = operation(call, OpKind::kRead, index);
    read.flags = op_flag::kWithoutValues;
    submit_or_fail(call, read, [this, index](Call& later, Outcome& outcome) {
      if ((found_sibling(outcome, later.now_ms()) != nullptr) != options_.terms.if_present) {
        return later.reply().integer(0);
      }
      check_from(later, index + 2);
    });
  }

  /// Writes the key-value pairs from argument `index` onwards. Keys that are known to be absent
  /// are still written like SET NX, because such a write waits until a key that has just
  /// expired has expired on every node's clock. The NX condition fails only if the command names a
  /// key twice. The write is then repeated without it, so that the last value wins.
  void write_from(Call& call, size_t index, bool if_absent) {
    if (index == end_) {
      return call.reply().integer(1);
    }
    Operation write = operation(call, OpKind::kModify, index);
    types::pack_change(
        types::string_change::ConditionalSet{
            .value = Value::borrowed(arg(index + 1)),
            .expire_at_ms = options_.expire_at_ms,
            .terms = {.if_absent = if_absent, .keeps_expiry = options_.terms.keeps_expiry}},
        &write);
    submit_one(call, write, [this, index, if_absent](Call& later, Outcome& outcome) {
      if (any_failed(later, {&outcome, 1}, index > first_)) {
        return;
      }
      if (if_absent && !outcome.applied) {
        return write_from(later, index, /*if_absent=*/false);
      }
      write_from(later, index + 2, options_.terms.if_absent);
    });
  }

  size_t first_;
  size_t end_;
  StringOptions options_;
};

void run_msetnx(Call& call) {
  if (call.arg_count() % 2 == 0) {
    return call.error(arity_error(call.spec()));
  }
  StringOptions options;
  options.terms.if_absent = true;
  call.start(std::make_unique<SetAllOrNone>(1, call.arg_count(), options));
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
    call.start(std::make_unique<SetAllOrNone>(2, end, *options));
  }
}

void run_delex(Call& call) {
  if (call.arg_count() == 2) {
    return call.submit(call.modification(types::string_change::Delete{}), render_integer);
  }
  if (call.arg_count() != 4) {
    return call.error(arity_error(call.spec()));
  }
  call.start(std::make_unique<CompareAndDelete>(comparison_named(call.arg(2))));
}

void run_delifeq(Call& call) {
  call.start(std::make_unique<CompareAndDelete>(Comparison{}));
}

void run_digest(Call& call) {
  call.start(std::make_unique<DigestString>());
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
     .run = run_delifeq,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRm, KeyFlag::kDelete}),
     .since = "9.0.0",
     .complexity = {"O(N) in the length of the value", Growth::kReads},
     .summary = "Deletes a key if it has the given value, as in Valkey.",
     .syntax = "key value"},
    {.name = "digest",
     .run = run_digest,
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
    call.start(std::make_unique<CompareAndSet>(options));
  } else if (!call.stall_until_first()) {
    session::run_as_procedure(
        call);  // For example, a script that is not atomic called the command.
  }
}

std::span<const CommandSpec> conditional_writes_commands() {
  return kConditionalWritesCommands;
}

}  // namespace kindred::commands

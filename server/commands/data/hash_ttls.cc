#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/hash/field_requests.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

// Implements the hash commands that take a FIELDS clause: those for field TTLs, and HGETDEL. Error
// texts are those of Redis 8. Valkey's additional options are accepted too.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;
namespace field_flag = types::field_flag;

/// The latest expiry time that Redis accepts in a command, in Unix milliseconds.
constexpr int64_t kFieldTimeArgumentMax = (int64_t{1} << 46) - 1;

struct FieldCondition {
  What request;
  std::string_view word;
  uint64_t flag;
  uint64_t excludes;
  std::string_view conflict;  // The error if an excluded flag is already set.
};
constexpr std::string_view kManyConditions = "ERR Multiple condition flags specified";
constexpr std::string_view kFxxAndFnx = "ERR Only one of FXX or FNX arguments can be specified";
constexpr uint64_t kFxxOrFnx = field_flag::kIfNoneExists | field_flag::kIfAllExist;
/// Unlike Redis, Valkey allows XX together with GT or LT, and sends that to its replicas.
constexpr FieldCondition kFieldConditions[] = {
    {What::kExpireFields, "nx", field_flag::kIfNoTtl, ~field_flag::kIfNoTtl, kManyConditions},
    {What::kExpireFields, "xx", field_flag::kIfTtl, field_flag::kIfNoTtl, kManyConditions},
    {What::kExpireFields, "gt", field_flag::kIfLater, field_flag::kIfNoTtl | field_flag::kIfEarlier,
     kManyConditions},
    {What::kExpireFields, "lt", field_flag::kIfEarlier, field_flag::kIfNoTtl | field_flag::kIfLater,
     kManyConditions},
    {What::kSetFields, "fnx", field_flag::kIfNoneExists, kFxxOrFnx, kFxxAndFnx},
    {What::kSetFields, "fxx", field_flag::kIfAllExist, kFxxOrFnx, kFxxAndFnx},
    {What::kSetFields, "nx", field_flag::kIfKeyAbsent, field_flag::kIfKeyPresent,
     error_text::kSyntax},
    {What::kSetFields, "xx", field_flag::kIfKeyPresent, field_flag::kIfKeyAbsent,
     error_text::kSyntax},
};

/// Builds a request from the arguments after the key. Each read_ method consumes some of them. The
/// first error is kept, and submit() reports it.
class FieldCommand {
 public:
  /// `expiry` applies unless the arguments give another (see ElementRequest::integer).
  FieldCommand(Call& call, What what, int64_t expiry = types::kNoFieldTtl)
      : call_(call), rest_(call.args().subspan(2)), request_{.what = what, .integer = expiry} {}

  void read_time(TimeArgument kind) {
    if (rest_.empty()) {
      return fail("ERR missing expire time");
    }
    const auto time = resp::parse_int64(next());
    if (!time || *time < 0) {
      return fail(time ? "ERR invalid expire time, must be >= 0" : error_text::kNotAnInteger);
    }
    request_.integer = absolute_ms(*time, kind, call_.now_ms()).value_or(INT64_MAX);
    if (request_.integer > kFieldTimeArgumentMax) {
      fail("ERR invalid expire time in '" + std::string(call_.spec().name) + "' command");
    } else if (static_cast<uint64_t>(request_.integer) <= call_.now_ms()) {
      request_.integer = 0;  // The fields must be deleted even if the leader's clock is behind.
    }
  }

  /// Reads the FIELDS clause of a command without options. Its arity guarantees three arguments.
  void read_only_fields() {
    if (!is_word(next(), "fields")) {
      return fail("ERR Mandatory argument FIELDS is missing or not at the right position");
    }
    const int64_t count = resp::parse_int64(next()).value_or(0);
    if (count < 1) {
      return fail("ERR Number of fields must be a positive integer");
    }
    if (static_cast<uint64_t>(count) != rest_.size()) {
      return fail("ERR The `numfields` parameter must match the number of arguments");
    }
    request_.arguments.assign(rest_.begin(), rest_.end());
  }

  /// Reads options and a FIELDS clause, in any order.
  void read_options_and_fields() {
    while (!rest_.empty() && error_.empty()) {
      const std::string_view word = next();
      if (is_word(word, "fields")) {
        read_counted_fields();
      } else if (!read_condition(word) && !read_expiry_option(word)) {
        constexpr size_t kQuotedBytesMax = 128;
        fail("ERR unknown argument: " +
             std::string(word.substr(0, std::min(word.find('\0'), kQuotedBytesMax))));
      }
    }
    if (request_.arguments.empty()) {
      fail("ERR missing FIELDS argument");
    }
    if (!deferred_error_.empty()) {
      fail(deferred_error_);
    }
  }

  void submit(session::OutcomeRenderer render) {
    if (!error_.empty()) {
      // Of these commands, Redis checks the arguments before the key only for HSETEX.
      return sets_values() ? call_.error(error_)
                           : reject_after_type_check(call_, kTypeHash, error_);
    }
    if (!sets_values() && request_.integer == types::kKeepFieldTtl) {
      request_.what = What::kFind;  // HGETEX without options only reads.
    }
    submit_request(call_, std::move(request_), render);
  }

 private:
  bool sets_values() const { return request_.what == What::kSetFields; }
  bool is_hexpire() const { return request_.what == What::kExpireFields; }

  std::string_view next() { return std::exchange(rest_, rest_.subspan(1)).front(); }
  void fail(std::string_view error) {
    if (error_.empty()) {
      error_ = error;
    }
  }

  void read_counted_fields() {
    if (!request_.arguments.empty()) {
      return fail("ERR FIELDS keyword specified multiple times");
    }
    if (is_hexpire() && rest_.size() < 2) {
      return fail("ERR FIELDS requires at least numfields and one field argument");
    }
    if (rest_.empty()) {
      return fail(arity_error(call_.spec()));
    }
    const int64_t count = resp::parse_int64(next()).value_or(0);
    if (count < 1 || count > INT32_MAX) {
      return fail(is_hexpire() ? "ERR Parameter `numFields` should be greater than 0"
                               : "ERR invalid number of fields");
    }
    const size_t words = static_cast<size_t>(count) * (sets_values() ? 2 : 1);
    if (words > rest_.size()) {
      return fail("ERR wrong number of arguments");
    }
    request_.arguments.assign(rest_.data(), rest_.data() + words);
    rest_ = rest_.subspan(words);
  }

  /// Returns false if `word` is not one of the command's conditions.
  bool read_condition(std::string_view word) {
    const auto* condition = std::ranges::find_if(kFieldConditions, [&](const FieldCondition& one) {
      return one.request == request_.what && is_word(word, one.word);
    });
    if (condition == std::end(kFieldConditions)) {
      return false;
    }
    if ((request_.cursor & condition->excludes) != 0) {
      if (is_hexpire()) {
        deferred_error_ = condition->conflict;
      } else {
        fail(condition->conflict);
      }
    }
    request_.cursor |= condition->flag;
    return true;
  }

  /// Returns false if `word` is not one of the command's expiry options.
  bool read_expiry_option(std::string_view word) {
    const std::optional<TimeArgument> kind = expiry_word(word);
    if (is_hexpire() || !(kind || is_word(word, sets_values() ? "keepttl" : "persist"))) {
      return false;
    }
    if (std::exchange(has_expiry_option_, true)) {
      fail(std::string("ERR Only one of EX, PX, EXAT, PXAT or ") +
           (sets_values() ? "KEEPTTL" : "PERSIST") + " arguments can be specified");
    } else if (kind) {
      read_time(*kind);
    } else {
      request_.integer = sets_values() ? types::kKeepFieldTtl : types::kNoFieldTtl;
    }
    return true;
  }

  Call& call_;
  std::span<const std::string_view> rest_;
  types::ElementRequest request_;
  bool has_expiry_option_ = false;
  std::string error_;
  std::string_view deferred_error_;  // Redis reports this only if the other arguments are valid.
};

/// Replies with `convert(number)` for the number that the outcome has for each field.
template <typename Convert>
void reply_per_field(Call& call, Outcome& outcome, Convert convert) {
  format_outcome(call, outcome, [convert](const Outcome& result, resp::ReplyWriter& reply) {
    const std::vector<int64_t> numbers = types::decode_field_numbers(result.value.bytes());
    reply.array(numbers.size());
    for (const int64_t number : numbers) {
      reply.integer(convert(number));
    }
  });
}

void render_field_results(Call& call, Outcome& outcome) {
  reply_per_field(call, outcome, std::identity());
}

/// Unlike TTL and EXPIRETIME, these commands round seconds up.
template <TimeArgument kKind>
void render_field_times(Call& call, Outcome& outcome) {
  const int64_t base_ms = kKind.is_absolute ? 0 : static_cast<int64_t>(call.now_ms());
  reply_per_field(call, outcome, [=](int64_t at_ms) {
    if (at_ms < 0) {
      return at_ms;  // The field is missing or has no TTL.
    }
    // The field existed when it was read, even if its time has passed since.
    const int64_t ms = std::max<int64_t>(at_ms - base_ms, 1);
    return kKind.in_seconds ? (ms + 999) / 1000 : ms;
  });
}

void render_hsetex(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer((outcome.integer & types::field_change::kValueSet) != 0 ? 1 : 0);
  }
}

template <TimeArgument kKind>
void run_hexpire(Call& call) {
  FieldCommand command(call, What::kExpireFields);
  command.read_time(kKind);
  command.read_options_and_fields();
  command.submit(render_field_results);
}

template <TimeArgument kKind>
void run_httl(Call& call) {
  FieldCommand command(call, What::kFieldExpiries);
  command.read_only_fields();
  command.submit(render_field_times<kKind>);
}

void run_hpersist(Call& call) {
  FieldCommand command(call, What::kExpireFields, types::kNoFieldTtl);
  command.read_only_fields();
  command.submit(render_field_results);
}

void run_hgetdel(Call& call) {
  constexpr int64_t kLongAgo = 0;
  FieldCommand command(call, What::kGetAndExpireFields, kLongAgo);
  command.read_only_fields();
  command.submit(render_items);
}

void run_hgetex(Call& call) {
  FieldCommand command(call, What::kGetAndExpireFields, types::kKeepFieldTtl);
  command.read_options_and_fields();
  command.submit(render_items);
}

void run_hsetex(Call& call) {
  FieldCommand command(call, What::kSetFields, types::kNoFieldTtl);
  command.read_options_and_fields();
  command.submit(render_hsetex);
}

constexpr TimeArgument kTtlInSeconds{.in_seconds = true, .is_absolute = false};
constexpr TimeArgument kTtlInMs{.in_seconds = false, .is_absolute = false};
constexpr TimeArgument kUnixTimeInSeconds{.in_seconds = true, .is_absolute = true};
constexpr TimeArgument kUnixTimeInMs{.in_seconds = false, .is_absolute = true};

constexpr char kCostPerField[] =
    "O(log N) for each element given, where N is the size of the collection";

constexpr CommandSpec kHashTtlsCommands[] = {
    {.name = "hexpire",
     .id = CommandId::kHexpire,
     .run = run_hexpire<kTtlInSeconds>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the TTL of hash fields in seconds.",
     .syntax = "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hexpireat",
     .id = CommandId::kHexpireat,
     .run = run_hexpire<kUnixTimeInSeconds>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the expiry time of hash fields in Unix seconds.",
     .syntax = "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hexpiretime",
     .run = run_httl<kUnixTimeInSeconds>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the expiry time of hash fields in Unix seconds.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hgetdel",
     .run = run_hgetdel,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "8.0.0",
     .complexity = kCostPerField,
     .summary = "Returns the values of hash fields and removes the fields.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hgetex",
     .id = CommandId::kHgetex,
     .run = run_hgetex,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "8.0.0",
     .complexity = kCostPerField,
     .summary = "Returns the values of hash fields and optionally changes their TTL.",
     .syntax = "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
               "unix-time-milliseconds | PERSIST] FIELDS numfields field [field ...]"},
    {.name = "hpersist",
     .id = CommandId::kHpersist,
     .run = run_hpersist,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Removes the TTL of hash fields.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hpexpire",
     .id = CommandId::kHpexpire,
     .run = run_hexpire<kTtlInMs>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the TTL of hash fields in milliseconds.",
     .syntax = "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hpexpireat",
     .id = CommandId::kHpexpireat,
     .run = run_hexpire<kUnixTimeInMs>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the expiry time of hash fields in Unix milliseconds.",
     .syntax = "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hpexpiretime",
     .run = run_httl<kUnixTimeInMs>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the expiry time of hash fields in Unix milliseconds.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hpttl",
     .run = run_httl<kTtlInMs>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the TTL of hash fields in milliseconds.",
     .syntax = "key FIELDS numfields field [field ...]",
     .tips = "nondeterministic_output"},
    {.name = "hsetex",
     .id = CommandId::kHsetex,
     .run = run_hsetex,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "8.0.0",
     .complexity = kCostPerField,
     .summary = "Sets hash fields together with their TTL.",
     .syntax =
         "key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT "
         "unix-time-milliseconds | KEEPTTL] FIELDS numfields field value [field value ...]"},
    {.name = "httl",
     .run = run_httl<kTtlInSeconds>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the TTL of hash fields in seconds.",
     .syntax = "key FIELDS numfields field [field ...]",
     .tips = "nondeterministic_output"},
};

}  // namespace

std::span<const CommandSpec> hash_ttls_commands() {
  return kHashTtlsCommands;
}

}  // namespace kindred::commands

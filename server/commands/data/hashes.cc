#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/floats.h"
#include "replication/types/hash/hash.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

using types::Hash;

constexpr ElementFormat kFieldMap = {ElementFormat::Shape::kMap, true, true};
constexpr ElementFormat kValueArray = {ElementFormat::Shape::kArray, false, true};

std::vector<types::Element> field_pairs(types::Names arguments) {
  std::vector<types::Element> fields;
  fields.reserve(arguments.size() / 2);
  for (size_t i = 0; i + 1 < arguments.size(); i += 2) {
    fields.push_back({arguments[i], arguments[i + 1]});
  }
  return fields;
}

/// Handles HSET and HMSET.
void hset(KeyCall& call) {
  if (call.arg_count() % 2 != 0) {
    return call.error(arity_error(call.spec()));
  }
  const size_t added = Hash(call.key()).put(field_pairs(call.args().subspan(2)));
  call.notify("hset");
  call.spec().id == CommandId::kHmset ? call.reply().ok()
                                      : call.reply().integer(static_cast<int64_t>(added));
}

void hsetnx(KeyCall& call) {
  const bool is_new = Hash(call.key()).put_if_absent({call.arg(2), call.arg(3)});
  call.notify("hset", is_new);
  call.reply().integer(is_new ? 1 : 0);
}

void hdel(KeyCall& call) {
  remove_elements(call, kTypeHash, "hdel");
}

void hget(KeyCall& call) {
  Hash(call.key()).find(call.args().subspan(2), [&](auto value) {
    write_bulk_or_null(call.reply(), value);
  });
}

void hmget(KeyCall& call) {
  call.reply().array(call.arg_count() - 2);
  hget(call);
}

void hexists(KeyCall& call) {
  call.reply().integer(Hash(call.key()).value_size(call.arg(2)) ? 1 : 0);
}

void hstrlen(KeyCall& call) {
  call.reply().integer(static_cast<int64_t>(Hash(call.key()).value_size(call.arg(2)).value_or(0)));
}

void hgetall(KeyCall& call) {
  Hash(call.key()).visit(ElementReply(call, kFieldMap));
}

void hkeys(KeyCall& call) {
  Hash(call.key()).visit(ElementReply(call, kNameArray));
}

void hvals(KeyCall& call) {
  Hash(call.key()).visit(ElementReply(call, kValueArray));
}

void hincrby(KeyCall& call) {
  if (const auto by = integer_argument(call, 3)) {
    const auto sum = Hash(call.key()).increment(call.arg(2), *by);
    call.notify("hincrby", sum.has_value());
    sum ? call.reply().integer(*sum) : call.error("ERR hash value is not an integer");
  }
}

void hincrbyfloat(KeyCall& call) {
  long double by = 0;
  if (!types::parse_long_double(call.arg(3), &by)) {
    return call.error(error_text::kNotAFloat);
  }
  if (!types::is_finite(by)) {
    return call.error("ERR value is NaN or Infinity");
  }
  const auto sum = Hash(call.key()).increment_by_float(call.arg(2), by);
  call.notify("hincrbyfloat", sum.has_value());
  sum ? call.reply().bulk(*sum) : call.error("ERR hash value is not a float");
}

void hrandfield(KeyCall& call) {
  pick_elements(call, kTypeHash, "withvalues");
}

void hscan(KeyCall& call) {
  scan_elements(call, kTypeHash);
}

// The following commands take a FIELDS clause: those for field TTLs, and HGETDEL. Error texts are
// those of Redis 8. Valkey's additional options are accepted too.

namespace field_flag = types::field_flag;

/// The latest expiry time that Redis accepts in a command, in Unix milliseconds.
constexpr int64_t kFieldTimeArgumentMax = (int64_t{1} << 46) - 1;

enum class FieldAction : uint8_t { kGet, kExpire, kSet };

struct FieldCondition {
  FieldAction action;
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
    {FieldAction::kExpire, "nx", field_flag::kIfNoTtl, ~field_flag::kIfNoTtl, kManyConditions},
    {FieldAction::kExpire, "xx", field_flag::kIfTtl, field_flag::kIfNoTtl, kManyConditions},
    {FieldAction::kExpire, "gt", field_flag::kIfLater,
     field_flag::kIfNoTtl | field_flag::kIfEarlier, kManyConditions},
    {FieldAction::kExpire, "lt", field_flag::kIfEarlier,
     field_flag::kIfNoTtl | field_flag::kIfLater, kManyConditions},
    {FieldAction::kSet, "fnx", field_flag::kIfNoneExists, kFxxOrFnx, kFxxAndFnx},
    {FieldAction::kSet, "fxx", field_flag::kIfAllExist, kFxxOrFnx, kFxxAndFnx},
    {FieldAction::kSet, "nx", field_flag::kIfKeyAbsent, field_flag::kIfKeyPresent,
     error_text::kSyntax},
    {FieldAction::kSet, "xx", field_flag::kIfKeyPresent, field_flag::kIfKeyAbsent,
     error_text::kSyntax},
};

/// Parses the arguments after the key. Each read_ method consumes some of them.
class FieldCommand {
 public:
  /// `expiry` applies unless the arguments give another.
  FieldCommand(KeyCall& call, FieldAction action, int64_t expiry = types::kNoFieldTtl)
      : time(expiry), call_(call), action_(action), args_(call, 2) {}

  int64_t time;             // An expiry time, kNoFieldTtl or kKeepFieldTtl.
  uint64_t conditions = 0;  // The field_flag bits.
  types::Names fields;      // The names or, for HSETEX, the names and values.

  void read_time(TimeArgument kind) {
    args_.require(args_.left() > 0, "ERR missing expire time");
    const int64_t given = args_.integer();
    args_.require(given >= 0, "ERR invalid expire time, must be >= 0");
    time = absolute_ms(given, kind, call_.time()).value_or(INT64_MAX);
    if (time > kFieldTimeArgumentMax) {
      args_.fail(invalid_expire_error(call_.spec()));
    }
  }

  /// Reads the FIELDS clause of a command without options.
  void read_only_fields() {
    args_.require(args_.take("fields"),
                  "ERR Mandatory argument FIELDS is missing or not at the right position");
    const int64_t count =
        args_.integer_at_least(1, "ERR Number of fields must be a positive integer");
    args_.require(static_cast<uint64_t>(count) == args_.left(),
                  "ERR The `numfields` parameter must match the number of arguments");
    fields = args_.next(args_.left());
  }

  /// Reads options and a FIELDS clause, in any order.
  void read_options_and_fields() {
    while (args_.has_more()) {
      if (args_.take("fields")) {
        read_counted_fields();
      } else if (!read_condition() && !read_expiry_option()) {
        constexpr size_t kQuotedBytesMax = 128;
        const std::string_view word = args_.next();
        args_.fail("ERR unknown argument: " +
                   std::string(word.substr(0, std::min(word.find('\0'), kQuotedBytesMax))));
      }
    }
    args_.require(!fields.empty(), "ERR missing FIELDS argument");
    // Redis reports this only if the other arguments are valid.
    args_.require(!has_conflict_, kManyConditions);
  }

  /// Writes the first error, if any, and returns whether there was one.
  [[nodiscard]] bool has_failed() {
    // Of these commands, Redis checks the arguments before the key only for HSETEX.
    if (!args_.is_ok() && !sets_values()) {
      call_.key().holds(kTypeHash);
    }
    return args_.failed();
  }

 private:
  bool sets_values() const { return action_ == FieldAction::kSet; }
  bool is_hexpire() const { return action_ == FieldAction::kExpire; }

  void read_counted_fields() {
    args_.require(fields.empty(), "ERR FIELDS keyword specified multiple times");
    args_.require(!is_hexpire() || args_.left() >= 2,
                  "ERR FIELDS requires at least numfields and one field argument");
    if (args_.left() == 0) {
      args_.fail(arity_error(call_.spec()));
    }
    const std::string_view bad_count = is_hexpire()
                                           ? "ERR Parameter `numFields` should be greater than 0"
                                           : "ERR invalid number of fields";
    const int64_t count = args_.integer_at_least(1, bad_count);
    args_.require(count <= INT32_MAX, bad_count);
    const size_t words = static_cast<size_t>(count) * (sets_values() ? 2 : 1);
    args_.require(words <= args_.left(), "ERR wrong number of arguments");
    fields = args_.next(words);
  }

  /// Returns false if the next argument is not one of the command's conditions.
  bool read_condition() {
    for (const FieldCondition& condition : kFieldConditions) {
      if (condition.action == action_ && args_.take(condition.word)) {
        has_conflict_ |= (conditions & condition.excludes) != 0;
        args_.require(!has_conflict_ || is_hexpire(), condition.conflict);
        conditions |= condition.flag;
        return true;
      }
    }
    return false;
  }

  /// Returns false if the next argument is not one of the command's expiry options.
  bool read_expiry_option() {
    const auto kind = is_hexpire() ? std::nullopt : args_.take(kExpiryWords);
    if (is_hexpire() || !(kind || args_.take(sets_values() ? "keepttl" : "persist"))) {
      return false;
    }
    if (std::exchange(has_expiry_option_, true)) {
      args_.fail(std::string("ERR Only one of EX, PX, EXAT, PXAT or ") +
                 (sets_values() ? "KEEPTTL" : "PERSIST") + " arguments can be specified");
    } else if (kind) {
      read_time(*kind);
    } else {
      time = sets_values() ? types::kKeepFieldTtl : types::kNoFieldTtl;
    }
    return true;
  }

  KeyCall& call_;
  FieldAction action_;
  ArgumentReader args_;
  bool has_expiry_option_ = false;
  bool has_conflict_ = false;
};

void notify_field_changes(KeyCall& call, int64_t changes) {
  call.notify("hset", (changes & types::field_change::kValueSet) != 0);
  call.notify("hdel", (changes & types::field_change::kDeleted) != 0);
  call.notify("hexpire", (changes & types::field_change::kTtlSet) != 0);
  call.notify("hpersist", (changes & types::field_change::kTtlRemoved) != 0);
}

std::vector<int64_t> change_field_ttls(KeyCall& call, const FieldCommand& command) {
  std::vector<int64_t> results;
  notify_field_changes(
      call, Hash(call.key()).expire(command.fields, command.time, command.conditions, &results));
  return results;
}

void write_integers(std::span<const int64_t> numbers, resp::ReplyWriter& reply) {
  reply.array(numbers.size());
  for (const int64_t number : numbers) {
    reply.integer(number);
  }
}

template <TimeArgument kKind>
void hexpire(KeyCall& call) {
  FieldCommand command(call, FieldAction::kExpire);
  command.read_time(kKind);
  command.read_options_and_fields();
  if (!command.has_failed()) {
    write_integers(change_field_ttls(call, command), call.reply());
  }
}

void hpersist(KeyCall& call) {
  FieldCommand command(call, FieldAction::kExpire);
  command.read_only_fields();
  if (!command.has_failed()) {
    write_integers(change_field_ttls(call, command), call.reply());
  }
}

/// Unlike TTL and EXPIRETIME, these commands round seconds up.
template <TimeArgument kKind>
void httl(KeyCall& call) {
  FieldCommand command(call, FieldAction::kGet);
  command.read_only_fields();
  if (command.has_failed()) {
    return;
  }
  std::vector<int64_t> times = Hash(call.key()).expiry_times(command.fields);
  for (int64_t& time : times) {
    if (time >= 0) {  // Otherwise the field is missing or has no TTL.
      time -= kKind.is_absolute ? 0 : static_cast<int64_t>(call.now_ms());
      time = kKind.in_seconds ? (time + 999) / 1000 : time;
    }
  }
  write_integers(times, call.reply());
}

/// Replies with the values and then changes the TTLs. A field that is named again after its
/// deletion is missing.
void get_and_expire(KeyCall& call, FieldCommand& command) {
  if (command.has_failed()) {
    return;
  }
  const bool deletes = command.time >= 0 && static_cast<uint64_t>(command.time) <= call.now_ms();
  std::set<std::string_view> deleted;
  auto name = command.fields.begin();
  reply_for_each(call, kTypeHash, command.fields, [&](auto value) {
    write_bulk_or_null(call.reply(),
                       deletes && !deleted.insert(*name).second ? std::nullopt : value);
    ++name;
  });
  if (command.time != types::kKeepFieldTtl) {
    change_field_ttls(call, command);
  }
}

void hgetdel(KeyCall& call) {
  constexpr int64_t kLongAgo = 0;
  FieldCommand command(call, FieldAction::kGet, kLongAgo);
  command.read_only_fields();
  get_and_expire(call, command);
}

void hgetex(KeyCall& call) {
  FieldCommand command(call, FieldAction::kGet, types::kKeepFieldTtl);
  command.read_options_and_fields();
  get_and_expire(call, command);
}

void hsetex(KeyCall& call) {
  FieldCommand command(call, FieldAction::kSet);
  command.read_options_and_fields();
  if (!command.has_failed()) {
    const int64_t changes =
        Hash(call.key())
            .set_expiring(field_pairs(command.fields), command.time, command.conditions);
    notify_field_changes(call, changes);
    call.reply().integer(changes != 0 ? 1 : 0);
  }
}

constexpr char kCostPerField[] =
    "O(log N) for each element given, where N is the size of the collection";

constexpr CommandSpec kHashesCommands[] = {
    {.name = "hdel",
     .id = CommandId::kHdel,
     .on_key = hdel,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes fields from a hash and returns the number removed.",
     .syntax = "key field [field ...]"},
    {.name = "hexists",
     .on_key = hexists,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns whether a hash has a field.",
     .syntax = "key field"},
    {.name = "hget",
     .on_key = hget,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the value of a field.",
     .syntax = "key field"},
    {.name = "hgetall",
     .on_key = hgetall,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all fields with their values.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hincrby",
     .id = CommandId::kHincrby,
     .on_key = hincrby,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the integer in a field.",
     .syntax = "key field increment"},
    {.name = "hincrbyfloat",
     .id = CommandId::kHincrbyfloat,
     .on_key = hincrbyfloat,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the floating point number in a field.",
     .syntax = "key field increment"},
    {.name = "hkeys",
     .on_key = hkeys,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all fields of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hlen",
     .on_key = count_elements<kTypeHash>,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many fields a hash has.",
     .syntax = "key"},
    {.name = "hmget",
     .on_key = hmget,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the values of several fields.",
     .syntax = "key field [field ...]"},
    {.name = "hmset",
     .id = CommandId::kHmset,
     .on_key = hset,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Sets fields of a hash.",
     .syntax = "key field value [field value ...]",
     .deprecated_since = "4.0.0",
     .replaced_by = "HSET with several fields"},
    {.name = "hrandfield",
     .on_key = hrandfield,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns fields chosen at random.",
     .syntax = "key [count [WITHVALUES]]",
     .tips = "nondeterministic_output"},
    {.name = "hscan",
     .on_key = hscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the fields and values of a hash.",
     .syntax = "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
     .tips = "nondeterministic_output"},
    {.name = "hset",
     .id = CommandId::kHset,
     .on_key = hset,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Sets fields of a hash and returns how many are new.",
     .syntax = "key field value [field value ...]"},
    {.name = "hsetnx",
     .id = CommandId::kHsetnx,
     .on_key = hsetnx,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets a field if the hash does not have it.",
     .syntax = "key field value"},
    {.name = "hstrlen",
     .on_key = hstrlen,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "3.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the length of the value of a field.",
     .syntax = "key field"},
    {.name = "hvals",
     .on_key = hvals,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all values of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hexpire",
     .id = CommandId::kHexpire,
     .on_key = hexpire<kTtlInSeconds>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the TTL of hash fields in seconds.",
     .syntax = "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hexpireat",
     .id = CommandId::kHexpireat,
     .on_key = hexpire<kUnixTimeInSeconds>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the expiry time of hash fields in Unix seconds.",
     .syntax = "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hexpiretime",
     .on_key = httl<kUnixTimeInSeconds>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the expiry time of hash fields in Unix seconds.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hgetdel",
     .on_key = hgetdel,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "8.0.0",
     .complexity = kCostPerField,
     .summary = "Returns the values of hash fields and removes the fields.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hgetex",
     .id = CommandId::kHgetex,
     .on_key = hgetex,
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
     .on_key = hpersist,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Removes the TTL of hash fields.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hpexpire",
     .id = CommandId::kHpexpire,
     .on_key = hexpire<kTtlInMs>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the TTL of hash fields in milliseconds.",
     .syntax = "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hpexpireat",
     .id = CommandId::kHpexpireat,
     .on_key = hexpire<kUnixTimeInMs>,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Sets the expiry time of hash fields in Unix milliseconds.",
     .syntax = "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]"},
    {.name = "hpexpiretime",
     .on_key = httl<kUnixTimeInMs>,
     .arity = -5,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.4.0",
     .complexity = kCostPerField,
     .summary = "Returns the expiry time of hash fields in Unix milliseconds.",
     .syntax = "key FIELDS numfields field [field ...]"},
    {.name = "hpttl",
     .on_key = httl<kTtlInMs>,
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
     .on_key = hsetex,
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
     .on_key = httl<kTtlInSeconds>,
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

std::span<const CommandSpec> hashes_commands() {
  return kHashesCommands;
}

}  // namespace kindred::commands

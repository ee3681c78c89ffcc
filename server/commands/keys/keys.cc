#include <algorithm>
#include <limits>
#include <memory>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/data_type.h"
#include "server/commands/common/gather.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/keys/wait.h"

namespace kindred::commands {

namespace {

void render_whether_found(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    call.reply().integer(found_sibling(outcome, call.now_ms()) != nullptr ? 1 : 0);
  }
}

void render_type(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const Sibling* sibling = found_sibling(outcome, call.now_ms());
  if (sibling == nullptr) {
    call.reply().simple_string("none");
  } else {
    call.reply().simple_string(types::data_type(sibling->type).traits().name);
  }
}

/// Replies to TTL, PTTL, EXPIRETIME and PEXPIRETIME. The result is -2 for a missing key and -1 for
/// a key without an expiry time. Seconds are rounded to the nearest integer.
void render_expiry(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const CommandId id = call.spec().id;
  const uint64_t now_ms = time_of(outcome, call.now_ms());
  const Sibling* sibling = found_sibling(outcome, now_ms);
  if (sibling == nullptr || sibling->expire_at_ms == 0) {
    return call.reply().integer(sibling == nullptr ? -2 : -1);
  }
  const bool is_absolute = id == CommandId::kExpiretime || id == CommandId::kPexpiretime;
  const bool in_seconds = id == CommandId::kExpiretime || id == CommandId::kTtl;
  const uint64_t time_ms = sibling->expire_at_ms - (is_absolute ? 0 : now_ms);
  call.reply().integer(static_cast<int64_t>(in_seconds ? (time_ms + 500) / 1000 : time_ms));
}

/// Implements DEL and UNLINK for several keys.
class DeleteMany final : public Gather {
 public:
  DeleteMany() : Gather(1, 1) {}

 private:
  void prepare(size_t, Operation* operation) override {
    types::pack_change(types::string_change::Delete{}, operation);
  }
  void take(Call&, size_t, Outcome& outcome) override { deleted_ += outcome.integer; }
  void finish(Call& call) override { call.reply().integer(deleted_); }

  int64_t deleted_ = 0;
};

/// Implements EXISTS and TOUCH for several keys. A repeated key is counted each time.
class CountMany final : public Gather {
 public:
  CountMany() : Gather(1, 1) {}

 private:
  void begin(Call&) override { skip_repeats(); }
  void prepare(size_t, Operation* operation) override {
    operation->kind = OpKind::kRead;
    operation->flags = op_flag::kWithoutValues;
  }
  void take(Call& call, size_t part, Outcome& outcome) override {
    if (found_sibling(outcome, call.now_ms()) != nullptr) {
      found_ += static_cast<int64_t>(repeats().times(part));
    }
  }
  void finish(Call& call) override { call.reply().integer(found_); }

  int64_t found_ = 0;
};

/// Returns the field of `terms` that an NX, XX, GT or LT option sets, or null for any other text.
bool* expire_condition(std::string_view text, types::string_change::ExpireConditions* terms) {
  return is_word(text, "nx")   ? &terms->if_none
         : is_word(text, "xx") ? &terms->if_any
         : is_word(text, "gt") ? &terms->if_later
         : is_word(text, "lt") ? &terms->if_earlier
                               : nullptr;
}

/// Parses the conditions of EXPIRE. On failure, writes an error reply and returns false.
bool expire_conditions(Call& call, types::string_change::ExpireConditions* terms) {
  for (size_t i = 3; i < call.arg_count(); ++i) {
    bool* const term = expire_condition(call.arg(i), terms);
    if (term == nullptr) {
      call.error("ERR Unsupported option " +
                 std::string(call.arg(i).substr(0, call.arg(i).find('\0'))));
      return false;
    }
    *term = true;
  }
  if (terms->if_none && (terms->if_any || terms->if_later || terms->if_earlier)) {
    call.error("ERR NX and XX, GT or LT options at the same time are not compatible");
    return false;
  }
  if (terms->if_later && terms->if_earlier) {
    call.error("ERR GT and LT options at the same time are not compatible");
    return false;
  }
  return true;
}

/// Reads a key's metadata without its value.
void read_key_metadata(Call& call, session::OutcomeRenderer render) {
  Operation operation = call.operation(OpKind::kRead);
  operation.flags = op_flag::kWithoutValues;
  call.submit(operation, render);
}

void run_type(Call& call) {
  read_key_metadata(call, render_type);
}

void run_ttl(Call& call) {
  read_key_metadata(call, render_expiry);
}

void run_persist(Call& call) {
  call.submit(call.modification(types::string_change::Persist{}), render_applied);
}

void run_expire(Call& call) {
  const CommandId id = call.spec().id;
  types::string_change::Expire expire;
  if (!expire_conditions(call, &expire.terms)) {
    return;
  }
  const auto given = integer_argument(call, 2);
  if (!given) {
    return;
  }
  const TimeArgument kind{.in_seconds = id == CommandId::kExpire || id == CommandId::kExpireat,
                          .is_absolute = id == CommandId::kExpireat || id == CommandId::kPexpireat};
  const auto at_ms = absolute_ms(*given, kind, call.now_ms());
  if (!at_ms) {
    return call.error(invalid_expire_error(call.spec()));
  }
  // Use at least 1, because 0 means no expiry. Any time in the past deletes the key.
  expire.at_ms = static_cast<uint64_t>(std::max<int64_t>(*at_ms, 1));
  call.submit(call.modification(expire), render_applied);
}

void run_del(Call& call) {
  if (call.arg_count() == 2) {
    call.submit(call.modification(types::string_change::Delete{}), render_integer);
    return;
  }
  call.start(std::make_unique<DeleteMany>());
}

void run_exists(Call& call) {
  if (call.arg_count() == 2) {
    read_key_metadata(call, render_whether_found);
    return;
  }
  call.start(std::make_unique<CountMany>());
}

/// Runs WAIT or WAITAOF, whose last argument is the timeout.
void wait_for_replicas(Call& call, int64_t replicas) {
  const auto timeout_ms = resp::parse_int64(call.args().back());
  if (!timeout_ms) {
    return call.error(error_text::kTimeoutNotAnInteger);
  }
  if (*timeout_ms < 0) {
    return call.error(error_text::kTimeoutNegative);
  }
  const uint64_t now_ms = call.now_ms();
  if (*timeout_ms > std::numeric_limits<int64_t>::max() - static_cast<int64_t>(now_ms)) {
    return call.error("ERR timeout is out of range");
  }
  const bool never_syncs =
      call.spec().id == CommandId::kWaitaof && !call.hub().settings().syncs_writes;
  if (never_syncs || call.session().is_internal() ||
      call.session().write_history().writes().empty()) {
    return write_wait_reply(call, 0);
  }
  const uint64_t until_ms = *timeout_ms == 0 ? std::numeric_limits<uint64_t>::max()
                                             : now_ms + static_cast<uint64_t>(*timeout_ms);
  call.start(std::make_unique<Wait>(replicas, until_ms));
}

void run_wait(Call& call) {
  if (const auto replicas = integer_argument(call, 1)) {
    wait_for_replicas(call, std::max<int64_t>(*replicas, 0));
  }
}

void run_waitaof(Call& call) {
  const auto local = integer_argument(call, 1);
  if (!local) {
    return;
  }
  if (*local != 0 && *local != 1) {
    return call.error("ERR value is out of range, value must between 0 and 1");
  }
  const int64_t replicas = resp::parse_int64(call.arg(2)).value_or(-1);
  if (replicas < 0) {
    return call.error("ERR value is out of range, must be positive");
  }
  if (*local == 1 && !call.hub().settings().syncs_writes) {
    return call.error(
        "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled. Use "
        "'durability group' and a storage engine that syncs to disk.");
  }
  wait_for_replicas(call, replicas);
}

/// Builds the table row of EXPIRE or one of its variants.
constexpr CommandSpec expire_command(std::string_view name, CommandId id, std::string_view since,
                                     std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .id = id,
          .run = run_expire,
          .arity = -3,
          .flags = {CommandFlag::kWrite, CommandFlag::kFast},
          .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
          .since = since,
          .complexity = "O(1)",
          .summary = summary,
          .syntax = syntax};
}

constexpr CommandSpec kKeysCommands[] = {
    {.name = "del",
     .id = CommandId::kDel,
     .run = run_del,
     .arity = -2,
     .flags = {CommandFlag::kWrite},
     .keys = key_range(1, -1, {KeyFlag::kRm, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Deletes keys and returns the number deleted.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard response_policy:agg_sum"},
    {.name = "exists",
     .id = CommandId::kExists,
     .run = run_exists,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = key_range(1, -1, {KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Counts how many of the keys exist.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard response_policy:agg_sum"},
    expire_command("expire", CommandId::kExpire, "1.0.0", "Sets a key's time to live in seconds.",
                   "key seconds [NX | XX | GT | LT]"),
    expire_command("expireat", CommandId::kExpireat, "1.2.0",
                   "Sets a key's expiry time as a Unix timestamp in seconds.",
                   "key unix-time-seconds [NX | XX | GT | LT]"),
    {.name = "expiretime",
     .id = CommandId::kExpiretime,
     .run = run_ttl,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Returns the Unix time in seconds at which a key expires.",
     .syntax = "key"},
    {.name = "persist",
     .id = CommandId::kPersist,
     .run = run_persist,
     .arity = 2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Removes the expiry time of a key.",
     .syntax = "key"},
    expire_command("pexpire", CommandId::kPexpire, "2.6.0",
                   "Sets a key's time to live in milliseconds.",
                   "key milliseconds [NX | XX | GT | LT]"),
    expire_command("pexpireat", CommandId::kPexpireat, "2.6.0",
                   "Sets a key's expiry time as a Unix timestamp in milliseconds.",
                   "key unix-time-milliseconds [NX | XX | GT | LT]"),
    {.name = "pexpiretime",
     .id = CommandId::kPexpiretime,
     .run = run_ttl,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.0.0",
     .complexity = "O(1)",
     .summary = "Returns the Unix time in milliseconds at which a key expires.",
     .syntax = "key"},
    {.name = "pttl",
     .run = run_ttl,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.6.0",
     .complexity = "O(1)",
     .summary = "Returns a key's remaining time to live in milliseconds.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "touch",
     .id = CommandId::kTouch,
     .run = run_exists,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = key_range(1, -1, {KeyFlag::kRo}),
     .since = "3.2.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Counts how many of the keys exist.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard response_policy:agg_sum"},
    {.name = "ttl",
     .id = CommandId::kTtl,
     .run = run_ttl,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns a key's remaining time to live in seconds.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "type",
     .run = run_type,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns the type of the value stored at a key.",
     .syntax = "key"},
    {.name = "unlink",
     .id = CommandId::kUnlink,
     .run = run_del,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = key_range(1, -1, {KeyFlag::kRm, KeyFlag::kDelete}),
     .since = "4.0.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Deletes keys and returns the number deleted. It is identical to DEL.",
     .syntax = "key [key ...]",
     .tips = "request_policy:multi_shard response_policy:agg_sum"},
    {.name = "wait",
     .id = CommandId::kWait,
     .run = run_wait,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kBlocking},
     .categories = {AclCategory::kConnection},
     .since = "3.0.0",
     .complexity = "O(1)",
     .summary = "Waits until the connection's writes have reached a number of additional "
                "replicas, and returns how many they have reached.",
     .syntax = "numreplicas timeout",
     .tips = "request_policy:all_shards response_policy:agg_min"},
    {.name = "waitaof",
     .id = CommandId::kWaitaof,
     .run = run_waitaof,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 4,
     .flags = {CommandFlag::kBlocking},
     .categories = {AclCategory::kConnection},
     .since = "7.2.0",
     .complexity = "O(1)",
     .summary = "Like WAIT, but counts the replicas that have synced the writes to disk.",
     .syntax = "numlocal numreplicas timeout",
     .tips = "request_policy:all_shards response_policy:agg_min"},
};

}  // namespace

std::span<const CommandSpec> keys_commands() {
  return kKeysCommands;
}

}  // namespace kindred::commands

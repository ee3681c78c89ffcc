#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/core/replica_group.h"
#include "replication/types/data_type.h"
#include "replication/types/string/string_write.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/snapshot_read.h"
#include "server/session/connection/write_history.h"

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
Async<> delete_keys(Call& call) {
  int64_t deleted = 0;
  const GatherOptions options;
  const auto prepare = [](size_t, Operation* removal) {
    removal->kind = OpKind::kModify;
    removal->modification = Modification::kDelete;
  };
  const auto take = [&deleted](size_t, Outcome& outcome) { deleted += outcome.integer; };
  const bool is_done = co_await gather(call, options, prepare, take);
  if (is_done) {
    call.reply().integer(deleted);
  }
}

/// Implements EXISTS and TOUCH for several keys. A repeated key is counted each time.
Async<> count_existing_keys(Call& call) {
  size_t found = 0;
  const GatherOptions options{.repeats = Repeats(call.args().subspan(1))};
  const auto take = [&](size_t key, Outcome& outcome) {
    found += found_sibling(outcome, call.now_ms()) != nullptr ? options.repeats.times(key) : 0;
  };
  const bool is_read = co_await read_snapshot(call, options, op_flag::kWithoutValues, take);
  if (is_read) {
    call.reply().integer(static_cast<int64_t>(found));
  }
}

void read_expire_conditions(ArgumentReader& args, types::ExpireConditions* terms) {
  const Keyword<bool*> conditions[] = {{"nx", &terms->if_none},
                                       {"xx", &terms->if_any},
                                       {"gt", &terms->if_later},
                                       {"lt", &terms->if_earlier}};
  while (const auto condition = args.take(conditions)) {
    **condition = true;
  }
  if (args.has_more()) {
    const std::string_view word = args.next();
    args.fail("ERR Unsupported option " + std::string(word.substr(0, word.find('\0'))));
  }
  args.require(!terms->if_none || !(terms->if_any || terms->if_later || terms->if_earlier),
               "ERR NX and XX, GT or LT options at the same time are not compatible");
  args.require(!terms->if_later || !terms->if_earlier,
               "ERR GT and LT options at the same time are not compatible");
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

void persist(KeyCall& call) {
  const bool is_changed = types::persist_key(call.key());
  call.notify("persist", is_changed);
  call.reply().integer(is_changed ? 1 : 0);
}

void expire(KeyCall& call) {
  const CommandId id = call.spec().id;
  types::ExpireConditions terms;
  ArgumentReader args(call, 3);
  read_expire_conditions(args, &terms);
  const int64_t given = args.at(2).integer();
  if (args.failed()) {
    return;
  }
  const TimeArgument kind{.in_seconds = id == CommandId::kExpire || id == CommandId::kExpireat,
                          .is_absolute = id == CommandId::kExpireat || id == CommandId::kPexpireat};
  const auto time_ms = absolute_ms(given, kind, call.sent_time());
  if (!time_ms) {
    return call.error(invalid_expire_error(call.spec()));
  }
  const auto at_ms = static_cast<uint64_t>(std::max<int64_t>(*time_ms, 1));
  const bool is_changed = types::expire_key(call.key(), at_ms, terms);
  at_ms <= call.now_ms() ? call.notify("del", is_changed) : call.notify("expire", is_changed);
  call.reply().integer(is_changed ? 1 : 0);
}

void run_del(Call& call) {
  call.arg_count() == 2 ? call.submit(call.deletion(), render_applied)
                        : run_async<delete_keys>(call);
}

void run_exists(Call& call) {
  call.arg_count() == 2 ? read_key_metadata(call, render_whether_found)
                        : run_async<count_existing_keys>(call);
}

// --- COPY, MOVE, RENAME and RENAMENX ---

// These commands always run atomically at a partition leader. Each first performs the step that can
// fail, such as writing RENAME's destination, so a failed command changes nothing.

constexpr std::string_view kSameObjects = "ERR source and destination objects are the same";

/// The destination of a copy.
struct CopyTarget {
  uint8_t database = 0;
  size_t argument = 2;
  bool only_if_absent = false;
};

enum class Copied : uint8_t { kFailed, kNoSource, kTargetExists, kDone };

/// Checks the condition of a copy without reading the value.
Async<Copied> check_target(Call& call, KeyRef target) {
  std::array reads = {call.operation(OpKind::kRead, 1), Operation()};
  reads[1].key = target;
  reads[0].flags = reads[1].flags = op_flag::kWithoutValues;
  const std::vector<Outcome> found = co_await execute_all(call, reads);
  co_return any_failed(call, found)                   ? Copied::kFailed
  : found_sibling(found[0], call.now_ms()) == nullptr ? Copied::kNoSource
  : found_sibling(found[1], call.now_ms()) != nullptr ? Copied::kTargetExists
                                                      : Copied::kDone;
}

/// Copies the value and expiry time of the key in argument 1 to another key. With kFailed, it has
/// written an error reply.
Async<Copied> copy_value(Call& call, CopyTarget target, bool deletes_source) {
  const auto target_key = [&] {
    return call.hub().gateway().layout().client_key(target.database, call.arg(target.argument));
  };
  if (target.only_if_absent) {
    const Copied checked = co_await check_target(call, target_key());
    if (checked != Copied::kDone) {
      co_return checked;
    }
  }
  const Outcome source = co_await execute(call, contents_operation(call, call.key(1)));
  const Sibling* const found = found_sibling(source, call.now_ms());
  if (call.failed(source) || found == nullptr) {
    co_return source.code == OutcomeCode::kOk ? Copied::kNoSource : Copied::kFailed;
  }

  const auto write = std::make_shared<Operation>();
  if (found->type != kTypeString) {
    const Replacement replacement{found->type, found->expire_at_ms, target.only_if_absent};
    const auto encode = [write, replacement, items = source.value] {
      *write = replace_operation(replacement, items.bytes());
    };
    co_await compute(call, source.value.size(), encode);
    write->tag = current_request();
  } else {
    if (deletes_source) {
      // That would destroy the siblings that the copy lacks. An empty SETRANGE writes nothing, but
      // fails if the keyspace leaves those siblings for the application to resolve.
      const Operation probe = command_operation(call, call.key(1), "setrange", "0", "");
      const Outcome probed = co_await execute(call, probe);
      if (call.failed(probed)) {
        co_return Copied::kFailed;
      }
    }
    write->kind = target.only_if_absent ? OpKind::kModify : OpKind::kSet;
    write->modification = target.only_if_absent ? Modification::kSet : Modification::kNone;
    write->flags = target.only_if_absent ? op_flag::kIfAbsent : OpFlags{0};
    write->value = source.value;
    write->expire_at_ms = found->expire_at_ms;
  }
  write->key = target_key();
  const Outcome written = co_await execute(call, *write);
  co_return call.failed(written)              ? Copied::kFailed
  : target.only_if_absent && !written.applied ? Copied::kTargetExists
                                              : Copied::kDone;
}

/// Implements RENAME, RENAMENX and MOVE.
Async<> move_key(Call& call, CopyTarget target) {
  Copied copied = Copied::kFailed;
  if (target.database == call.session().database() && call.arg(1) == call.arg(target.argument)) {
    copied = co_await check_target(call, call.key(1));
  } else {
    copied = co_await copy_value(call, target, /*deletes_source=*/true);
  }
  if (copied == Copied::kDone) {
    const Operation removal = call.deletion();
    const Outcome removed = co_await execute(call, removal);
    if (failed_midway(call, removed)) {
      co_return;
    }
  }
  if (copied == Copied::kNoSource && call.spec().id != CommandId::kMove) {
    call.error(error_text::kNoSuchKey);
  } else if (copied != Copied::kFailed) {
    target.only_if_absent ? call.reply().integer(copied == Copied::kDone ? 1 : 0)
                          : call.reply().ok();
  }
}

Async<> rename_key(Call& call) {
  return move_key(call, {call.session().database(), 2, call.spec().id == CommandId::kRenamenx});
}

Async<> move_to_database(Call& call) {
  ArgumentReader args(call, 2);
  const CopyTarget target{read_database(call, args), 1, true};
  args.require(target.database != call.session().database(), kSameObjects);
  if (!args.failed()) {
    co_await move_key(call, target);
  }
}

Async<> copy_key(Call& call) {
  CopyTarget target{call.session().database(), 2, true};
  ArgumentReader args(call, 3);
  while (args.has_more()) {
    if (args.take("replace")) {
      target.only_if_absent = false;
    } else if (args.take("db", 1)) {
      target.database = read_database(call, args);
    } else {
      args.fail();
    }
  }
  args.require(call.arg(1) != call.arg(2) || target.database != call.session().database(),
               kSameObjects);
  if (args.failed()) {
    co_return;
  }
  const Copied copied = co_await copy_value(call, target, /*deletes_source=*/false);
  if (copied != Copied::kFailed) {
    call.reply().integer(copied == Copied::kDone ? 1 : 0);
  }
}

// --- WAIT and WAITAOF ---

constexpr uint64_t kWaitAttemptMs = 1000;
/// The exchanges for a whole partition can take many round trips.
constexpr uint64_t kWaitPartitionAttemptMs = 10'000;
/// After the timeout, each key that has not been counted yet gets this long.
constexpr uint64_t kWaitOvertimeMs = 50;
/// A worker admits a limited number of operations, and other clients need most of them.
constexpr size_t kWaitWindowKeys = 256;

static_assert(kWaitWindowKeys <= session::kPartsMax);

/// Returns how many other replicas are certain to have acknowledged all writes to the partition of
/// `write`. An atomic command needs only a majority, even if W is larger.
uint8_t acknowledged_replicas(Call& call, const session::WriteHistory::Write& write) {
  const session::StoreGateway& gateway = call.hub().gateway();
  const membership::ClusterConfig& cluster = *gateway.cluster();
  if (call.session().write_history().has_sloppy_writes()) {
    return 0;
  }
  const uint16_t partition = gateway.layout().client_key(write.database, write.key).partition;
  const session::SessionSettings& settings = call.hub().settings();
  const bool may_be_local =
      settings.quorum_scope == QuorumScope::kLocal ||
      std::ranges::count(cluster.keyspaces, QuorumScope::kLocal, &Keyspace::scope) != 0;
  const auto size_of = [&](uint8_t quorum) {
    return core::smallest_quorum(cluster, partition, quorum,
                                 may_be_local ? QuorumScope::kLocal : QuorumScope::kGlobal);
  };
  const uint8_t least = write_range(cluster.keyspaces, settings.write_quorum).least;
  return std::max<uint8_t>(std::min(size_of(least), size_of(kMajorityQuorum)), 1) - 1;
}

/// Writes the reply of WAIT or WAITAOF. `replicas` is the number of additional replicas.
void write_wait_reply(Call& call, int64_t replicas) {
  if (call.spec().id == CommandId::kWaitaof) {
    // A script's writes are not stored until it ends.
    const bool is_synced = call.hub().settings().syncs_writes && !call.session().is_internal();
    call.reply().array(2);
    call.reply().integer(is_synced ? 1 : 0);
  }
  call.reply().integer(replicas);
}

/// The writes to one key or partition that WAIT waits for.
struct AwaitedKey {
  using Write = session::WriteHistory::Write;
  std::vector<Write*> writes;
  bool is_whole_partition = false;

  uint8_t replicas() const {
    return (*std::ranges::min_element(writes, {}, &Write::replicas))->replicas;
  }
};

/// Returns the keys in the connection's WriteHistory that may have too few replicas.
std::vector<AwaitedKey> awaited_keys(Call& call, int64_t replicas) {
  auto& writes = call.session().write_history().writes();
  writes.back().replicas = 0;  // The last write is always counted afresh.
  std::map<std::pair<uint8_t, std::string_view>, AwaitedKey> by_key;
  for (AwaitedKey::Write& write : writes) {
    if (write.replicas < replicas) {
      by_key[{write.database, write.key}].writes.push_back(&write);
    }
  }
  std::vector<AwaitedKey> keys;
  keys.reserve(by_key.size() + call.session().write_history().watermarks().size());
  for (auto& [name, key] : by_key) {
    keys.push_back(std::move(key));
  }
  for (auto& [partition, write] : call.session().write_history().watermarks()) {
    write.replicas = std::max(write.replicas, acknowledged_replicas(call, write));
    if (write.replicas < replicas) {
      keys.push_back({.writes = {&write}, .is_whole_partition = true});
    }
  }
  return keys;
}

/// Builds the operation that asks a coordinator to replicate the key and count the replicas.
Operation wait_operation(Call& call, const AwaitedKey& key, int64_t replicas, uint64_t began_ms,
                         uint64_t until_ms) {
  Operation operation;
  operation.kind = OpKind::kWaitForReplicas;
  operation.key = call.hub().gateway().layout().client_key(key.writes.front()->database,
                                                           key.writes.front()->key);
  const bool is_whole = key.is_whole_partition;
  operation.flags = !is_whole ? 0
                    : call.session().write_history().has_sloppy_writes()
                        ? op_flag::kWholePartition | op_flag::kAwaitsHints
                        : op_flag::kWholePartition;
  operation.replicas_wanted = replicas;
  if (call.spec().id == CommandId::kWaitaof) {
    operation.quorum.dw = 1;  // This makes the replicas sync, whatever their own settings are.
  }
  // A later write by the same actor implies the earlier ones.
  std::map<ActorId, Stamp> latest;
  for (const AwaitedKey::Write* write : key.writes) {
    if (!write->dot.is_zero()) {
      latest[write->dot.actor] = std::max(latest[write->dot.actor], write->dot.stamp);
    }
  }
  for (const auto& [actor, stamp] : latest) {
    operation.context.covered.add_dot({stamp, actor});
  }
  const uint64_t now_ms = call.now_ms();
  const uint64_t left_ms = until_ms - std::min(until_ms, now_ms);
  const uint64_t least_ms = now_ms == began_ms ? 1 : kWaitOvertimeMs;
  operation.quorum.timeout_ms = static_cast<uint32_t>(
      std::clamp(left_ms, least_ms, is_whole ? kWaitPartitionAttemptMs : kWaitAttemptMs));
  return operation;
}

/// Asks about each key once, starting with `window` keys at a time. Returns whether another pass
/// could reach more replicas.
Async<bool> count_replicas(Call& call, const std::vector<AwaitedKey>& keys, int64_t replicas,
                           uint64_t until_ms, size_t window) {
  const uint64_t began_ms = call.now_ms();
  // The count that this pass can still reach. Other keys need not wait for more replicas.
  int64_t attainable = replicas;
  // The key of each part number, or null if the number can be reused.
  std::vector<const AwaitedKey*> asked(kWaitWindowKeys);
  const auto receive = [&](uint32_t part, Outcome& outcome) {
    const int64_t counted = outcome.code == OutcomeCode::kOk ? outcome.integer : outcome.seen - 1;
    const AwaitedKey& key = *std::exchange(asked[part], nullptr);
    for (AwaitedKey::Write* write : key.writes) {
      write->replicas = static_cast<uint8_t>(std::max<int64_t>(write->replicas, counted));
    }
    attainable = std::min<int64_t>(attainable, key.replicas());
    window = kWaitWindowKeys;
  };
  AsyncTask& task = AsyncTask::of(call);
  for (const AwaitedKey& key : keys) {
    co_await task.until_pending(window - 1);
    if (key.replicas() < attainable) {
      const auto part = static_cast<uint32_t>(std::ranges::find(asked, nullptr) - asked.begin());
      asked[part] = &key;
      task.send(wait_operation(call, key, attainable, began_ms, until_ms), part, receive);
    }
  }
  co_await task.until_pending(0);
  // Try again only if this pass used over half of its timeout. A quicker answer means that no
  // more replicas were left to wait for, so the count would not grow. The comparison is strict,
  // because the clock does not advance between passes that are answered at once.
  const uint64_t now_ms = call.now_ms();
  const uint64_t attempt_ms = std::min(until_ms - std::min(until_ms, began_ms), kWaitAttemptMs);
  const bool has_waited = now_ms - began_ms > attempt_ms / 2;
  const bool may_grow = has_waited && attainable < replicas && now_ms < until_ms;
  co_return may_grow;
}

/// Implements WAIT and WAITAOF, which reply with the lowest count of any key. It makes short
/// repeated passes over the keys, so that it stops soon after a client disconnects. It keeps its
/// arguments, because later commands would change the history, which must not be empty.
Async<> await_replicas(Call& call, int64_t replicas, uint64_t until_ms) {
  const std::vector<AwaitedKey> keys = awaited_keys(call, replicas);
  bool may_grow = co_await count_replicas(call, keys, replicas, until_ms, kWaitWindowKeys);
  while (may_grow && !call.session().lifecycle().is_closed() && !call.hub().is_stopping()) {
    // One key shows whether more replicas are reachable.
    may_grow = co_await count_replicas(call, keys, replicas, until_ms, /*window=*/1);
  }
  session::WriteHistory& history = call.session().write_history();
  uint8_t lowest = UINT8_MAX;
  for (const AwaitedKey::Write& write : history.writes()) {
    lowest = std::min(lowest, write.replicas);
  }
  for (const auto& [partition, write] : history.watermarks()) {
    lowest = std::min(lowest, write.replicas);
  }
  history.note_wait(lowest >= call.hub().gateway().cluster()->replicas / 2);
  write_wait_reply(call, lowest);
}

/// Runs WAIT or WAITAOF, whose last argument is the timeout.
void wait_for_replicas(Call& call, ArgumentReader& args, int64_t replicas) {
  const uint64_t now_ms = call.now_ms();
  const uint64_t timeout_ms = read_timeout_ms(args, now_ms);
  if (args.failed()) {
    return;
  }
  const bool never_syncs =
      call.spec().id == CommandId::kWaitaof && !call.hub().settings().syncs_writes;
  if (never_syncs || call.session().is_internal() ||
      call.session().write_history().writes().empty()) {
    return write_wait_reply(call, 0);
  }
  const uint64_t until_ms = timeout_ms == 0 ? UINT64_MAX : now_ms + timeout_ms;
  start_async(call, [=](Call& lasting) { return await_replicas(lasting, replicas, until_ms); });
}

void run_wait(Call& call) {
  ArgumentReader args(call, 1);
  wait_for_replicas(call, args, std::max<int64_t>(args.integer(), 0));
}

void run_waitaof(Call& call) {
  ArgumentReader args(call, 1);
  const int64_t local = args.integer();
  args.require(local == 0 || local == 1, "ERR value is out of range, value must between 0 and 1");
  const int64_t replicas = args.integer_at_least(0, "ERR value is out of range, must be positive");
  args.require(local == 0 || call.hub().settings().syncs_writes,
               "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled. Use "
               "'durability group' and a storage engine that syncs to disk.");
  wait_for_replicas(call, args, replicas);
}

/// Builds the table row of EXPIRE or one of its variants.
constexpr CommandSpec expire_command(std::string_view name, CommandId id, std::string_view since,
                                     std::string_view summary, std::string_view syntax) {
  return {.name = name,
          .id = id,
          .on_key = expire,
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
     .on_key = persist,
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
    {.name = "copy",
     .id = CommandId::kCopy,
     .run = run_async<copy_key>,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kRo, KeyFlag::kAccess}, {KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "6.2.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites},
     .summary = "Copies the value and expiry of a key to another.",
     .syntax = "source destination [DB destination-db] [REPLACE]"},
    {.name = "move",
     .id = CommandId::kMove,
     .run = run_async<move_to_database>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Moves a key to another database.",
     .syntax = "key db"},
    {.name = "rename",
     .id = CommandId::kRename,
     .run = run_async<rename_key>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Renames a key.",
     .syntax = "key newkey"},
    {.name = "renamenx",
     .id = CommandId::kRenamenx,
     .run = run_async<rename_key>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kOw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Renames a key unless the new name exists.",
     .syntax = "key newkey"},
};

}  // namespace

std::span<const CommandSpec> keys_commands() {
  return kKeysCommands;
}

}  // namespace kindred::commands

#include "replication/replica/replica.h"

#include <algorithm>
#include <limits>
#include <memory>
#include <vector>

#include "replication/base/assert.h"
#include "replication/core/local_reads.h"
#include "replication/core/store/store_barrier.h"
#include "replication/replica/key_sync.h"

namespace kindred::replica {

namespace {

constexpr size_t kEarlyBytesMax = size_t{8} << 20;
constexpr size_t kEarlyKeysMax = 1024;

/// Returns true if a key with the version metadata `held` has not seen the writer's previous write,
/// a version that `delta` removes, or the write that last replaced the key. Merging such a delta
/// would leave a gap in the key's context, and could acknowledge a removal while an older version
/// of the element remains.
bool is_early_delta(const DeltaHeader& header, const State& delta, const State& held) {
  if (held.context.vector_covers(header.through)) {
    return false;
  }
  const auto is_unknown = [&](const Dot& dot) {
    return dot.actor != header.through.actor && !held.context.vector_covers(dot);
  };
  return held.context.stamp_of(header.through.actor) < header.after ||
         std::ranges::any_of(delta.context.dots(), is_unknown) ||
         (delta.floor > held.floor && !is_floor_of_expiry(delta.floor));
}

}  // namespace

AckStatus Replica::ack_status(Agreement agreed) {
  return agreed == Agreement::kStale    ? AckStatus::kStale
         : agreed == Agreement::kBehind ? AckStatus::kBehind
                                        : AckStatus::kNotOwner;
}

FetchStatus Replica::fetch_status(Agreement agreed) {
  return agreed == Agreement::kStale    ? FetchStatus::kStale
         : agreed == Agreement::kBehind ? FetchStatus::kBehind
                                        : FetchStatus::kNotOwner;
}

Replica::Replica(core::ShardCore& core, KeySync& key_sync)
    : core_(core),
      key_sync_(key_sync),
      table_(core.config.shard_index, core::IdKind::kReplica, core.config.id_seed) {}

void Replica::Task::keep(const Replicate& message) {
  key.assign(message.key);
  record = Value::kept(message.record);
  locators = Value::kept(message.delta.locators);
  replicate = message;
  replicate.key = key.ref();
  replicate.record = record.bytes();
  replicate.delta.locators = locators.bytes();
}

/// A replica that is being added to a partition (kArriving) lacks older data but has not lost any
/// write that it acknowledged, so it counts towards write quorums.
AckStatus Replica::stored_status(uint16_t partition) const {
  const core::ReplicaState state = core_.replicas.at(partition).state;
  return state == core::ReplicaState::kBootstrapped || state == core::ReplicaState::kArriving
             ? AckStatus::kStored
             : AckStatus::kBootstrapping;
}

/// Two nodes agree on a partition's replicas only if they have the same version (epoch) of its
/// configuration. The check is made when a request arrives and again after it has waited.
Replica::Agreement Replica::agreement(NodeId from, uint16_t partition, Epoch theirs) const {
  const Epoch mine = core_.topology.epoch(partition);
  if (mine != theirs) {
    if (theirs > mine) {
      core_.ports.request_cluster_config(from);
    }
    return theirs < mine ? Agreement::kStale : Agreement::kBehind;
  }
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return replica.is_assigned() && replica.missed_round == 0 && core_.is_admitted
             ? Agreement::kSame
             : Agreement::kNotHeld;
}

Replica::Task& Replica::make_task(Task::Kind kind, NodeId from) {
  Task& task = table_.make();
  task.kind = kind;
  task.from = from;
  return task;
}

void Replica::acknowledge(NodeId to, const ReplicateAck& ack) {
  if (ack.id != 0) {
    core_.ports.send(to, ack);
  }
}

/// Returns kStored if this node may take the write, and otherwise the reason for refusing it.
AckStatus Replica::admit(NodeId from, const Replicate& message) {
  const bool is_hint = message.key.hint_for != 0;
  if (!core_.topology.has_cluster()) {
    // This node may be joining and about to receive the cluster configuration.
    return is_hint ? AckStatus::kNotOwner : AckStatus::kBehind;
  }
  if (is_hint) {
    // A drained node could otherwise never finish handing off its hints. A leaving node may already
    // have reported that it holds no more data, so it could be removed before delivering them.
    const bool is_closed = from != core_.self && (core_.yields || core_.topology.is_leaving());
    return is_closed ? AckStatus::kNotOwner : AckStatus::kStored;
  }
  if (const auto agreed = agreement(from, message.key.partition, message.epoch);
      agreed != Agreement::kSame) {
    return ack_status(agreed);
  }
  core_.replicas.expect_change(message.key);
  core_.round_marks.observe_commit(message.key.partition, message.rounds.committed);
  // A replica accepts no writes while its outdated data is being erased. It also needs to know the
  // latest tombstone cleanup round, in order to recognise outdated writes. It will soon learn that
  // from a peer, so the sender should retry.
  const core::LocalReplica& replica = core_.replicas.at(message.key.partition);
  return replica.missed_round != 0 ? AckStatus::kNotOwner
         : replica.knows_round     ? AckStatus::kStored
                                   : AckStatus::kBehind;
}

void Replica::on_replicate(NodeId from, const Replicate& message, Now now) {
  const bool is_hint = message.key.hint_for != 0;
  if (is_hint && message.key.hint_for == core_.self && core_.topology.has_cluster() &&
      core_.topology.cluster().holds(message.key.partition, core_.self)) {
    Replicate own = message;
    own.key.hint_for = 0;
    return on_replicate(from, own, now);
  }
  if (const AckStatus status = admit(from, message); status != AckStatus::kStored) {
    return refuse(from, message, status);
  }
  if (refuse_unclean(from, message)) {
    return;
  }
  if (!core_.storage.accepts_writes()) {
    return refuse(from, message, AckStatus::kFailed);
  }
  if (table_.size() >= kTasksMax) {
    return refuse(from, message, AckStatus::kOverloaded);
  }
  core::LocalKeyState held;
  const LoadStatus status = core_.store.load(message.key, &held);
  if (status == LoadStatus::kLoaded) {
    return is_hint ? apply_hint(from, message, held.state, now) : apply(from, message, held, now);
  }
  if (status == LoadStatus::kPending) {
    return apply_when_loaded(from, message);
  }
  refuse(from, message, AckStatus::kFailed);
}

void Replica::apply_when_loaded(NodeId from, const Replicate& message) {
  if (loading_bytes_ > core_.config.loading_bytes_max && from != core_.self &&
      core::TableId::kind_of(message.id) != core::IdKind::kExchangedKey) {
    return refuse(from, message, AckStatus::kBehind);  // The sender retries if it has to.
  }
  Task& task = make_task(Task::Kind::kReplicate, from);
  task.keep(message);
  // The size is capped, so that one very large record does not cause other writes to be refused.
  const size_t bytes = sizeof task + std::min(task.record.size(), kLargeRecordBytes);
  loading_bytes_ += bytes;
  const auto then = [this, &task, bytes](bool ok, const KeyRef&, core::LocalKeyState& held,
                                         Now now) {
    loading_bytes_ -= bytes;
    const Replicate& kept = task.replicate;
    const bool is_hint = kept.key.hint_for != 0;
    const auto agreed =
        is_hint ? Agreement::kSame : agreement(task.from, kept.key.partition, kept.epoch);
    if (agreed != Agreement::kSame || !ok) {
      refuse(task.from, kept, agreed != Agreement::kSame ? ack_status(agreed) : AckStatus::kFailed);
    } else if (!refuse_unclean(task.from, kept)) {
      is_hint ? apply_hint(task.from, kept, held.state, now) : apply(task.from, kept, held, now);
    }
    table_.free(task);
  };
  core_.loads.wait_one(task.key.ref(), then);
}

/// Refuses a state that predates the latest tombstone cleanup round, because it could bring deleted
/// data back. Returns true if the state was refused. The sender then reloads the key and retries.
bool Replica::refuse_unclean(NodeId from, const Replicate& message) {
  if (message.rounds.clean >= core_.round_marks.required_round(message.key)) {
    return false;
  }
  const Round committed = core_.replicas.at(message.key.partition).mark.round;
  acknowledge(from, {.id = message.id, .status = AckStatus::kUnclean, .round = committed});
  return true;
}

/// Never store less durably than this node is configured to, because recovery after a restart
/// relies on that setting.
Durability Replica::durability_of(Durability asked) const {
  return std::max(asked, core_.config.durability);
}

ReplicateAck Replica::ack_of(const Replicate& message, const Dot& highest) const {
  // Never report more durability than the storage engine can provide.
  const Durability durability =
      core_.config.engine_can_sync ? durability_of(message.durability) : core_.config.durability;
  return {.id = message.id, .durability = durability, .highest = highest};
}

AckStatus Replica::read(const KeyRef& key, std::string_view record, Incoming* incoming, Now now) {
  State& state = incoming->state;
  if (!core_.store.decode_received(key, record, &state)) {
    return AckStatus::kRefused;
  }
  const Stamp highest = state.highest_stamp();
  if (highest <= core_.topology.dead().up_to(key)) {
    incoming->is_flushed = true;
    return AckStatus::kRefused;
  }
  incoming->is_changed = core_.topology.drop_flushed(key, state) || state.round != 0;
  state.round = 0;
  core_.clock.observe(now.cluster_ms, incoming->is_changed ? state.highest_stamp() : highest);
  if (key.hint_for == 0 && core_.round_marks.is_reaped(key, state)) {
    // Ignore this tombstone or expired key, which all replicas have already agreed to remove.
    state.clear();
  }
  return AckStatus::kStored;
}

/// Decodes a received state, or sends a refusal and returns false. If the write is older than the
/// last flush, the refusal includes the flush's timestamp, so that the coordinator can repeat a SET
/// with a higher one.
bool Replica::decode_or_refuse(NodeId from, const Replicate& message, Incoming* incoming, Now now) {
  KINDRED_ASSERT(message.rounds.clean >= core_.round_marks.required_round(message.key),
                 "A state that could bring deleted data back is never merged.");
  ReplicateAck ack{.id = message.id, .status = read(message.key, message.record, incoming, now)};
  if (ack.status == AckStatus::kStored) {
    return true;
  }
  ack.highest = incoming->is_flushed
                    ? Dot{core_.topology.cluster().flush_stamp, std::numeric_limits<ActorId>::max()}
                    : Dot{};
  acknowledge(from, ack);
  return false;
}

void Replica::apply(NodeId from, const Replicate& message, const core::LocalKeyState& held,
                    Now now) {
  KINDRED_ASSERT(message.epoch == core_.topology.epoch(message.key.partition),
                 "A replica accepts a write only if it has the sender's list of replicas.");
  Incoming incoming;
  if (!decode_or_refuse(from, message, &incoming, now)) {
    return;
  }
  Task& task = make_task(Task::Kind::kStoring, from);
  // If the key is busy, the delta's predecessors may be among its deferred updates.
  if (message.delta.is_set() && !core_.updates.is_busy(message.key) &&
      is_early_delta(message.delta, incoming.state, held.state)) {
    task.keep(message);
    return hold_early_delta(task, now);
  }
  task.key.assign(message.key);
  task.ack = ack_of(message, {});
  task.written = incoming.state.highest_stamp();
  task.is_repair = message.is_repair;
  task.direct = message.direct;
  describe_key(task, held);
  const auto updated = core_.updates.merge(
      message.key, held,
      {incoming.state, incoming.is_changed ? std::string_view() : message.record,
       message.delta.locators, message.delta.through},
      {.durability = durability_of(message.durability),
       .token = task.id,
       // An acknowledgement guarantees durability, even if the state has nothing new.
       .skips_unchanged = message.id == 0,
       .may_store =
           [this, &task](const core::LocalKeyState& current) {
             return may_store_deferred(task, current);
           },
       .then = [this, &task](const core::Updated& result,
                             Now later) { on_merged(task, result, later); }},
      now);
  if (updated) {
    return on_merged(task, *updated, now);
  }
  task.keep(message);
  task.is_early = false;
}

bool Replica::may_store_deferred(Task& task, const core::LocalKeyState& held) const {
  const Replicate& message = task.replicate;
  if (State delta;
      message.delta.is_set() && core_.ports.decode(message.key, message.record, &delta)) {
    task.is_early = is_early_delta(message.delta, delta, held.state);
  }
  describe_key(task, held);
  return !task.is_early;
}

/// Fills in the part of an acknowledgement that describes the key just before the write.
void Replica::describe_key(Task& task, const core::LocalKeyState& held) const {
  task.ack = {task.ack.id, stored_status(task.key.partition()), task.ack.durability,
              std::max(held.highest_dot(), core_.logs->highest_logged(task.key.ref()))};
}

void Replica::on_merged(Task& task, const core::Updated& updated, Now now) {
  if (updated.is_outdated && task.is_early) {
    return hold_early_delta(task, now);
  }
  if (updated.is_outdated) {
    // The sender retries, and then learns what has changed.
    return end_store(task, StoreStatus::kDone, {.id = task.ack.id, .status = AckStatus::kBehind});
  }
  if (!task.direct.is_zero() && updated.status != StoreStatus::kFailed) {
    core_.logs->note_direct_write(task.key.ref(), task.direct, now);
    task.ack.term = core_.logs->term_of(task.key.partition());
  }
  if (updated.before != updated.after) {
    core_.notifications.note_arrival(task.key.ref(), task.is_repair ? 0 : task.written, now);
    if (task.is_repair && core::TableId::kind_of(task.ack.id) == core::IdKind::kExchangedKey) {
      core_.repaired_from.emplace(task.key.partition(), task.from);
    }
  }
  end_store(task, updated.status, task.ack);
}

/// Keeps a delta until this replica has fetched the earlier writes of its key from the sender. The
/// write is refused if too many are waiting or the fetch fails.
void Replica::hold_early_delta(Task& task, Now now) {
  const DeltaSource source(task.key.ref().key, task.from);
  if (early_bytes_ >= kEarlyBytesMax ||
      (early_deltas_.size() >= kEarlyKeysMax && !early_deltas_.contains(source))) {
    refuse(task.from, task.replicate, AckStatus::kOverloaded);
    return table_.free(task);
  }
  early_bytes_ += task.bytes();
  std::vector<Task*>& deltas = early_deltas_[source];
  deltas.push_back(&task);
  if (deltas.size() == 1) {
    const auto then = [this, source, first = task.replicate.delta.through](const CaughtUp& result,
                                                                           Now later) {
      // This delta preceded the fetch. If the sender no longer has it, another fetch cannot help.
      release_early_deltas(source, result.ok && result.head.context.covers(first), later);
    };
    key_sync_.pull(task.key.ref(), task.from, now, then);
  }
}

void Replica::release_early_deltas(const DeltaSource& source, bool is_fetched, Now now) {
  std::vector<Task*> deltas = std::move(early_deltas_.extract(source).mapped());
  std::ranges::stable_sort(deltas, {}, [](Task* task) { return task->replicate.delta.through; });
  for (Task* task : deltas) {
    early_bytes_ -= task->bytes();
    is_fetched ? on_replicate(task->from, task->replicate, now)
               : refuse(task->from, task->replicate, AckStatus::kOverloaded);
    table_.free(*task);
  }
}

/// Merges a received hint with the existing hint for the same target. `held` must still include
/// flushed versions, because the hint accounting includes them.
void Replica::apply_hint(NodeId from, const Replicate& message, const State& held, Now now) {
  Incoming incoming;
  if (!decode_or_refuse(from, message, &incoming, now)) {
    return;
  }
  State& merged = incoming.state;
  State current = held;
  core_.topology.drop_flushed(message.key, current);
  ReplicateAck ack = ack_of(message, current.highest_dot());
  Round clean = message.rounds.clean;
  if (!current.never_written()) {
    clean = std::min(clean, current.round);
    merged = merge(current, merged);
  }
  merged.round = clean;
  Task& task = make_task(Task::Kind::kStoring, from);
  task.key.assign(message.key);
  const StoreStatus status =
      core_.hint_store.commit(message.key, core::hint_mark(message.key, held), merged,
                              /*record=*/{}, durability_of(message.durability), task.id);
  end_store(task, status, ack);
}

/// Sends the acknowledgement now, or saves it until a pending store completes.
void Replica::end_store(Task& task, StoreStatus status, ReplicateAck ack) {
  if (status == StoreStatus::kPending) {
    task.ack = ack;
    return;
  }
  const NodeId from = task.from;
  if (status == StoreStatus::kFailed) {
    ack.status = AckStatus::kFailed;
  }
  table_.free(task);
  acknowledge(from, ack);
}

void Replica::on_new_partitions() {
  for (const uint64_t id : table_.ids()) {
    Task& task = *table_.find(id);
    task.key.set_partition(core_.topology.with_partition(task.key.ref()).partition);
    task.replicate.key.partition = task.key.partition();
    task.fetch.key.partition = task.key.partition();
  }
}

void Replica::on_stored(uint64_t id, bool ok) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  KINDRED_ASSERT(task->kind == Task::Kind::kStoring,
                 "A deferred acknowledgement is sent only after the write has been stored.");
  if (!ok) {
    core_.store.note_failed_store(task->key.ref());
    task->ack.status = AckStatus::kFailed;
  }
  end_store(*task, StoreStatus::kDone, task->ack);
}

void Replica::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  KINDRED_ASSERT(task->kind == Task::Kind::kRange,
                 "A page belongs to the range read that requested it.");
  // A failed write changes the actor (writer id), and may have removed keys from this page.
  ok = ok && task->actor == core_.replicas.at(task->range.partition).actor;
  FetchRangeReply reply;
  reply.id = task->range.id;
  reply.partition = task->range.partition;
  reply.done = done;
  reply.rounds = task->rounds;
  reply.log = task->log;
  reply.digests_only = task->range.digests_only;
  const bool is_bootstrapped =
      core_.replicas.at(task->range.partition).state == core::ReplicaState::kBootstrapped;
  reply.status = !ok               ? FetchStatus::kFailed
                 : is_bootstrapped ? FetchStatus::kOk
                                   : FetchStatus::kBootstrapping;
  if (!reply.digests_only &&
      core_.round_marks.rounds(task->range.partition).committed != task->rounds.committed) {
    // Tombstones were removed during the read, so the page may mix data from before and after that
    // cleanup round. A SCAN asks again after kBehind.
    reply.status = core::TableId::kind_of(reply.id) == core::IdKind::kScan ? FetchStatus::kBehind
                                                                           : FetchStatus::kFailed;
    reply.done = false;
    entries = {};
  }
  if (const auto agreed = agreement(task->from, task->range.partition, task->range.epoch);
      agreed != Agreement::kSame) {
    reply.status = fetch_status(agreed);
    reply.done = false;
    entries = {};
  }
  std::vector<RangeEntry> stripped;
  std::vector<std::string> records;
  if (ok && !task->range.values_wanted) {
    records.reserve(entries.size());
    for (const RangeEntry& entry : entries) {
      State state;
      if (!core_.ports.decode(entry.key, entry.record, &state)) {
        continue;  // Shard::range_read() quarantines corrupt records.
      }
      if (reply.digests_only) {
        core_.topology.drop_flushed(entry.key, state);
        stripped.push_back({entry.key, {}, core::key_stats(entry, state).digest});
        continue;
      }
      core::strip_for_scan(entry, &state);
      records.emplace_back(core_.ports.encode(entry.key, state));
      stripped.push_back(RangeEntry{entry.key, records.back()});
    }
  } else {
    for (const RangeEntry& entry : entries) {
      stripped.push_back({entry.key, entry.full_digest != 0 ? kRecordOmitted : entry.record});
    }
  }
  reply.entries = stripped;
  if (const core::IdKind kind = core::TableId::kind_of(reply.id);
      kind == core::IdKind::kBootstrap || kind == core::IdKind::kExchangedKey) {
    for (const RangeEntry& entry : reply.entries) {
      core_.budget.spend_for_peer(reply.digests_only ? entropy::BackgroundWork::kExchanges
                                                     : entropy::BackgroundWork::kTransfers,
                                  entropy::BackgroundBudget::kBytesPerKey + entry.record.size());
    }
  }
  core_.ports.send(task->from, reply);
  table_.free(*task);
}

void Replica::on_fetch(NodeId from, const Fetch& message, Now now) {
  if (!core_.topology.has_cluster()) {
    return fail_fetch(from, message.id, FetchStatus::kNotOwner);
  }
  if (message.from_hints) {
    return fetch_from_hints(from, message);
  }
  if (message.only_syncs) {
    const auto reply = [this, from, id = message.id](bool ok, Now) {
      const FetchStatus status = ok ? FetchStatus::kOk : FetchStatus::kFailed;
      core_.ports.send(from, FetchReply{.id = id, .status = status, .is_for_sync = true});
    };
    return agreement(from, message.key.partition, message.epoch) == Agreement::kSame
               ? core::after_earlier_stores(core_, message.key.partition, now, reply)
               : reply(false, now);
  }
  // Only client reads wait for unapplied log entries. The other requesters need not: repairs copy
  // only the stored state, and a leader already has the entries. A local read normally does not,
  // because committing an entry takes other sites.
  if (core::TableId::kind_of(message.id) == core::IdKind::kCoordinated) {
    if (const auto entries = core_.logs->pending(message.key)
                                 .ignoring_prepared_if(message.is_leaderless || message.is_local);
        entries && (!message.is_local || core::may_predate_second_site(core_, entries, now))) {
      auto resume = [this, from, fetch = message, key = KeyHolder(message.key)](bool is_decided,
                                                                                Now) mutable {
        fetch.key = key.ref();
        fetch.is_undecided = !is_decided;
        read_replica(from, fetch);
      };
      return core_.logs->wait(entries, std::move(resume));
    }
  }
  read_replica(from, message);
}

void Replica::read_replica(NodeId from, const Fetch& message) {
  if (const auto agreed = agreement(from, message.key.partition, message.epoch);
      agreed != Agreement::kSame) {
    return fail_fetch(from, message.id, fetch_status(agreed));
  }
  if (message.is_undecided && core_.storage.is_deleting_only) {
    return fail_fetch(from, message.id, FetchStatus::kFailed);  // The local copy may be stale.
  }
  core::LocalKeyState held;
  const LoadStatus status = core_.store.load(message.key, &held);
  if (status == LoadStatus::kLoaded) {
    return answer_fetch(from, message, held);
  }
  if (status != LoadStatus::kPending) {
    return fail_fetch(from, message.id, FetchStatus::kFailed);
  }
  if (Task* task = begin_fetch(from, message)) {
    core_.loads.wait_one(
        message.key, [this, task](bool ok, const KeyRef&, core::LocalKeyState& loaded, Now now) {
          answer_loaded(*task, ok, loaded, now);
          table_.free(*task);
        });
  }
}

void Replica::answer_loaded(const Task& task, bool ok, const core::LocalKeyState& held, Now now) {
  const Fetch& message = task.fetch;
  const auto agreed = agreement(task.from, message.key.partition, message.epoch);
  if (agreed != Agreement::kSame || !ok) {
    return fail_fetch(task.from, message.id,
                      agreed != Agreement::kSame ? fetch_status(agreed) : FetchStatus::kFailed);
  }
  // A store that failed during the load may have undone a committed entry. Wait for it again.
  if (core::TableId::kind_of(message.id) == core::IdKind::kCoordinated && !message.is_local &&
      !message.is_undecided && core_.storage.accepts_writes() &&
      core_.logs->pending(message.key).through != 0 &&
      core_.logs->merge_stranded(message.key, nullptr)) {
    return on_fetch(task.from, message, now);
  }
  answer_fetch(task.from, message, held);
}

FetchReply Replica::begin_reply(const Fetch& message) const {
  FetchReply reply;
  reply.id = message.id;
  reply.rounds = core_.round_marks.rounds(message.key.partition);
  reply.is_undecided = message.is_undecided;
  const bool is_bootstrapping =
      core_.replicas.at(message.key.partition).state != core::ReplicaState::kBootstrapped;
  if (is_bootstrapping) {
    reply.status = FetchStatus::kBootstrapping;
  }
  return reply;
}

void Replica::answer_fetch(NodeId from, const Fetch& message, const core::LocalKeyState& held) {
  const bool is_stranded = core_.store.is_stranded(message.key);
  if (held.large != nullptr) {
    if (is_stranded || (message.full_state && !message.unless_large)) {
      return answer_in_full(from, message, held.large);
    }
    FetchReply reply = begin_reply(message);
    reply.digest = held.large->digest();
    reply.has_record = message.full_state;
    reply.record = message.full_state ? kRecordOmitted : std::string_view();
    return core_.ports.send(from, reply);
  }
  if (is_stranded) {
    State complete = held.state;
    core_.logs->merge_stranded(message.key, &complete);
    return send_state(from, message, complete, begin_reply(message));
  }
  send_state(from, message, held.state, begin_reply(message));
}

/// Answers a fetch that needs all elements of a paged collection.
void Replica::answer_in_full(NodeId from, const Fetch& message,
                             const core::SharedCollection& large) {
  Task* task = begin_fetch(from, message);
  if (task == nullptr) {
    return;
  }
  core_.key_changes.watch(message.key.hash);
  const auto state = std::make_shared<State>();
  const auto then = [this, task, state, reply = begin_reply(message),
                     was_stranded = core_.store.is_stranded(message.key),
                     changes = core_.key_changes.count(message.key.hash)](bool ok, Now) {
    const KeyRef key = task->key.ref();
    const bool has_changed = changes != core_.key_changes.count(key.hash);
    core_.key_changes.unwatch(key.hash);
    // Log entries that were applied meanwhile are neither in the snapshot nor stranded any more.
    if (!ok || (was_stranded && (has_changed || !core_.logs->merge_stranded(key, state.get())))) {
      fail_fetch(task->from, reply.id, FetchStatus::kFailed);
      return table_.free(*task);
    }
    send_large_state(*task, std::move(*state), reply);
  };
  core_.page_work.run_later(
      message.key, large, [state, large] { *state = large->full_state(); }, then);
}

/// Like send_state(), but encodes the state in the background if necessary. Frees the task.
void Replica::send_large_state(Task& task, State state, FetchReply reply) {
  const size_t bytes = value_bytes(state) + state.siblings.size() * sizeof(Sibling);
  if (!task.fetch.full_state || bytes < kBackgroundBytesMin ||
      !core_.large.has_background_threads()) {
    send_state(task.from, task.fetch, state, reply);
    return table_.free(task);
  }
  const auto send = [this, &task, reply](const Value& record, Now) mutable {
    reply.has_record = true;
    reply.record = record.bytes();
    core_.ports.send(task.from, reply);
    table_.free(task);
  };
  core::encode_later(core_, task.key.hash(), std::move(state), send);
}

void Replica::send_state(NodeId from, const Fetch& message, const State& state, FetchReply reply) {
  reply.has_record = message.full_state;
  if (!message.full_state) {
    reply.digest = digest(state);
  } else if (!state.never_written()) {
    reply.record = core_.ports.encode(message.key, state);
  }
  core_.ports.send(from, reply);
}

void Replica::fetch_from_hints(NodeId from, const Fetch& message) {
  core::HintsOfKey hints;
  const LoadStatus status = core_.hint_store.try_read(message.key, &hints);
  if (status == LoadStatus::kLoaded) {
    return answer_from_hints(from, message, std::move(hints.state));
  }
  if (status != LoadStatus::kPending) {
    return fail_fetch(from, message.id, FetchStatus::kFailed);
  }
  if (Task* task = begin_fetch(from, message)) {
    const auto then = [this, task](LoadStatus loaded, core::HintsOfKey& found, Now) {
      loaded == LoadStatus::kLoaded ? answer_from_hints(task->from, task->fetch, found.state)
                                    : fail_fetch(task->from, task->fetch.id, FetchStatus::kFailed);
      table_.free(*task);
    };
    core_.hint_store.read(message.key, then);
  }
}

Replica::Task* Replica::begin_fetch(NodeId from, const Fetch& message) {
  if (table_.size() >= kTasksMax) {
    fail_fetch(from, message.id, FetchStatus::kOverloaded);
    return nullptr;
  }
  Task& task = make_task(Task::Kind::kFetch, from);
  task.key.assign(message.key);
  task.fetch = message;
  task.fetch.key = task.key.ref();
  return &task;
}

void Replica::answer_from_hints(NodeId from, const Fetch& message, State state) {
  core_.topology.drop_flushed(message.key, state);
  FetchReply reply{.id = message.id, .rounds = {.clean = state.round}};
  reply.has_hints = !core_.topology.is_up(from) ||
                    std::ranges::count(core_.hints.targets_in(message.key.partition), from) != 0;
  if (state.never_written()) {
    reply.status = FetchStatus::kNoHint;
    return core_.ports.send(from, reply);
  }
  send_state(from, message, state, reply);
}

void Replica::fail_fetch(NodeId from, MessageId id, FetchStatus status) {
  core_.ports.send(from, FetchReply{.id = id, .status = status});
}

void Replica::on_fetch_range(NodeId from, const FetchRange& message, Now now) {
  const auto refuse_range = [&](FetchStatus status) {
    core_.ports.send(
        from, FetchRangeReply{.id = message.id, .status = status, .partition = message.partition});
  };
  if (!core_.topology.has_cluster()) {
    return refuse_range(FetchStatus::kNotOwner);
  }
  if (message.partition >= core_.replicas.size()) {
    // The sender knows of partitions that this node does not.
    core_.ports.request_cluster_config(from);
    return refuse_range(FetchStatus::kBehind);
  }
  if (const auto agreed = agreement(from, message.partition, message.epoch);
      agreed != Agreement::kSame) {
    return refuse_range(fetch_status(agreed));
  }
  // The first page sent to a bootstrapping replica includes the current position in the partition's
  // log. That replica receives later changes through the log.
  const bool is_bootstrap = core::TableId::kind_of(message.id) == core::IdKind::kBootstrap;
  const bool starts_bootstrap = is_bootstrap && message.from_hash == 0 && message.after_key.empty();
  LogPosition log;
  const bool is_too_early =
      starts_bootstrap && !core_.logs->bootstrap_position(message.partition, &log, now);
  if (table_.size() >= kTasksMax || is_too_early) {
    return refuse_range(FetchStatus::kOverloaded);
  }
  Task& task = make_task(Task::Kind::kRange, from);
  task.range = message;
  task.log = log;
  task.actor = core_.replicas.at(message.partition).actor;
  task.rounds = core_.round_marks.rounds(message.partition);
  task.record = Value::copied(message.after_key);
  task.range.after_key = task.record.bytes();
  read_range(task);
}

void Replica::read_range(Task& task) {
  const uint16_t partition = task.range.partition;
  // A bootstrap need not wait for prepared transactions, because the new replica receives them
  // through the log.
  const auto entries = core_.logs->pending(partition).ignoring_prepared_if(
      core::TableId::kind_of(task.range.id) == core::IdKind::kBootstrap);
  // Wait for unapplied log entries, unless this replica has yet to learn the latest tombstone
  // cleanup round. It cannot apply entries until then and may need the requester to report that
  // round, so waiting could deadlock.
  if (!entries || task.range.is_local || task.range.digests_only ||
      !core_.replicas.at(partition).knows_round) {
    return core_.ports.read_range(task.range, task.id);
  }
  core_.logs->wait(entries, [this, &task](bool is_decided, Now) {
    if (!core::may_read_range(core_, task.range, is_decided)) {
      return on_range_read(task.id, /*ok=*/false, {}, /*done=*/false);
    }
    core_.ports.read_range(task.range, task.id);
  });
}

}  // namespace kindred::replica

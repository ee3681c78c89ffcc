#include "replication/replica/replica.h"

#include <algorithm>
#include <limits>
#include <vector>

#include "replication/causal/bug_bank.h"

namespace kindred {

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

Replica::Replica(ShardCore& core)
    : core_(core), table_(core.config.shard_index, IdKind::kReplica, core.config.id_seed) {}

/// A replica that is being added to a partition (kArriving) lacks older data but has not lost any
/// write that it acknowledged, so it counts towards write quorums.
AckStatus Replica::held_status(uint16_t partition) const {
  const ReplicaState state = core_.copies.at(partition).state;
  return state == ReplicaState::kBootstrapped || state == ReplicaState::kArriving
             ? AckStatus::kStored
             : AckStatus::kBootstrapping;
}

/// Two nodes agree on a partition's replicas only if they have the same version (epoch) of its
/// configuration. The check is made when a request arrives and again after it has waited.
Replica::Agreement Replica::agreement(NodeId from, uint16_t partition, Epoch theirs) const {
  const Epoch mine = core_.epoch(partition);
  if (mine != theirs && !KINDRED_BUG(step_not_checked)) {
    if (theirs > mine) {
      core_.ports.request_cluster_config(from);
    }
    return theirs < mine ? Agreement::kStale : Agreement::kBehind;
  }
  const LocalReplica& copy = core_.copies.at(partition);
  const bool is_held = copy.state != ReplicaState::kNone && copy.state != ReplicaState::kHandingOff;
  return is_held && copy.empties_to == 0 ? Agreement::kSame : Agreement::kNotHeld;
}

void Replica::acknowledge(NodeId to, const ReplicateAck& ack) {
  if (ack.id != 0) {
    core_.ports.send(to, ack);
  }
}

void Replica::on_replicate(NodeId from, const Replicate& message, Now now) {
  const bool is_hint = message.key.hint_for != 0;
  if (is_hint && message.key.hint_for == core_.self && core_.has_cluster() &&
      core_.cluster().holds(message.key.partition, core_.self)) {
    Replicate own = message;
    own.key.hint_for = 0;
    return on_replicate(from, own, now);
  }
  ReplicateAck ack;
  ack.id = message.id;
  if (!core_.has_cluster()) {
    // This node may be joining and about to receive the cluster configuration.
    ack.status = is_hint ? AckStatus::kNotOwner : AckStatus::kBehind;
    return acknowledge(from, ack);
  }
  if (is_hint && from != core_.self && core_.is_leaving() && !KINDRED_BUG(leaver_takes_hints)) {
    // A leaving node refuses new hints. It may already have reported that it holds no more data, so
    // it could be removed before delivering them.
    ack.status = AckStatus::kNotOwner;
    return acknowledge(from, ack);
  }
  if (!is_hint) {
    const auto agreed = agreement(from, message.key.partition, message.epoch);
    if (agreed != Agreement::kSame) {
      ack.status = ack_status(agreed);
      return acknowledge(from, ack);
    }
    core_.copies.expect_change(message.key);
    core_.see_round(message.key.partition, message.rounds.committed);
    // A replica accepts no writes while its outdated data is being erased. It also needs to know
    // the latest tombstone cleanup round, in order to recognise outdated writes.
    const LocalReplica& copy = core_.copies.at(message.key.partition);
    if (copy.empties_to != 0) {
      ack.status = AckStatus::kNotOwner;
      return acknowledge(from, ack);
    }
    if (!copy.knows_round) {
      // The sender should retry, because this replica will soon learn the latest cleanup round from
      // a peer.
      ack.status = AckStatus::kBehind;
      return acknowledge(from, ack);
    }
  }
  if (refuse_unclean(from, message)) {
    return;
  }
  if (!core_.takes_writes() && !KINDRED_BUG(full_disk_acks)) {
    ack.status = AckStatus::kFailed;
    return acknowledge(from, ack);
  }
  if (table_.size() >= kTasksMax) {
    ack.status = AckStatus::kOverloaded;
    return acknowledge(from, ack);
  }
  if (Collection* large = core_.large_keys.find(message.key); large != nullptr) [[unlikely]] {
    return apply_to_large(from, message, *large, now);
  }
  State held;
  const LoadStatus status =
      is_hint ? core_.load_hint(message.key, &held) : core_.load(message.key, &held);
  if (status == LoadStatus::kLoaded) {
    return is_hint ? apply_hint(from, message, held, now) : apply(from, message, held, now);
  }
  if (status == LoadStatus::kPending) {
    return apply_when_loaded(from, message);
  }
  ack.status = AckStatus::kFailed;
  acknowledge(from, ack);
}

void Replica::apply_when_loaded(NodeId from, const Replicate& message) {
  Task& task = table_.make();
  task.kind = Task::Kind::kReplicate;
  task.from = from;
  task.key.assign(message.key);
  task.record = Value::kept(message.record);
  task.replicate = message;
  task.replicate.key = task.key.ref();
  task.replicate.record = task.record.bytes();
  core_.ports.load(message.key, task.id);
}

/// Refuses a state that predates the latest tombstone cleanup round, because it could bring deleted
/// data back. Returns true if the state was refused. The sender then reloads the key and retries.
bool Replica::refuse_unclean(NodeId from, const Replicate& message) {
  if (message.rounds.clean >= core_.admitted(message.key) || KINDRED_BUG(old_round_merges)) {
    return false;
  }
  ReplicateAck ack;
  ack.id = message.id;
  ack.status = AckStatus::kUnclean;
  ack.round = core_.copies.at(message.key.partition).mark.round;
  acknowledge(from, ack);
  return true;
}

/// Never store less durably than this node is configured to, because recovery after a restart
/// relies on that setting.
Durability Replica::durability_of(Durability asked) const {
  return std::max(asked, core_.config.durability);
}

/// Never report more durability than the storage engine can provide.
Durability Replica::promised(Durability asked) const {
  return core_.config.engine_can_sync ? durability_of(asked) : core_.config.durability;
}

ReplicateAck Replica::ack_of(const Replicate& message, const State& held) const {
  ReplicateAck ack;
  ack.id = message.id;
  ack.durability = promised(message.durability);
  ack.highest = held.highest_dot();
  return ack;
}

Dot Replica::flush_dot() const {
  return Dot{core_.cluster().flush_stamp, std::numeric_limits<ActorId>::max()};
}

AckStatus Replica::read(const KeyRef& key, std::string_view record, Incoming* incoming, Now now) {
  State& state = incoming->state;
  if (!core_.ports.decode(key, record, &state)) {
    ++core_.metrics.damaged_records_received;
    return AckStatus::kRefused;
  }
  const Stamp highest = state.highest_stamp();
  if (highest <= core_.dead().up_to(key)) {
    incoming->is_flushed = true;
    return AckStatus::kRefused;
  }
  incoming->is_changed = core_.filter(key, state) || state.round != 0;
  state.round = 0;
  core_.clock.observe(now.cluster_ms, incoming->is_changed ? state.highest_stamp() : highest);
  if (key.hint_for == 0 && core_.is_reaped(key, state)) {
    // Ignore this tombstone or expired key, which all replicas have already agreed to remove.
    state.clear();
  }
  return AckStatus::kStored;
}

/// Decodes a received state, or sends a refusal and returns false. If the write is older than the
/// last flush, the refusal includes the flush's timestamp, so that the coordinator can repeat a SET
/// with a higher one.
bool Replica::take_in(NodeId from, const Replicate& message, Incoming* incoming, Now now) {
  ReplicateAck ack;
  ack.id = message.id;
  ack.status = read(message.key, message.record, incoming, now);
  if (ack.status == AckStatus::kStored) {
    return true;
  }
  ack.highest = incoming->is_flushed ? flush_dot() : Dot{};
  acknowledge(from, ack);
  return false;
}

StoreStatus Replica::merge_in(const KeyRef& key, const State& held, const Incoming& incoming,
                              std::string_view record, Durability durability, StoreToken token,
                              Now now) {
  const KeyStats before = key_stats(held);
  durability = durability_of(durability);
  if (includes(held, incoming.state)) {
    // Nothing is new, but store the state again to guarantee the requested durability.
    return core_.commit_state(key, before, held, durability, token, now);
  }
  if (includes(incoming.state, held)) {
    // The received state is the merge result, so its record can be stored without encoding it
    // again.
    return incoming.is_changed
               ? core_.commit_state(key, before, incoming.state, durability, token, now)
               : core_.commit(key, before, key_stats(incoming.state), record, durability, token,
                              now);
  }
  return core_.commit_state(key, before, merge(held, incoming.state), durability, token, now);
}

StoreStatus Replica::merge_in(const KeyRef& key, LocalKeyState& held, const Incoming& incoming,
                              std::string_view record, Durability durability, StoreToken token,
                              Now now) {
  if (held.large != nullptr && held.large->is_replaced_by(incoming.state)) {
    return core_.commit_state(key, held.mark(), merge(held.state, incoming.state),
                              durability_of(durability), token, now);
  }
  if (held.large != nullptr && held.large->takes(incoming.state)) {
    Collection merged = *held.large;
    merge_into(&merged, incoming.state);
    return core_.commit_collection(key, *held.large, std::move(merged), durability_of(durability),
                                   token, now);
  }
  held.take_full_state();
  return merge_in(key, held.state, incoming, record, durability, token, now);
}

void Replica::apply(NodeId from, const Replicate& message, const State& held, Now now) {
  Incoming incoming;
  if (!take_in(from, message, &incoming, now)) {
    return;
  }
  ReplicateAck ack = ack_of(message, held);
  ack.status = held_status(message.key.partition);
  core_.logs->annotate(message.key, incoming.state.highest_stamp(), &ack);
  if (KINDRED_BUG(ack_before_store)) {
    acknowledge(from, ack);
    ack.id = 0;
  }
  if (message.id == 0 && includes(held, incoming.state)) {
    return;  // The state has nothing new, and the sender wants no acknowledgement.
  }
  if (core_.notifications.wants_late && !includes(held, incoming.state)) [[unlikely]] {
    core_.notifications.note_arrival(message.key,
                                     message.is_repair ? 0 : incoming.state.highest_stamp(), now);
  }
  Task& task = table_.make();
  task.kind = Task::Kind::kStoring;
  task.from = from;
  const StoreStatus status =
      merge_in(message.key, held, incoming, message.record, message.durability, task.id, now);
  if (status == StoreStatus::kPending) {
    task.key.assign(message.key);
  }
  end_store(task, status, ack);
}

void Replica::apply_to_large(NodeId from, const Replicate& message, Collection& large, Now now) {
  Incoming incoming;
  if (!take_in(from, message, &incoming, now)) {
    return;
  }
  LocalKeyState held{large.head(), &large};
  ReplicateAck ack = ack_of(message, held.state);
  ack.status = held_status(message.key.partition);
  ack.highest = held.highest_dot();
  core_.logs->annotate(message.key, incoming.state.highest_stamp(), &ack);
  if (!includes(held.state, incoming.state)) {
    core_.notifications.note_arrival(message.key,
                                     message.is_repair ? 0 : incoming.state.highest_stamp(), now);
  }
  Task& task = table_.make();
  task.kind = Task::Kind::kStoring;
  task.from = from;
  task.key.assign(message.key);
  end_store(task,
            merge_in(message.key, held, incoming, message.record, message.durability, task.id, now),
            ack);
}

/// Merges a received hint with the existing hint for the same target. `held` must still include
/// flushed versions, because the hint accounting includes them.
void Replica::apply_hint(NodeId from, const Replicate& message, const State& held, Now now) {
  Incoming incoming;
  if (!take_in(from, message, &incoming, now)) {
    return;
  }
  State& merged = incoming.state;
  State current = held;
  core_.filter(message.key, current);
  ReplicateAck ack = ack_of(message, current);
  if (KINDRED_BUG(hint_acked_before_store)) {
    acknowledge(from, ack);
    ack.id = 0;
  }
  Round clean = message.rounds.clean;
  if (!current.never_written()) {
    clean = std::min(clean, current.round);
    merged = merge(current, merged);
  }
  merged.round = clean;
  Task& task = table_.make();
  task.kind = Task::Kind::kStoring;
  task.from = from;
  task.key.assign(message.key);
  if (KINDRED_BUG(hint_in_the_partition)) {
    KeyRef copy = message.key;
    copy.hint_for = 0;
    merged.round = 0;
    const StoreStatus wrong = core_.ports.store(copy, core_.ports.encode(copy, merged),
                                                durability_of(message.durability), task.id);
    return end_store(task, wrong, ack);
  }
  const StoreStatus status =
      core_.commit_hint(message.key, hint_mark(message.key, held), merged,
                        /*record=*/{}, durability_of(message.durability), task.id);
  end_store(task, status, ack);
}

/// Sends the acknowledgement now, or saves it until a pending store completes.
void Replica::end_store(Task& task, StoreStatus status, const ReplicateAck& ack) {
  if (status == StoreStatus::kPending) {
    task.ack = ack;
    return;
  }
  const NodeId from = task.from;
  ReplicateAck told = ack;
  if (status == StoreStatus::kFailed && !KINDRED_BUG(full_disk_acks)) {
    told.status = AckStatus::kFailed;
  }
  table_.free(task);
  acknowledge(from, told);
}

/// Retires the writer id (actor) of the key's replica or hint, because a write may have been lost.
void Replica::end_actor(const KeyRef& key) {
  if (key.hint_for != 0) {
    core_.hints.end_actor(key);
  } else {
    core_.end_actor(key.partition);
  }
}

void Replica::on_new_partitions() {
  for (const uint64_t id : table_.ids()) {
    if (Task* task = table_.find(id); task != nullptr) {
      task->key.place(core_.placed(task->key.ref()).partition);
      task->replicate.key.partition = task->key.partition();
      task->fetch.key.partition = task->key.partition();
    }
  }
}

void Replica::on_stored(uint64_t id, bool ok) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  if (!ok) {
    ++core_.metrics.storage_failures;
    end_actor(task->key.ref());
    task->ack.status = AckStatus::kFailed;
  }
  const NodeId from = task->from;
  const ReplicateAck ack = task->ack;
  table_.free(*task);
  acknowledge(from, ack);
}

void Replica::on_loaded(uint64_t id, LoadStatus status, const State& state, Now now) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  status = core_.settle_load(task->key.ref(), status);
  const bool is_hint = task->key.ref().hint_for != 0;
  State held = state;
  if (!is_hint) {
    core_.filter(task->key.ref(), held);
  }
  const bool is_fetch = task->kind == Task::Kind::kFetch;
  const auto agreed = is_hint ? Agreement::kSame
                              : agreement(task->from, task->key.partition(),
                                          is_fetch ? task->fetch.epoch : task->replicate.epoch);
  if (is_fetch) {
    if (agreed != Agreement::kSame) {
      fail_fetch(task->from, task->fetch.id, fetch_status(agreed));
    } else if (status == LoadStatus::kLoaded) {
      answer_fetch(task->from, task->fetch, held);
    } else {
      fail_fetch(task->from, task->fetch.id, FetchStatus::kFailed);
    }
  } else if (status == LoadStatus::kLoaded && agreed == Agreement::kSame) {
    if (refuse_unclean(task->from, task->replicate)) {
      // A tombstone cleanup round during the load made the write outdated. The refusal has been
      // sent.
    } else if (is_hint) {
      apply_hint(task->from, task->replicate, held, now);
    } else {
      apply(task->from, task->replicate, held, now);
    }
  } else {
    ReplicateAck ack;
    ack.id = task->replicate.id;
    ack.status = agreed == Agreement::kSame ? AckStatus::kFailed : ack_status(agreed);
    acknowledge(task->from, ack);
  }
  table_.free(*task);
}

void Replica::on_large_loaded(uint64_t id, Now now) {
  if (Task* task = table_.find(id); task != nullptr) {
    task->kind == Task::Kind::kFetch ? read_replica(task->from, task->fetch)
                                     : on_replicate(task->from, task->replicate, now);
    table_.free(*task);
  }
}

void Replica::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done) {
  Task* task = table_.find(id);
  if (task == nullptr) {
    return;
  }
  FetchRangeReply reply;
  reply.id = task->range.id;
  reply.partition = task->range.partition;
  reply.done = done;
  reply.rounds = task->rounds;
  reply.log = task->log;
  const bool whole = core_.copies.at(task->range.partition).state == ReplicaState::kBootstrapped;
  reply.status = !ok     ? FetchStatus::kFailed
                 : whole ? FetchStatus::kOk
                         : FetchStatus::kBootstrapping;
  if (core_.rounds(task->range.partition).committed != task->rounds.committed &&
      !KINDRED_BUG(page_read_behind_a_commit)) {
    // Tombstones were removed during the read, so the page may mix data from before and after that
    // cleanup round.
    reply.status = FetchStatus::kFailed;
    reply.done = false;
    entries = {};
  }
  if (const auto agreed = agreement(task->from, task->range.partition, task->range.epoch);
      agreed != Agreement::kSame) {
    reply.status = fetch_status(agreed);
    reply.done = false;
    entries = {};
  }
  reply.entries = entries;
  std::vector<RangeEntry> stripped;
  std::vector<std::string> records;
  if (ok && !task->range.values_wanted) {
    records.reserve(entries.size());
    for (const RangeEntry& entry : entries) {
      State state;
      if (!core_.ports.decode(entry.key, entry.record, &state)) {
        continue;  // Shard::range_read() quarantines corrupt records.
      }
      strip_for_scan(entry, &state);
      records.emplace_back(core_.ports.encode(entry.key, state));
      stripped.push_back(RangeEntry{entry.key, records.back()});
    }
    reply.entries = stripped;
  } else if (task->range.takes_outlines) {
    for (const RangeEntry& entry : entries) {
      stripped.push_back({entry.key, entry.outlined != 0 ? kRecordOmitted : entry.record});
    }
    reply.entries = stripped;
  }
  if (TableId::kind_of(reply.id) == IdKind::kBootstrap) {
    for (const RangeEntry& entry : reply.entries) {
      core_.budget.spend_for_peer(BackgroundWork::kTransfers,
                                  BackgroundBudget::kBytesPerKey + entry.record.size());
    }
  }
  const NodeId from = task->from;
  core_.ports.send(from, reply);
  table_.free(*task);
}

}  // namespace kindred

#include "replication/shard/shard.h"

#include <algorithm>
#include <utility>
#include <variant>
#include <vector>

#include "replication/atomic/participant.h"
#include "replication/causal/bug_bank.h"
#include "replication/core/actor_succession.h"

namespace kindred {

namespace {

/// Returns true if this node remains a replica while the partition's number of replicas decreases.
/// It must then merge from its peers, because the smaller quorums may not overlap earlier write
/// quorums.
bool has_to_catch_up(const ClusterConfig& cluster, uint16_t partition, NodeId self) {
  const Move* move = cluster.find_move(partition);
  if (move == nullptr || move->phase != MovePhase::kReadOld) {
    return false;
  }
  const auto& list = move->new_replicas;
  const bool gets_shorter = list.size() < cluster.ring.owners(partition).size();
  const bool falls = cluster.max_replicas_of(partition) > cluster.replicas_of(partition);
  return (gets_shorter || falls) && cluster.ring.owns(partition, self) &&
         std::find(list.begin(), list.end(), self) != list.end();
}

}  // namespace

Shard::Shard(const ShardConfig& config, NodeId self, ShardPorts& ports, LargeRecordPorts* large)
    : core_(config, self, ports, large),
      loads_(core_),
      replica_(core_),
      catch_ups_(core_, replica_, loads_),
      difference_responder_(core_, replica_, loads_, catch_ups_),
      leadership_(core_, loads_, replica_, catch_ups_,
                  [this](uint16_t partition, NodeId peer, Now now, std::function<void(bool)> done) {
                    anti_entropy_.exchange(partition, peer, now, std::move(done));
                  }),
      coordinator_(core_, replica_, loads_, catch_ups_, leadership_),
      fill_(core_, catch_ups_),
      departure_(core_, catch_ups_, coordinator_),
      handoff_(core_, replica_),
      scanner_(core_),
      sweep_(core_),
      tree_keeper_(core_, sweep_),
      tree_responder_(core_),
      anti_entropy_(core_, catch_ups_),
      reaper_(core_),
      waits_(core_, loads_),
      expiry_(core_) {}

void Shard::set_cluster(std::shared_ptr<const ClusterConfig> cluster,
                        ReplicaState initial_replica_state, Now now) {
  const bool is_first = !core_.has_cluster();
  const bool flushed = !is_first && cluster->flush_stamp > core_.cluster().flush_stamp;
  const uint32_t known_before = core_.copies.size();
  core_.copies.resize(cluster->ring.partition_count());
  std::vector<Epoch> epochs_before(core_.copies.size());
  for (uint32_t p = 0; p < known_before; ++p) {
    epochs_before[p] = core_.epoch(static_cast<uint16_t>(p));
  }
  const DeadRecords dead_before = core_.dead();
  core_.set_cluster(std::move(cluster));
  const bool has_split = !is_first && core_.copies.size() > known_before;
  if (has_split) {
    split_replicas(known_before);
  }
  bool any_changed = false;
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (core_.is_mine(partition)) {
      any_changed =
          update_replica_state(partition, is_first, epochs_before[p], initial_replica_state) ||
          any_changed;
      if (flushed) {
        core_.copies.at(partition).tree.reset();
        // Rebuild the tree from the records that are newer than the flush.
        core_.copies.at(partition).tree.doubt();
      }
    }
  }
  fill_.on_new_cluster();
  departure_.on_new_cluster();
  tree_keeper_.on_new_cluster();
  if (flushed) {
    core_.may_need_tree_rebuild = true;
    core_.clock.observe(stamp_unix_ms(core_.cluster().flush_stamp), core_.cluster().flush_stamp);
    const DatabaseSet databases = core_.dead().changed_since(dead_before);
    sweep_.start(databases);
    expiry_.on_flush(databases, now);
    flush_large_keys(now);
  }
  if (any_changed && !is_first) {
    core_.ports.replicas_changed();
  }
  if (has_split) {
    loads_.on_new_partitions();
    coordinator_.on_new_partitions();
    replica_.on_new_partitions();
  }
  leadership_.on_new_cluster(now);
  coordinator_.on_new_cluster(now);
  scanner_.on_new_cluster(now);
  waits_.on_new_cluster();
  reaper_.look_again(now);
}

/// Creates the replicas of newly split partitions, and schedules recounting the keys of both the
/// old and the new partitions.
void Shard::split_replicas(uint32_t known_before) {
  const KeyPartitions& partitions = core_.partitions();
  const uint32_t count = partitions.slot_partitions();
  for (uint32_t to = known_before; to < core_.copies.size(); ++to) {
    const uint16_t from = partitions.in_layer(to, partitions.around(to / count));
    if (!core_.is_mine(from)) {
      continue;
    }
    core_.split_replica(static_cast<uint16_t>(to), from);
    for (const uint16_t partition : {from, static_cast<uint16_t>(to)}) {
      LocalReplica& copy = core_.copies.at(partition);
      sweep_.recount_keys(partition);
      copy.tree.shape(partitions.slots_of(partition));
      if (copy.state != ReplicaState::kNone) {
        copy.tree.doubt();  // Without a local replica, the empty tree is already correct.
      }
    }
  }
  core_.may_need_tree_rebuild = true;
}

/// Updates the local replica's state to match the cluster configuration. Returns true if the state
/// changed.
bool Shard::update_replica_state(uint16_t partition, bool is_first, Epoch epoch_before,
                                 ReplicaState initial_replica_state) {
  const ClusterConfig& cluster = core_.cluster();
  LocalReplica& copy = core_.copies.at(partition);
  const ReplicaState before = copy.state;
  const bool is_new_epoch = core_.epoch(partition) != epoch_before;
  const bool was_held = before != ReplicaState::kNone && before != ReplicaState::kHandingOff;
  if (!cluster.holds(partition, core_.self)) {
    copy.state = was_held ? ReplicaState::kHandingOff : before;
  } else {
    const Move* move = cluster.find_move(partition);
    const bool arrives = move != nullptr && move->phase == MovePhase::kReadOld &&
                         !cluster.ring.owns(partition, core_.self);
    if (arrives && (!was_held || is_new_epoch)) {
      // The replica may have missed writes, even if it was fully bootstrapped in an earlier epoch.
      const bool has_lost = is_first && initial_replica_state == ReplicaState::kBootstrapping;
      copy.state = has_lost ? ReplicaState::kBootstrapping : ReplicaState::kArriving;
      copy.state = KINDRED_BUG(arriving_copy_serves) ? ReplicaState::kBootstrapped : copy.state;
    } else if (!was_held) {
      copy.state = initial_replica_state;
    } else if (!arrives && before == ReplicaState::kArriving) {
      // The move advanced before this replica finished bootstrapping.
      copy.state = ReplicaState::kBootstrapping;
    }
    if (is_new_epoch && cluster.key_migration.phase == KeyMigration::Phase::kMigrating &&
        !KINDRED_BUG(actor_kept_for_carried_keys)) {
      // A migrated key may contain versions that were written under this replica's actor (writer
      // id). Switch to a new actor, or a new write would appear to supersede such versions without
      // having seen them.
      copy.actor = successor_of(copy.actor);
    }
    const bool is_kept = was_held && !(arrives && is_new_epoch);
    if (!is_kept && !(copy.actor != 0 && KINDRED_BUG(actor_kept_on_regain))) {
      copy.actor = KINDRED_BUG(actor_reused_after_restart) ? core_.self ^ (uint64_t{partition} + 1)
                                                           : core_.ports.random();
    }
  }
  note_round_known(copy, is_first, before);
  // A Merkle tree rebuild may have been postponed while there was no replica.
  core_.may_need_tree_rebuild = core_.may_need_tree_rebuild || copy.state != before;
  const bool did_catch_up = copy.catches_up;
  copy.catches_up = copy.state == ReplicaState::kBootstrapped &&
                    (is_new_epoch ? has_to_catch_up(cluster, partition, core_.self) : did_catch_up);
  return copy.state != before || copy.catches_up != did_catch_up;
}

/// Records whether the replica knows the partition's latest tombstone cleanup round. A replica that
/// a move has just created does not, and must ask a peer.
void Shard::note_round_known(LocalReplica& copy, bool is_first, ReplicaState before) {
  core_.has_to_empty = core_.has_to_empty || copy.empties_to != 0;
  if (copy.state == ReplicaState::kNone || copy.state == before) {
    return;
  }
  if (before == ReplicaState::kNone && copy.state == ReplicaState::kArriving) {
    copy.knows_round = false;
    copy.mark.round = is_first ? copy.mark.round : 0;
    copy.mark.clean = is_first ? copy.mark.clean : 0;
  } else {
    copy.knows_round = true;
  }
}

void Shard::set_alive(NodeId peer, bool alive, Now now) {
  core_.set_up(peer, alive);
  leadership_.on_liveness_changed(peer, now);
  if (!alive && core_.has_cluster()) {
    coordinator_.on_peer_down(peer, now);
    scanner_.on_peer_down(peer, now);
    fill_.on_peer_down(peer);
    departure_.on_peer_down(peer);
    handoff_.on_peer_down(peer, now);
    anti_entropy_.on_peer_down(peer, now);
    reaper_.on_peer_down(peer, now);
    waits_.on_peer_down(peer);
  } else if (alive) {
    coordinator_.on_peer_up(now);
    handoff_.on_peer_up(peer);
    if (core_.has_cluster()) {
      reaper_.look_again(now);
    }
  }
}

void Shard::set_storage(StorageFault storage_fault) {
  const StorageFault before = std::exchange(core_.storage, storage_fault);
  if (before == StorageFault::kNone || storage_fault != StorageFault::kNone) {
    return;
  }
  // A reopened storage engine may contain writes that it reported as failed. They were never
  // acknowledged, but they are missing from the Merkle trees.
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    core_.copies.at(static_cast<uint16_t>(p)).tree.doubt();
  }
  core_.may_need_tree_rebuild = true;
}

void Shard::submit(ClientToken token, const Operation& operation, Now now,
                   ConnectionId connection) {
  Origin origin;
  origin.client = token;
  origin.connection = connection;
  submit_placed(origin, operation, now);
}

/// Submits the operation after recomputing its key's partition, because the caller may have used a
/// different cluster configuration.
void Shard::submit_placed(const Origin& origin, const Operation& operation, Now now) {
  const bool may_differ =
      core_.has_cluster() && (core_.has_layers() || operation.key.partition >= core_.copies.size());
  if (!may_differ) [[likely]] {
    return coordinator_.submit(origin, operation, now);
  }
  Operation placed = operation;
  placed.key = core_.placed(operation.key);
  coordinator_.submit(origin, placed, now);
}

void Shard::submit_scan(ClientToken token, const ScanRequest& request, Now now) {
  scanner_.submit(token, request, now);
}

void Shard::stored(StoreToken token, bool ok, Now now) {
  switch (TableId::kind_of(token)) {
    case IdKind::kLog:
    case IdKind::kLogApply:
      return leadership_.on_stored(token, ok);
    case IdKind::kCatchUp:
      return catch_ups_.on_stored(token, ok, now);
    case IdKind::kReap:
    case IdKind::kRoundVote:
      return reaper_.on_stored(token, ok, now);
    case IdKind::kCoordinated:
      return coordinator_.on_stored(token, ok, now);
    case IdKind::kReplica:
      return replica_.on_stored(token, ok);
    case IdKind::kBootstrap:
      return fill_.on_stored(token, ok, now);
    case IdKind::kExchangedKey:
      return anti_entropy_.step(now,
                                [&](Exchanges& exchanges) { exchanges.on_stored(token, ok, now); });
    case IdKind::kExchange:
    case IdKind::kScan:
    case IdKind::kSweep:
    case IdKind::kOwnershipHandoff:
    case IdKind::kOwnershipHandoffRead:
    case IdKind::kTree:
    case IdKind::kHintRead:
    case IdKind::kHandoff:
    case IdKind::kHandoffRead:
    case IdKind::kTreeAnswer:
    case IdKind::kLoad:
    case IdKind::kForward:
    case IdKind::kKeyCheck:
    case IdKind::kExpiry:
      return;  // These components never wait for a store.
  }
}

void Shard::lost(const KeyRef& stored_key, bool was_promised, const State& lost, const State* shown,
                 Now now) {
  const KeyRef key = core_.has_layers() ? core_.placed(stored_key) : stored_key;
  core_.large_keys.drop(key);
  if (key.is_internal()) {
    ++core_.metrics.storage_failures;  // stored() reports the failure to the waiting component.
    return;
  }
  if (key.hint_for != 0) {
    core_.hints.end_actor(key);
    if (shown != nullptr) {
      core_.hints.reverted(key, hint_mark(key, lost), hint_mark(key, *shown));
      core_.hint_reader.changed(key, *shown);
    }
    return;
  }
  const bool was_written = !lost.never_written() || shown == nullptr;
  if (was_promised && was_written) {
    ++core_.metrics.storage_failures;
    core_.lose_writes(key.partition);
    core_.reset_reap_progress(key.partition);
  }
  if (shown != nullptr) {
    State before = lost;
    State after = *shown;
    core_.filter(key, before);
    core_.filter(key, after);
    core_.copies.note_change(key, key_stats(before), key_stats(after), now.cluster_ms);
    core_.expiries.note_change(key, key_stats(before), key_stats(after), now.cluster_ms);
  }
}

void Shard::loaded(StoreToken token, LoadStatus status, const State& state, Now now) {
  switch (TableId::kind_of(token)) {
    case IdKind::kLoad:
      return loads_.on_loaded(token, status, state, now);
    case IdKind::kReplica:
      return replica_.on_loaded(token, status, state, now);
    case IdKind::kBootstrap:
      return fill_.on_loaded(token, status, state, now);
    case IdKind::kHandoff:
      return handoff_.on_loaded(token, status, state, now);
    case IdKind::kHintRead:
      return hints_read(token, status, state, now);
    case IdKind::kReap:
    case IdKind::kRoundVote:
      return reaper_.on_loaded(token, status, state, now);
    case IdKind::kExchangedKey:
      return anti_entropy_.step(
          now, [&](Exchanges& exchanges) { exchanges.on_loaded(token, status, state, now); });
    case IdKind::kExchange:
    case IdKind::kScan:
    case IdKind::kSweep:
    case IdKind::kOwnershipHandoff:
    case IdKind::kOwnershipHandoffRead:
    case IdKind::kTree:
    case IdKind::kHandoffRead:
    case IdKind::kTreeAnswer:
    case IdKind::kCoordinated:
    case IdKind::kLog:
    case IdKind::kLogApply:
    case IdKind::kForward:
    case IdKind::kKeyCheck:
    case IdKind::kExpiry:
    case IdKind::kCatchUp:
      return;  // These components never load keys directly.
  }
}

/// Quarantines any corrupt records in a page, which makes their replicas bootstrap again. Returns
/// false if there were any, because the page is then incomplete.
bool Shard::all_readable(std::span<const RangeEntry> entries) {
  bool all = true;
  for (const RangeEntry& entry : entries) {
    State state;
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      all = false;
      core_.quarantine(entry.key);
    }
  }
  return all;
}

void Shard::hints_read(StoreToken token, LoadStatus status, const State& state, Now now) {
  auto done = core_.hint_reader.on_loaded(token, status, state);
  if (!done.has_value()) {
    return;
  }
  if (TableId::kind_of(done->requester) == IdKind::kLoad) {
    loads_.on_hints_read(std::move(*done), now);
  } else {
    replica_.on_hints_read(done->requester, done->status, done->hints.state);
  }
}

void Shard::found_corrupt(const KeyRef& key) {
  if (key.hint_for == 0) {
    return core_.quarantine(key);
  }
  // The record was never counted as a hint, so the hint counters stay unchanged.
  ++core_.metrics.quarantined_records;
  const bool is_mark = key.hint_for == kRoundMarks;
  if (!is_mark && key.hint_for != kLogRecords) {
    return core_.ports.quarantine(key);
  }
  // The partition's replicas on this node must be bootstrapped again. If the corrupt record tracked
  // tombstone cleanup (a RoundMark), they must also learn the current cleanup round from a peer. If
  // it was a log record, they may have forgotten a vote.
  bool any_fills = false;
  for (uint32_t layer = 0; layer < core_.partitions().layers(); ++layer) {
    const uint16_t partition = core_.partitions().in_layer(key.partition, layer);
    core_.lose_writes(partition);
    LocalReplica& copy = core_.copies.at(partition);
    copy.knows_round = copy.knows_round && !is_mark;
    any_fills = any_fills || copy.state == ReplicaState::kBootstrapping;
  }
  if (is_mark) {
    reaper_.note_unknown();
  }
  // If a replica is bootstrapping, store_loss() overwrites the corrupt RoundMark with a new one,
  // which must not be quarantined.
  const bool is_replaced = is_mark && any_fills;
  if (core_.store_loss(key.partition) && !is_replaced) {
    core_.ports.quarantine(key);
  }
}

void Shard::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done,
                       Now now) {
  if (std::ranges::any_of(entries, &RangeEntry::is_omitted)) [[unlikely]] {
    return ok ? fill_in_outline(token, entries, done, now) : range_read(token, ok, {}, done, now);
  }
  if (!all_readable(entries)) {
    ok = false;
    entries = {};
  }
  switch (TableId::kind_of(token)) {
    case IdKind::kReplica:
      return replica_.on_range_read(token, ok, entries, done);
    case IdKind::kScan:
      return scanner_.on_range_read(token, ok, entries, done, now);
    case IdKind::kSweep:
      return sweep_.on_range_read(token, ok, entries, done, now);
    case IdKind::kExpiry:
      return expiry_.on_range_read(token, ok, entries, done, now);
    case IdKind::kOwnershipHandoffRead:
      return departure_.on_range_read(token, ok, entries, done, now);
    case IdKind::kHandoffRead:
      return handoff_.on_range_read(token, ok, entries, done, now);
    case IdKind::kTree:
      return tree_keeper_.on_range_read(token, ok, entries, done, now);
    case IdKind::kTreeAnswer:
      return tree_responder_.on_range_read(token, ok, entries, done);
    case IdKind::kReap:
      return reaper_.on_range_read(token, ok, entries, done, now);
    case IdKind::kExchange:
      return anti_entropy_.step(now, [&](Exchanges& exchanges) {
        exchanges.on_range_read(token, ok, entries, done, now);
      });
    case IdKind::kExchangedKey:
    case IdKind::kCoordinated:
    case IdKind::kBootstrap:
    case IdKind::kOwnershipHandoff:
    case IdKind::kHintRead:
    case IdKind::kHandoff:
    case IdKind::kRoundVote:
    case IdKind::kLoad:
    case IdKind::kLog:
    case IdKind::kLogApply:
    case IdKind::kForward:
    case IdKind::kKeyCheck:
    case IdKind::kCatchUp:
      return;  // These components never read local ranges.
  }
}

void Shard::tick(Now now) {
  core_.now_ms = now.cluster_ms;
  core_.budget.tick(now.mono_us);
  core_.trim_large_keys();
  catch_ups_.tick(now);
  difference_responder_.tick(now);
  leadership_.tick(now);
  coordinator_.tick(now);
  scanner_.tick(now);
  if (core_.takes_writes()) {
    fill_.tick(now);
    departure_.tick(now);
    handoff_.tick(now);
    sweep_.tick(now);
  }
  if (!sweep_.active()) {
    tree_keeper_.tick(now);
  }
  if (anti_entropy_.active()) {
    anti_entropy_.tick(now);
  }
  reaper_.tick(now);
  waits_.tick(now);
  report_ready_to_leave();
}

void Shard::report_ready_to_leave() {
  const bool may = core_.has_cluster() && is_ready_to_leave();
  if (std::exchange(was_ready_to_leave_, may) != may) {
    core_.ports.replicas_changed();
  }
}

bool Shard::has_late_writes() const {
  if (core_.hints.pending_count() != 0) {
    return true;
  }
  const auto moves = core_.has_cluster() ? keys_closed_for_migration(cluster()) : nullptr;
  return moves && (leadership_.may_write(moves) || coordinator_.any_modified_key(moves));
}

bool Shard::is_ready_to_leave() const {
  const bool has_hints = core_.hints.pending_count() != 0 && !KINDRED_BUG(hints_left_behind);
  return core_.is_leaving() && !has_hints && core_.copies.count(ReplicaState::kHandingOff) == 0;
}

bool Shard::needs_tick() const {
  return leadership_.needs_tick() || !coordinator_.idle() || !scanner_.idle() || fill_.active() ||
         departure_.active() || sweep_.active() || handoff_.active() || tree_keeper_.active() ||
         anti_entropy_.active() || waits_.active() || catch_ups_.active() ||
         difference_responder_.active() || core_.large_keys.needs_maintenance() ||
         (core_.has_cluster() && reaper_.active());
}

/// Returns the replica of a partition for which records were found at startup.
LocalReplica& Shard::note_found(uint16_t partition) {
  LocalReplica& copy = core_.copies.at(partition);
  if (copy.state == ReplicaState::kNone) {
    // The process stopped before the handoff finished, so resume it.
    copy.state = ReplicaState::kHandingOff;
    copy.actor = core_.ports.random();
    departure_.look_again();
  }
  return copy;
}

bool Shard::count_existing(const KeyRef& key, const State& state, Now now) {
  if (key.hint_for == kRoundMarks) {
    core_.restore_mark(key.partition, state);
    return true;
  }
  if (key.hint_for == kLogRecords) {
    return leadership_.restore(key, state);
  }
  if (key.hint_for != 0) {
    core_.hints.stored(key, HintMark{}, hint_mark(key, state));
    return true;
  }
  State current = state;
  core_.filter(key, current);
  if (current.never_written()) {
    sweep_.add(key.partition);
    return false;
  }
  LocalReplica& copy = note_found(key.partition);
  if (copy.tree.tree().keys() == 0) {
    copy.tree.deepen(core_.tree_level_max());
  }
  const KeyStats mark = key_stats(current);
  copy.count.of(database_of(key.key)).change(KeyStats{}, mark, now.cluster_ms);
  copy.tree.change({key.slot, key.hash}, 0, mark.digest);
  return true;
}

std::vector<Transfer> Shard::transfers() const {
  std::vector<Transfer> result;
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    const LocalReplica& copy = core_.copies.at(partition);
    if (copy.state == ReplicaState::kNone ||
        (copy.state == ReplicaState::kBootstrapped && !copy.catches_up)) {
      continue;
    }
    Transfer transfer;
    transfer.partition = partition;
    transfer.state = copy.catches_up ? ReplicaState::kArriving : copy.state;
    if (const auto* filling = fill_.progress(partition); filling != nullptr) {
      transfer.source = filling->source;
      transfer.keys = filling->keys;
      transfer.bytes = filling->bytes;
    } else if (const auto* leaving = departure_.progress(partition); leaving != nullptr) {
      transfer.keys = leaving->keys;
      transfer.bytes = leaving->bytes;
    }
    result.push_back(transfer);
  }
  return result;
}

}  // namespace kindred

#include "replication/core/replicas/local_replicas.h"

#include <algorithm>

namespace kindred::core {

namespace {

/// Returns true if this node remains a replica while the partition's number of replicas decreases,
/// overall or in this site. It must then merge from its peers, because the smaller quorums may not
/// overlap earlier write quorums.
bool has_to_catch_up(const Topology& topology, uint16_t partition) {
  const membership::ClusterConfig& cluster = topology.cluster();
  const NodeId self = topology.self();
  const membership::Move* move = cluster.find_move(partition);
  if (move == nullptr || move->phase != membership::MovePhase::kReadOld) {
    return false;
  }
  const auto& list = move->new_replicas;
  const auto old_list = cluster.ring.owners(partition);
  const auto is_local = [&](NodeId node) { return topology.sites().is_local(node); };
  const bool gets_shorter =
      list.size() < old_list.size() ||
      std::ranges::count_if(list, is_local) < std::ranges::count_if(old_list, is_local);
  const bool falls = cluster.max_replicas_of(partition) > cluster.replicas_of(partition);
  return (gets_shorter || falls) && cluster.ring.owns(partition, self) &&
         std::ranges::find(list, self) != list.end();
}

void add_live_data(LocalReplica& replica, uint64_t now_ms, LiveData* sum) {
  replica.count.for_each([&](DatabaseId, LiveCount& count) {
    sum->keys += count.live(now_ms);
    sum->bytes += count.live_bytes(now_ms);
  });
}

}  // namespace

void LocalReplicas::note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                                uint64_t now_ms) {
  LocalReplica& replica = at(key.partition);
  const bool is_first = replica.sweep && replica.sweep->note_written(key);
  // If a background recount reset the key count and has not reached this key, the old state was
  // never counted and must not be subtracted.
  const DatabaseId database = database_of(key.key);
  const bool is_uncounted = is_first && has_database(replica.sweep->recounted_databases, database);
  if (replica.is_counted || replica.sweep) {
    replica.count.of(database).change(key.key, is_uncounted ? KeyStats() : before, after, now_ms);
  }
  size_ranking_.note(key, after, now_ms);
  replica.newest = std::max(replica.newest, after.newest);
  if (before.digest != after.digest) {
    if (std::exchange(replica.changed_ms, now_ms) != now_ms) {
      replica.tree.remember_root();  // A batch of changes takes only one place.
    }
    replica.tree.change({key.slot, key.hash}, before.digest, after.digest);
  }
}

void LocalReplicas::invalidate_tree(uint16_t partition) {
  at(partition).tree.invalidate();
  at(partition).must_recount = true;
  may_need_tree_rebuild = true;
}

void LocalReplicas::sweep(uint16_t partition) {
  // The first count of a replica finds the obsolete records itself.
  if (LocalReplica& replica = at(partition); !replica.sweep && replica.is_counted) {
    replica.sweep.emplace();
    replica.tree.abandon_build();
    may_need_tree_rebuild = true;
  }
}

void LocalReplicas::recount(uint16_t partition, DatabaseSet databases, DatabaseSet empty) {
  LocalReplica& replica = at(partition);
  replica.count.reset(databases);
  replica.must_recount = replica.must_recount && databases != kAllDatabases;
  replica.sweep.reset();
  // A scan in progress has passed keys, or requested a page, that this sweep knows nothing about.
  replica.tree.abandon_build();
  may_need_tree_rebuild = true;
  if (replica.state != ReplicaState::kNone) {
    replica.sweep = SweepProgress{databases, empty};
  }
}

void LocalReplicas::sweep_all(DatabaseSet databases, DatabaseSet flushed, uint64_t now_ms) {
  Stamp flushed_up_to = ~Stamp{0};
  for (unsigned id = 0; id < kDatabases; ++id) {
    if (flushed[id]) {
      const Stamp stamp = topology_.cluster().database(static_cast<DatabaseId>(id)).flush_stamp;
      flushed_up_to = std::min(flushed_up_to, stamp);
    }
  }
  for (uint32_t p = 0; p < size(); ++p) {
    LocalReplica& replica = replicas_[p];
    // Also restart any recount that an earlier sweep left unfinished.
    const DatabaseSet unfinished =
        replica.sweep ? replica.sweep->recounted_databases : DatabaseSet();
    DatabaseSet empty = replica.sweep ? replica.sweep->empty_databases : DatabaseSet();
    replica.count.for_each([&](DatabaseId database, LiveCount& count) {
      empty[database] = empty[database] && count.live(now_ms) == 0;
    });
    // A write that is newer than the flush can arrive before the news of it.
    recount(static_cast<uint16_t>(p), replica.is_counted ? databases | unfinished : kAllDatabases,
            replica.newest <= flushed_up_to ? empty | flushed : empty);
  }
}

uint32_t LocalReplicas::count(ReplicaState state) const {
  return static_cast<uint32_t>(std::ranges::count(replicas_, state, &LocalReplica::state));
}

LiveData LocalReplicas::live_data(uint64_t now_ms) {
  LiveData sum;
  for (LocalReplica& replica : replicas_) {
    if (replica.is_assigned()) {
      add_live_data(replica, now_ms, &sum);
    }
  }
  return sum;
}

std::optional<LiveData> LocalReplicas::live_data_of(uint16_t partition, uint64_t now_ms) {
  LocalReplica& replica = at(partition);
  if (!serves(partition) || !replica.is_counted || replica.sweep) {
    return std::nullopt;
  }
  LiveData sum;
  add_live_data(replica, now_ms, &sum);
  return sum;
}

std::optional<ReplicaCount> LocalReplicas::count_live_keys(DatabaseId database, uint16_t partition,
                                                           uint64_t now_ms) {
  LocalReplica& replica = at(partition);
  // After a flush, the count and the tree reflect only the writes since then.
  const bool was_emptied = replica.sweep && replica.sweep->empty_databases[database];
  const bool is_recounting =
      (replica.sweep && replica.sweep->recounted_databases[database] && !was_emptied) ||
      (replica.must_recount && !replica.tree.is_exact());
  if (!serves(partition) || !replica.is_counted || is_recounting ||
      has_database(topology_.cluster().migrating_databases(), database)) {
    return std::nullopt;
  }
  ReplicaCount count{partition,
                     replica.count.has(database) ? replica.count.of(database).live(now_ms) : 0};
  if (replica.tree.is_exact() || was_emptied) {
    count.root = replica.tree.tree().root();
    std::ranges::remove_copy(replica.tree.earlier_roots(), std::back_inserter(count.earlier_roots),
                             uint64_t{0});
  }
  return count;
}

uint32_t LocalReplicas::uncounted() const {
  return static_cast<uint32_t>(std::ranges::count(replicas_, false, &LocalReplica::is_counted));
}

bool LocalReplicas::update_state(uint16_t partition, bool is_first, Epoch epoch_before,
                                 ReplicaState initial_replica_state) {
  const membership::ClusterConfig& cluster = topology_.cluster();
  LocalReplica& replica = at(partition);
  const ReplicaState before = replica.state;
  note_role_change();
  const bool is_new_epoch = topology_.epoch(partition) != epoch_before;
  const bool was_held = replica.is_assigned();
  replica.handed_off_in = is_new_epoch ? std::nullopt : replica.handed_off_in;
  if (!cluster.holds(partition, topology_.self())) {
    replica.state = was_held ? ReplicaState::kHandingOff : before;
  } else {
    const membership::Move* move = cluster.find_move(partition);
    const bool arrives = move != nullptr && move->phase == membership::MovePhase::kReadOld &&
                         !cluster.ring.owns(partition, topology_.self());
    if (arrives && (!was_held || is_new_epoch)) {
      // The replica may have missed writes, even if it was fully bootstrapped in an earlier epoch.
      const bool has_lost = is_first && initial_replica_state == ReplicaState::kBootstrapping;
      replica.state = has_lost ? ReplicaState::kBootstrapping : ReplicaState::kArriving;
    } else if (!was_held) {
      replica.state = initial_replica_state;
    } else if (!arrives && before == ReplicaState::kArriving) {
      // The partition moved here before this replica had finished copying its data.
      replica.state = ReplicaState::kBootstrapping;
    }
    if (is_new_epoch &&
        cluster.key_migration.phase == membership::KeyMigration::Phase::kMigrating) {
      // A migrated key may contain versions that were written under this replica's actor (writer
      // id). Switch to a new actor, or a new write would appear to supersede such versions without
      // having seen them.
      replica.actor = successor_of(replica.actor);
    }
    const bool is_kept = was_held && !(arrives && is_new_epoch);
    if (!is_kept) {
      replica.actor = new_actor();
    }
  }
  note_round_known(replica, is_first, before);
  // A Merkle tree rebuild may have been postponed while there was no replica.
  may_need_tree_rebuild = may_need_tree_rebuild || replica.state != before;
  const bool did_catch_up = replica.catches_up;
  replica.catches_up = replica.state == ReplicaState::kBootstrapped &&
                       (is_new_epoch ? has_to_catch_up(topology_, partition) : did_catch_up);
  return replica.state != before || replica.catches_up != did_catch_up;
}

/// Records whether the replica knows the partition's latest tombstone cleanup round. A replica that
/// a move has just created does not, and must ask a peer.
void LocalReplicas::note_round_known(LocalReplica& replica, bool is_first, ReplicaState before) {
  if (replica.state == ReplicaState::kNone || replica.state == before) {
    return;
  }
  if (before == ReplicaState::kNone && replica.state == ReplicaState::kArriving) {
    replica.knows_round = false;
    replica.mark.round = is_first ? replica.mark.round : 0;
    replica.mark.clean = is_first ? replica.mark.clean : 0;
  } else {
    replica.knows_round = true;
  }
}

void LocalReplicas::refresh_tree_level() {
  size_t held = 0;
  for (uint32_t partition = 0; partition < topology_.cluster().ring.partition_count();
       ++partition) {
    held += topology_.cluster().holds(partition, topology_.self()) ? 1 : 0;
  }
  // Leave memory for one extra tree per shard, which a rebuild needs.
  const uint8_t level =
      entropy::MerkleTree::level_max_for(held + config_.shard_count, config_.tree_bytes_max);
  may_need_tree_rebuild = may_need_tree_rebuild || level != tree_level_max_;
  tree_level_max_ = level;
}

void LocalReplicas::retire_actor(uint16_t partition) {
  key_changes_.note_all();
  note_role_change();
  for (uint32_t p = topology_.partitions().first_layer(partition); p < size();
       p += topology_.partitions().slot_partitions()) {
    replicas_[p].actor = new_actor();
    // After a failed write or a lost record, the Merkle tree may no longer match storage.
    invalidate_tree(static_cast<uint16_t>(p));
  }
}

void LocalReplicas::split(uint16_t partition, uint16_t around) {
  const LocalReplica& parent = at(around);
  LocalReplica& part = at(partition);
  part.state = parent.state;
  part.catches_up = parent.catches_up;
  part.lacks_records = parent.lacks_records;
  part.is_counted = parent.is_counted;
  part.newest = parent.newest;
  part.actor = parent.actor;
  part.mark = parent.mark;
  part.saved_mark = parent.saved_mark;
  part.knows_round = parent.knows_round;
  part.missed_round = parent.missed_round;
  part.reaped = parent.reaped;
  part.read_p99_us = parent.read_p99_us;
}

void LocalReplicas::lose_writes(uint16_t partition) {
  retire_actor(partition);
  LocalReplica& replica = at(partition);
  if (replica.is_assigned() &&
      (topology_.replica_count_of(partition) > 1 || topology_.is_moving(partition))) {
    replica.state = ReplicaState::kBootstrapping;
    replica.catches_up = false;
    ports_.replicas_changed();
  }
}

}  // namespace kindred::core

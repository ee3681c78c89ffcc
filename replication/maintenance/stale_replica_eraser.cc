#include "replication/maintenance/stale_replica_eraser.h"

#include "replication/base/assert.h"

namespace kindred::maintenance {
bool StaleReplicaEraser::is_stale(uint16_t partition) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return replica.missed_round != 0 && replica.state != core::ReplicaState::kHandingOff &&
         replica.state != core::ReplicaState::kNone;
}

void StaleReplicaEraser::tick(Now now) {
  const bool is_read_pending_or_done = scanner_.is_reading() || (is_scan_done_ && !must_restart_);
  if ((core_.replicas.has_replica_to_empty && !partition_) ||
      (partition_ && !is_read_pending_or_done && pending_deletes_.empty())) {
    read_page(now);
  } else if (partition_ && is_scan_done_ && pending_deletes_.empty()) {
    finish();
  }
}

/// Reads the next batch of the replica being emptied, or starts on the next stale replica.
void StaleReplicaEraser::read_page(Now now) {
  if (!partition_) {
    core_.replicas.has_replica_to_empty = false;
    for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
      if (!is_stale(static_cast<uint16_t>(p))) {
        continue;
      }
      core_.replicas.has_replica_to_empty =
          core_.replicas.has_replica_to_empty || partition_.has_value();
      partition_ = partition_.value_or(static_cast<uint16_t>(p));
    }
    if (!partition_) {
      return;
    }
    must_restart_ = true;
  }
  if (must_restart_) {
    scanner_.start(core_, *partition_);
    must_restart_ = false;
    is_scan_done_ = false;
  }
  scanner_.read({}, now, std::bind_front(&StaleReplicaEraser::on_page, this));
}

/// Erases a batch of stale records. The replica accepts no other writes, so the batch is current.
/// After a failure, the next tick continues the scan.
void StaleReplicaEraser::on_page(const core::ScannedPage& page, Now now) {
  const uint16_t partition = *partition_;
  if (!is_stale(partition)) {
    is_scan_done_ = true;
    return;
  }
  if (!page.ok || !core_.round_marks.store_loss(partition)) {
    return;
  }
  const Round missed_round = core_.replicas.at(partition).missed_round;
  is_scan_done_ = scanner_.visit(page, [&](const core::VisitedKey& key) {
    if (key.state.is_newer_than(missed_round)) {
      return true;
    }
    const uint64_t id = next_id_();
    const StoreStatus status =
        core_.store.commit(key.entry.key, key.stats(), core::KeyStats{}, std::string_view(),
                           core_.config.durability, id, now);
    if (status == StoreStatus::kPending) {
      pending_deletes_.insert(id);
    }
    return status != StoreStatus::kFailed;
  });
}

void StaleReplicaEraser::on_stored(uint64_t id, bool ok) {
  if (pending_deletes_.erase(id) != 0 && !ok) {
    // A failed delete leaves its record in place, so the scan must restart.
    is_scan_done_ = false;
    must_restart_ = true;
  }
}

/// Finishes emptying a replica once all its stale records are erased, so that it can bootstrap.
void StaleReplicaEraser::finish() {
  const uint16_t partition = *partition_;
  core::LocalReplica& replica = core_.replicas.at(partition);
  KINDRED_ASSERT(is_scan_done_ && pending_deletes_.empty(),
                 "A stale replica returns to use only after all its deletes have completed.");
  partition_.reset();
  is_scan_done_ = false;
  if (!is_stale(partition)) {
    return;
  }
  replica.mark.round = replica.missed_round;
  replica.mark.clean = replica.missed_round;
  replica.missed_round = 0;
  core_.replicas.note_role_change();
  replica.knows_round = true;
  if (core_.round_marks.save(partition, replica.mark, 0) == StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;  // After a restart, the replica would be emptied again.
  }
  ++core_.metrics.emptied_replicas;
  core_.replicas.has_new_bootstrap = true;
}

}  // namespace kindred::maintenance

#include "replication/repair/reaping/stale_replica_eraser.h"

#include "replication/base/assert.h"

namespace kindred::repair {
namespace {

constexpr uint32_t kErasedAtOnce = 256;
constexpr uint32_t kErasedBytesMax = 1U << 20;

}  // namespace

void StaleReplicaEraser::tick() {
  const bool is_read_pending_or_done = request_ != 0 || (is_scan_done_ && !must_restart_);
  if ((core_.replicas.has_replica_to_empty && !partition_) ||
      (partition_ && !is_read_pending_or_done && pending_deletes_.empty())) {
    read_page();
  } else if (partition_ && is_scan_done_ && pending_deletes_.empty()) {
    finish();
  }
}

/// Reads the next batch of the replica being emptied, or starts on the next stale replica.
void StaleReplicaEraser::read_page() {
  if (!partition_) {
    core_.replicas.has_replica_to_empty = false;
    for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
      const core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
      if (replica.missed_round == 0 || replica.state == core::ReplicaState::kHandingOff) {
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
    cursor_.seek_to_first(*partition_, core_.topology.partitions());
    must_restart_ = false;
    is_scan_done_ = false;
  }
  FetchRange range = cursor_.range(*partition_, next_id_());
  range.entries_max = kErasedAtOnce;
  range.bytes_max = kErasedBytesMax;
  range.values_wanted = false;
  request_ = range.id;
  core_.ports.read_range(range, range.id);
}

/// Erases a batch of stale records. The replica accepts no other writes, so the batch is current.
void StaleReplicaEraser::on_range_read(bool ok, std::span<const RangeEntry> entries, bool done,
                                       Now now) {
  request_ = 0;
  const uint16_t partition = *partition_;
  core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.missed_round == 0 || replica.state == core::ReplicaState::kHandingOff ||
      replica.state == core::ReplicaState::kNone) {
    is_scan_done_ = true;
    return;
  }
  if (!ok || !core_.round_marks.store_loss(partition)) {
    return;  // The next tick retries the read.
  }
  for (const RangeEntry& entry : entries) {
    State state;
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      return core_.store.quarantine(entry.key);
    }
    core_.topology.drop_flushed(entry.key, state);
    if (state.is_newer_than(replica.missed_round)) {
      cursor_.seek_after(entry.key);
      continue;
    }
    const uint64_t id = next_id_();
    const StoreStatus status =
        core_.store.commit(entry.key, core::key_stats(entry, state), core::KeyStats{},
                           std::string_view(), core_.config.durability, id, now);
    if (status == StoreStatus::kFailed) {
      return;  // The next tick retries from this record.
    }
    if (status == StoreStatus::kPending) {
      pending_deletes_.insert(id);
    }
    cursor_.seek_after(entry.key);
  }
  is_scan_done_ = done;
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
  if (replica.missed_round == 0 || replica.state == core::ReplicaState::kHandingOff ||
      replica.state == core::ReplicaState::kNone) {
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

}  // namespace kindred::repair

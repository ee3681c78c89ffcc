#include "replication/maintenance/replica_eraser.h"

#include <functional>
#include <optional>
#include <utility>

namespace kindred::maintenance {

namespace {

// With a tick every 5 ms, this allows about 100,000 keys per second and shard.
constexpr size_t kErasuresMax = 2;

}  // namespace

/// Returns the cleanup round up to which the replica's records must go, kEverything, or 0.
Round ReplicaEraser::goal(uint16_t partition) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.state != core::ReplicaState::kHandingOff) {
    return replica.is_assigned() ? replica.missed_round : 0;
  }
  const bool is_handed_off = replica.handed_off_in == core_.topology.epoch(partition);
  return is_handed_off || replica.missed_round != 0 ? kEverything : 0;
}

void ReplicaEraser::restart(uint16_t partition, Erasure& erasure) {
  erasure.up_to = goal(partition);
  erasure.is_scanned = false;
  erasure.scanner.start(core_, partition);
}

void ReplicaEraser::tick(Now now) {
  core_.replicas.visit_after_role_change(&seen_roles_, [this](uint16_t partition) {
    if (goal(partition) != 0) {
      erasures_.try_emplace(partition);
    }
  });
  size_t former = 0;
  size_t stale = 0;
  for (auto at = erasures_.begin(); at != erasures_.end();) {
    const uint16_t partition = at->first;
    Erasure& erasure = at->second;
    if (erasure.up_to != goal(partition)) {
      restart(partition, erasure);
    }
    const bool is_former = erasure.up_to == kEverything;
    if (erasure.pending_deletes == 0 && (erasure.is_scanned || erasure.up_to == 0)) {
      if (erasure.is_scanned) {
        is_former ? remove_former(partition) : release_stale(partition);
      }
      at = erasures_.erase(at);
      continue;
    }
    // A write that this node still coordinates may have to be loaded and sent again.
    size_t& running = is_former ? former : stale;
    if (running < kErasuresMax && !(is_former && coordinator_.is_writing(partition))) {
      ++running;
      // A stale replica is out of service until it is erased, so it does not wait for the budget.
      core::ScanOptions options{.values_wanted = is_former};
      options.work = is_former ? std::optional(entropy::BackgroundWork::kTransfers) : std::nullopt;
      if (erasure.pending_deletes == 0) {
        erasure.scanner.read(options, now,
                             std::bind_front(&ReplicaEraser::on_page, this, partition));
      }
    }
    ++at;
  }
}

/// After a failure, the next tick continues the scan.
void ReplicaEraser::on_page(uint16_t partition, const core::ScannedPage& page, Now now) {
  Erasure& erasure = erasures_.at(partition);
  if (!page.ok || erasure.up_to != goal(partition) ||
      !(erasure.up_to == kEverything || core_.round_marks.store_loss(partition))) {
    return;
  }
  erasure.is_scanned = erasure.scanner.visit(
      page, [&](const core::VisitedKey& key) { return erase(partition, erasure, key, now); });
}

/// The deletes of a former replica need not be durable: after a crash, its records are handed off
/// again.
bool ReplicaEraser::erase(uint16_t partition, Erasure& erasure, const core::VisitedKey& key,
                          Now now) {
  const bool is_stale = erasure.up_to != kEverything;
  if (is_stale && key.state.is_newer_than(erasure.up_to)) {
    return true;
  }
  const StoreToken token = core_.stores.next_token();
  const StoreStatus status =
      core_.store.commit(key.entry.key, key.stats(), core::KeyStats{}, std::string_view(),
                         is_stale ? core_.config.durability : Durability::kMemory, token, now);
  if (status == StoreStatus::kPending) {
    ++erasure.pending_deletes;
    core_.stores.wait(token, [this, partition, &erasure](bool ok, Now) {
      --erasure.pending_deletes;
      if (!ok) {
        restart(partition, erasure);  // A failed delete leaves its record in place.
      }
    });
  }
  return status != StoreStatus::kFailed;
}

void ReplicaEraser::remove_former(uint16_t partition) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  replica.state = core::ReplicaState::kNone;
  replica.handed_off_in.reset();
  core_.replicas.note_role_change();
  replica.count.reset();
  replica.is_counted = true;
  replica.sweep.reset();
  replica.tree.reset();
  core_.round_marks.forget(partition);
  if (std::exchange(replica.lacks_records, false)) {
    // At worst, a future replica of this partition bootstraps once more than necessary.
    core_.round_marks.save(partition, {});
  }
  ++core_.metrics.handed_off_replicas;
  core_.ports.replicas_changed();
}

/// Lets a stale replica bootstrap, now that all its deletes have completed.
void ReplicaEraser::release_stale(uint16_t partition) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  replica.mark.round = replica.mark.clean = std::exchange(replica.missed_round, 0);
  core_.replicas.note_role_change();
  replica.knows_round = true;
  core_.round_marks.save(partition, replica.mark);  // If it is lost, the replica is emptied again.
  ++core_.metrics.emptied_replicas;
}

}  // namespace kindred::maintenance

#include "server/worker/shard/replica_reporter.h"

#include <utility>

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

void ReplicaReporter::update_bootstrap_count() {
  const uint32_t count =
      state_.driver->shard().replicas().count(core::ReplicaState::kBootstrapping);
  const uint32_t before = bootstrapping_.exchange(count, std::memory_order_relaxed);
  if ((before == 0) != (count == 0)) {
    mail_.post_to_main([&events = state_.node.replicas] { events.replicas_changed(); });
  }
}

void ReplicaReporter::replicas_changed() {
  update_bootstrap_count();
  is_progress_due_ = true;
}

void ReplicaReporter::flush() {
  if (is_progress_due_) {
    report_transfer_progress();
  }
}

void ReplicaReporter::report_transfer_progress() {
  is_progress_due_ = false;
  if (!state_.is_startup_scan_done) {
    return;
  }
  mail_.post_to_main([&events = state_.node.replicas, index = state_.index,
                      report = state_.driver->shard().progress()]() mutable {
    events.report_replica_progress(index, std::move(report));
  });
}

void ReplicaReporter::check_rebuilt_trees() {
  const uint64_t total = state_.driver->shard().metrics().corrected_replicas;
  if (const uint64_t added = total - std::exchange(rebuilt_trees_reported_, total); added != 0) {
    state_.node.log.warning("Rebuilt stale Merkle trees and key counts for " +
                            std::to_string(added) + " partitions");
  }
}

}  // namespace kindred::worker

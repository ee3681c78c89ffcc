#pragma once

#include <atomic>

#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Keeps the node informed about the state of one worker's replicas.
class ReplicaReporter {
 public:
  ReplicaReporter(const WorkerState& state, WorkerMail& mail) : state_(state), mail_(mail) {}

  /// Returns true if some replica is still copying its data from other nodes. May be called from
  /// any thread, so the result may be slightly stale.
  bool is_bootstrapping() const { return bootstrapping_.load(std::memory_order_relaxed) != 0; }
  void update_bootstrap_count();

  /// Notes that a replica has changed state. The node is informed by the next flush().
  void replicas_changed();
  void flush();
  /// Reports the progress of this worker's partition transfers to the node. Nothing is reported
  /// until the stored records have been scanned at startup, because the scan may find data that
  /// still has to be handed to other nodes.
  void report_transfer_progress();
  /// Logs a warning if Merkle trees saved at the last shutdown have turned out to be stale.
  void check_rebuilt_trees();

 private:
  const WorkerState& state_;
  WorkerMail& mail_;
  std::atomic<uint32_t> bootstrapping_{0};
  uint64_t rebuilt_trees_reported_ = 0;
  bool is_progress_due_ = false;
};

}  // namespace kindred::worker

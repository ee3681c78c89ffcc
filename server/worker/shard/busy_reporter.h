#pragma once

#include <cstdint>

#include "replication/core/backlog_detector.h"
#include "server/io/disk_activity.h"
#include "server/storage/state_store.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Reports to all nodes that this one is busy, while a worker's storage queues or its event loop
/// are late but moving. See docs/design/runtime.md. Only the worker's thread may use it.
class BusyReporter {
 public:
  /// All arguments must outlive the reporter.
  BusyReporter(WorkerState& state, WorkerMail& mail, storage::StateStore& store)
      : state_(state), mail_(mail), store_(store), disk_(state.config->dir) {}

  /// Call this at the end of each event loop iteration.
  void schedule();
  /// Takes a sample if one is due. Call this before the shard checks its timeouts, because the
  /// replies that it waits for may have arrived during a long iteration.
  void poll();
  /// Tells the shard of the stalls that node::StallWatchdog has found since the last call.
  void note_stalls();

 private:
  uint64_t interval_ms() const;
  bool sample_storage(uint64_t now_us);

  WorkerState& state_;
  WorkerMail& mail_;
  storage::StateStore& store_;
  io::DiskActivity disk_;
  core::BacklogDetector reads_;
  core::BacklogDetector writes_;
  uint64_t finished_writes_ = 0;
  uint64_t writer_cpu_us_ = 0;
  uint64_t stalled_us_ = 0;
  uint64_t due_us_ = 0;  // The monotonic time of the next sample, or 0 if none is scheduled.
  io::Timer timer_{state_.loop, [this] { poll(); }};
};

}  // namespace kindred::worker

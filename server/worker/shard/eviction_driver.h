#pragma once

#include <cstdint>

#include "server/io/loop.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Polls the Evictor of a worker's shard, and shares its status with the other workers and with the
/// sessions. Use it only on the worker's thread.
class EvictionDriver {
 public:
  explicit EvictionDriver(WorkerState& state) : state_(state) {}

  /// Call this in each event loop iteration, before the shard's leaders run.
  void poll();

 private:
  WorkerState& state_;
  uint64_t next_poll_us_ = 0;
  /// Causes iterations of an otherwise idle event loop.
  io::Timer timer_{state_.loop, [this] { state_.refresh_now(); }};
};

}  // namespace kindred::worker

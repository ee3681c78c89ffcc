#pragma once

#include <functional>
#include <optional>

#include "server/worker/client_connections.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Lets a worker's requests finish during a graceful shutdown.
class WorkerShutdown {
 public:
  WorkerShutdown(const WorkerState& state, session::SessionHub& hub, ClientConnections& clients)
      : state_(state), hub_(hub), clients_(clients) {}

  /// Runs the first shutdown phase, which stops reading from clients and starting new commands on
  /// keys. Calls `done` once all transactions and multi-stage writes have finished, or after
  /// `max_wait_ms` without progress. Those commands may need keys of other workers, so all workers
  /// must keep serving requests until then.
  void finish_in_flight(uint64_t max_wait_ms, std::function<void()> done);
  /// Runs the second shutdown phase. Calls `done` once no requests are in flight or the timeout
  /// expires. Call WorkerPool::close() afterwards.
  void drain(uint64_t timeout_ms, std::function<void()> done);

 private:
  bool is_idle();

  const WorkerState& state_;
  session::SessionHub& hub_;
  ClientConnections& clients_;
  std::optional<io::Timer> finish_check_;
  std::optional<io::Timer> drain_check_;
};

}  // namespace kindred::worker

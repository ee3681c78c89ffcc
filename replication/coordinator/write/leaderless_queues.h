#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/request_router.h"
#include "replication/coordinator/requests.h"

namespace kindred::coordinator {

/// Serialises leaderless writes to each large key. Such a write may read, store and send the entire
/// key, so only one runs at a time, and the requests that wait are combined into the next write.
class LeaderlessQueues {
 public:
  /// Starts the request at the head of a queue. The rest of the queue waits until it is answered.
  using Start = std::function<void(CoordinatedOp& op, Now now)>;
  LeaderlessQueues(Requests& requests, RequestRouter& request_router, Start start)
      : requests_(requests), request_router_(request_router), start_(std::move(start)) {}

  bool has(const CoordinatedOp& op) const { return queues_.contains(op.key.hash()); }
  /// Queues the request, which may start during this call. CoordinatedOp::keep() must have been
  /// called.
  void add(CoordinatedOp& op, Now now);
  /// Returns the next requests for the same key that were already waiting when `op` started.
  std::vector<CoordinatedOp*> behind(const CoordinatedOp& op);
  void tick(Now now);
  /// Routes all waiting requests again. Call it when a leader may have become available, because
  /// new requests would go to the leader and overtake those queued here.
  void route_again(Now now);
  bool idle() const { return queues_.empty(); }

 private:
  struct Queue {
    std::weak_ptr<LeaderlessBatch> batch;
    std::deque<uint64_t> waiting;
    /// The number of waiting requests that arrived before the running write started.
    size_t batchable_count = 0;
    bool is_rerouting = false;
  };

  void start_next(Queue& queue, Now now);

  Requests& requests_;
  RequestRouter& request_router_;
  const Start start_;
  /// The queues by key hash. A hash collision only causes extra waiting.
  std::map<uint64_t, Queue> queues_;
};

}  // namespace kindred::coordinator

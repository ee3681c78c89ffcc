#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/request_router.h"
#include "replication/coordinator/requests.h"

namespace kindred::coordinator {

/// Serialises the leaderless writes of each key. Only one runs at a time, and the requests that
/// wait are combined into the next write.
class LeaderlessQueues {
 public:
  /// Starts the request at the head of a queue. The rest of the queue waits until it is answered.
  using Start = std::function<void(CoordinatedOp& op, Now now)>;
  LeaderlessQueues(Requests& requests, RequestRouter& request_router, Start start)
      : requests_(requests), request_router_(request_router), start_(std::move(start)) {}

  /// Queues the request. CoordinatedOp::keep() must have been called.
  void add(CoordinatedOp& op);
  bool has_ready() const { return !ready_->empty(); }
  /// Starts the first request of each queue that has no running write.
  void start_ready(Now now);
  /// Returns up to `limit` further requests for the same key. They were all waiting when `op`
  /// started, so its quorum read is recent enough for them.
  std::vector<CoordinatedOp*> behind(const CoordinatedOp& op, size_t limit);
  /// Routes all waiting requests again. Call it when a leader may have become available, because
  /// new requests would go to the leader and overtake those queued here.
  void route_again(Now now);
  bool idle() const { return queues_.empty(); }

 private:
  struct Queue {
    std::list<uint64_t> waiting;
    /// The number of waiting requests that arrived before the running write started.
    size_t batchable_count = 0;
  };

  void start_next(uint64_t key_hash, Now now);

  Requests& requests_;
  RequestRouter& request_router_;
  const Start start_;
  /// The queues by key hash. A hash collision only causes extra waiting.
  std::map<uint64_t, Queue> queues_;
  /// The queues without a running write. A batch adds its queue here when it is destroyed.
  const std::shared_ptr<std::vector<uint64_t>> ready_ = std::make_shared<std::vector<uint64_t>>();
};

}  // namespace kindred::coordinator

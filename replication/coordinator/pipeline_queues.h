#pragma once

#include <array>
#include <cstdint>
#include <deque>

#include "replication/coordinator/coordinated_op.h"

namespace kindred::coordinator {

/// Makes pipelined requests take effect in order (docs/design/leader.md). A connection's unanswered
/// requests on one partition form a queue. Consecutive reads run concurrently. So do requests that
/// go to the leader, which preserves their order itself. Most other requests are held until their
/// predecessors are answered. Requests without a connection are never held.
class PipelineQueues {
 public:
  enum class Admission : uint8_t {
    kNow,
    kLater,  // The request must wait until take_woken() returns its id.
    kNever,  // The request must fail, because a later one may already have taken effect.
  };

  /// Appends the request to its connection's queue. Call leave() before freeing the request.
  void enter(CoordinatedOp& op, uint16_t partition) {
    const ConnectionId connection = op.origin.connection;
    // The keys of a WAIT are counted in parallel, while its connection runs nothing else.
    if (connection == kNoConnection || op.kind == OpKind::kWaitForReplicas) {
      return;
    }
    op.pipeline = {.connection = connection, .partition = partition};
    CoordinatedOp*& last = last_of(op);
    if (last != nullptr) {
      op.pipeline.before = last;
      op.pipeline.next_queue = last->pipeline.next_queue;
      last->pipeline.behind = &op;
    }
    last = &op;
  }

  /// Decides whether the request may now run on `node`, which may be this node. After kNow, the
  /// request counts as running. With `may_overlap`, a write need not wait for one of the same kind
  /// that was sent to the same node in this event loop iteration.
  [[nodiscard]] Admission admit(CoordinatedOp& op, NodeId node, bool may_overlap, Now now) {
    const Admission decision =
        op.pipeline.is_alone() ? Admission::kNow : admit_among_others(op, node, may_overlap, now);
    if (decision == Admission::kNow) {
      op.pipeline.runs_at = node;
      op.pipeline.dispatched_us = now.mono_us;
    }
    return decision;
  }
  /// Marks the request as no longer running, after it was returned unexecuted.
  void take_back(CoordinatedOp& op);

  /// Removes an answered request from its queue. A second call does nothing.
  void leave(CoordinatedOp& op) {
    if (op.pipeline.connection == kNoConnection) {
      return;
    }
    if (op.pipeline.is_alone()) {
      last_of(op) = op.pipeline.next_queue;
    } else {
      leave_others(op);
    }
    op.pipeline.connection = kNoConnection;
  }

  bool has_woken() const { return !woken_.empty(); }
  /// Returns the id of a held request that may now be able to run. Requires has_woken().
  uint64_t take_woken();

 private:
  static constexpr size_t kBuckets = 2048;

  static size_t bucket_of(uint16_t partition, ConnectionId connection) {
    constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;  // The multiplier for Fibonacci hashing.
    return (partition + (connection * kMultiplier >> 48)) % kBuckets;
  }
  /// Returns a reference to the tail pointer of the request's queue. The pointer is null if the
  /// queue is empty.
  CoordinatedOp*& last_of(const CoordinatedOp& op) {
    const uint16_t partition = op.pipeline.partition;
    const ConnectionId connection = op.pipeline.connection;
    CoordinatedOp** last = &buckets_[bucket_of(partition, connection)];
    while (*last != nullptr && ((*last)->pipeline.connection != connection ||
                                (*last)->pipeline.partition != partition)) {
      last = &(*last)->pipeline.next_queue;
    }
    return *last;
  }
  Admission admit_among_others(CoordinatedOp& op, NodeId node, bool may_overlap, Now now);
  void leave_others(CoordinatedOp& op);
  void wake(const CoordinatedOp* op);
  void wake_first_of(const CoordinatedOp* op);

  /// A hash table of queue tails. It is intrusive, so queueing a request never allocates.
  std::array<CoordinatedOp*, kBuckets> buckets_{};
  std::deque<uint64_t> woken_;
};

}  // namespace kindred::coordinator

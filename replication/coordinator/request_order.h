#pragma once

#include <array>
#include <boost/intrusive/list.hpp>
#include <cstdint>
#include <deque>
#include <iterator>
#include <utility>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/membership/log_groups.h"

namespace kindred::coordinator {

/// Makes pipelined requests take effect in order (docs/design/requests.md). A connection's
/// unanswered requests on one log group form a queue. Requests that go to the leader run
/// concurrently, because it preserves their order. Most others are held until their predecessors
/// are answered.
///
/// Requests that bypass the leader, such as DPUT and local ones, have a queue for each
/// partition instead. A request also waits for earlier ones in other queues if both are strict, or
/// if they may use the same key.
class PipelineQueues {
 public:
  enum class Admission : uint8_t {
    kNow,
    kLater,  // The request must wait until take_woken() returns its id.
    kNever,  // The request must fail, because a later one may already have taken effect.
  };

  /// Appends the request to its connection's queue; the arguments are those of PipelinePosition.
  /// Call leave() before freeing the request. Requests without a connection are never held.
  void enter(CoordinatedOp& op, uint16_t partition, bool is_ordered,
             const membership::LogGroups& groups) {
    const ConnectionId connection = op.origin.connection;
    // The keys of a WAIT are counted in parallel, while its connection runs nothing else.
    if (connection == kNoConnection || op.kind == OpKind::kWaitForReplicas) {
      return;
    }
    op.pipeline = {.connection = connection,
                   .queue = is_ordered ? groups.group_of(partition) : partition,
                   .is_ordered = is_ordered,
                   .is_strict = op.origin.pipeline.status != nullptr,
                   .partition = partition,
                   .grouping = static_cast<uint32_t>(groups.epoch)};
    CoordinatedOp*& last = last_of_connection(connection);
    if (CoordinatedOp* earlier = std::exchange(last, &op); earlier != nullptr) {
      op.pipeline.earlier = earlier;
      op.pipeline.next_connection = earlier->pipeline.next_connection;
      earlier->pipeline.later = &op;
      count_awaited(op);
    }
    enqueue(op);
  }

  /// Decides whether the request may now run on `node`, which may be this node. After kNow, the
  /// request counts as running. With `may_overlap`, a read need not wait for another, nor a write
  /// for one of the same kind that was sent to the same node in this event loop iteration.
  [[nodiscard]] Admission admit(CoordinatedOp& op, NodeId node, bool may_overlap, Now now) {
    const Admission decision = op.pipeline.awaited != 0 ? Admission::kLater
                               : op.pipeline.is_alone()
                                   ? Admission::kNow
                                   : admit_among_others(op, node, may_overlap, now);
    if (decision == Admission::kNow) {
      op.pipeline.runs_at = node;
      op.pipeline.was_at_leader = node == PipelinePosition::kLeader;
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
    if (op.pipeline.earlier == nullptr && op.pipeline.later == nullptr) {
      last_of(op) = op.pipeline.next_queue;
      last_of_connection(op.pipeline.connection) = op.pipeline.next_connection;
    } else {
      leave_others(op);
    }
    op.pipeline = {};
  }

  bool has_woken() const { return !woken_.empty(); }
  /// Returns the id of a held request or a waiting read that may now be able to continue. Requires
  /// has_woken().
  uint64_t take_woken();

 private:
  static constexpr size_t kBuckets = 2048;

  static size_t bucket_of(uint16_t queue, ConnectionId connection) {
    constexpr uint64_t kMultiplier = 0x9e3779b97f4a7c15;  // The multiplier for Fibonacci hashing.
    return (queue + (connection * kMultiplier >> 48)) % kBuckets;
  }
  /// Returns a reference to the tail pointer of the request's queue. The pointer is null if the
  /// queue is empty.
  CoordinatedOp*& last_of(const CoordinatedOp& op) {
    const uint16_t queue = op.pipeline.queue;
    const ConnectionId connection = op.pipeline.connection;
    CoordinatedOp** last = &buckets_[bucket_of(queue, connection)];
    while (*last != nullptr &&
           ((*last)->pipeline.connection != connection || (*last)->pipeline.queue != queue ||
            (*last)->pipeline.is_ordered != op.pipeline.is_ordered)) {
      last = &(*last)->pipeline.next_queue;
    }
    return *last;
  }
  CoordinatedOp*& last_of_connection(ConnectionId connection) {
    CoordinatedOp** last = &connections_[bucket_of(0, connection)];
    while (*last != nullptr && (*last)->pipeline.connection != connection) {
      last = &(*last)->pipeline.next_connection;
    }
    return *last;
  }
  void enqueue(CoordinatedOp& op) {
    if (CoordinatedOp* before = std::exchange(last_of(op), &op); before != nullptr) {
      op.pipeline.before = before;
      op.pipeline.next_queue = before->pipeline.next_queue;
      before->pipeline.behind = &op;
    }
  }
  void dequeue(CoordinatedOp& op);
  static void count_awaited(CoordinatedOp& op);
  Admission admit_among_others(CoordinatedOp& op, NodeId node, bool may_overlap, Now now);
  void leave_others(CoordinatedOp& op);
  void wake(const CoordinatedOp* op);
  void wake_first_of(const CoordinatedOp* op);

  /// A hash table of queue tails. It is intrusive, so queueing a request never allocates.
  std::array<CoordinatedOp*, kBuckets> buckets_{};
  std::array<CoordinatedOp*, kBuckets> connections_{};  // Likewise, each connection's last request.
  std::deque<uint64_t> woken_;
};

/// Keeps the unanswered writes that this node coordinates in their original order for each key
/// (docs/design/requests.md). Last-write-wins SETs run concurrently, and use their queue to keep
/// that order if one is repeated with a higher timestamp. Leaderless writes have a separate queue,
/// of which only the first runs. The queues are intrusive, so joining one never allocates.
class KeyQueues {
 public:
  /// Prefetches the bucket that enter() will modify.
  void prefetch(const CoordinatedOp& op) { __builtin_prefetch(&bucket_of(op), 1); }
  void enter(CoordinatedOp& op) {
    bucket_of(op).push_back(op);
    if (op.kind == OpKind::kModify && first(op) == &op) {
      woken_.push_back(op.id);
    }
  }
  /// Removes the write from its queue, if it is in one.
  void leave(CoordinatedOp& op) {
    if (op.key_queue_hook.is_linked() && op.kind == OpKind::kModify && first(op) == &op) {
      if (const CoordinatedOp* successor = next(op); successor != nullptr) {
        woken_.push_back(successor->id);
      }
    }
    op.key_queue_hook.unlink();
  }

  /// Returns the first write of the queue that `op` is in.
  CoordinatedOp* first(const CoordinatedOp& op) { return find(op, bucket_of(op).begin()); }
  /// Returns the write behind `op` in its queue, or null.
  CoordinatedOp* next(CoordinatedOp& op) { return find(op, std::next(Bucket::s_iterator_to(op))); }

  bool has_woken() const { return !woken_.empty(); }
  /// Returns the ids of the leaderless writes that have become the first of their queues.
  std::vector<uint64_t> take_woken() { return std::exchange(woken_, {}); }

 private:
  using Bucket =
      boost::intrusive::list<CoordinatedOp,
                             boost::intrusive::member_hook<CoordinatedOp, CoordinatedOp::Hook,
                                                           &CoordinatedOp::key_queue_hook>,
                             boost::intrusive::constant_time_size<false>>;
  static constexpr size_t kBuckets = 1024;

  Bucket& bucket_of(const CoordinatedOp& op) {
    return buckets_[op.key.hash() % kBuckets + (op.kind == OpKind::kModify ? kBuckets : 0)];
  }
  CoordinatedOp* find(const CoordinatedOp& op, Bucket::iterator from) {
    for (const auto end = bucket_of(op).end(); from != end; ++from) {
      if (&*from == &op ||
          (from->key.hash() == op.key.hash() && from->key.ref().key == op.key.ref().key)) {
        return &*from;
      }
    }
    return nullptr;
  }

  std::array<Bucket, 2 * kBuckets> buckets_;
  std::vector<uint64_t> woken_;
};

}  // namespace kindred::coordinator

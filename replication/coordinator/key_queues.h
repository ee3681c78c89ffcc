#pragma once

#include <array>
#include <boost/intrusive/list.hpp>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

#include "replication/coordinator/coordinated_op.h"

namespace kindred::coordinator {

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

#pragma once

#include <algorithm>
#include <array>
#include <boost/intrusive/list.hpp>

#include "replication/coordinator/coordinated_op.h"

namespace kindred::coordinator {

/// Tracks the unanswered last-write-wins writes of each key in their original order. A write that
/// is repeated with a higher timestamp must not overtake later ones, so that the last of several
/// pipelined SETs wins (docs/design/requests.md).
class PendingRegisterWrites {
 public:
  /// Prefetches the bucket that add() will modify.
  void prefetch(const CoordinatedOp& op) { __builtin_prefetch(&bucket_of(op), 1); }
  /// Tracks the write until it is removed or freed.
  void add(CoordinatedOp& op) { bucket_of(op).push_back(op); }

  /// Stops tracking an answered write, if it was tracked. If it succeeded, earlier writes of the
  /// same key are marked as replaced.
  void remove(CoordinatedOp& op, bool has_succeeded) {
    if (!op.pending_register_hook.is_linked()) {
      return;
    }
    for (auto one = bucket_of(op).begin(); has_succeeded && &*one != &op; ++one) {
      one->write.is_replaced |= have_one_key(*one, op);
    }
    op.pending_register_hook.unlink();
  }

  /// Called when `op` is repeated with a higher timestamp. Makes the later writes of its key repeat
  /// with still higher timestamps, so that they keep their order.
  void push_followers(CoordinatedOp& op) {
    if (!op.pending_register_hook.is_linked()) {
      return;
    }
    Bucket& bucket = bucket_of(op);
    for (auto one = std::next(bucket.iterator_to(op)); one != bucket.end(); ++one) {
      if (have_one_key(*one, op)) {
        one->write.highest = std::max(one->write.highest, op.write.dot);
      }
    }
  }

 private:
  using Bucket =
      boost::intrusive::list<CoordinatedOp,
                             boost::intrusive::member_hook<CoordinatedOp, CoordinatedOp::Hook,
                                                           &CoordinatedOp::pending_register_hook>,
                             boost::intrusive::constant_time_size<false>>;

  static bool have_one_key(const CoordinatedOp& a, const CoordinatedOp& b) {
    return a.key.hash() == b.key.hash() && a.key.ref().key == b.key.ref().key;
  }
  Bucket& bucket_of(const CoordinatedOp& op) { return buckets_[op.key.hash() % buckets_.size()]; }

  std::array<Bucket, 1024> buckets_;
};

}  // namespace kindred::coordinator

#pragma once

#include <algorithm>
#include <array>
#include <boost/intrusive/list.hpp>

#include "replication/coordinator/coordinated_op.h"

namespace kindred {

/// The register writes that this shard has stamped and not answered yet, each key's in the order of
/// their first stamps. One that is stamped again must not pass those behind it: a client that sends
/// several SETs of a key without waiting ends with its last (docs/design/requests.md).
class OpenRegisters {
 public:
  /// Brings near what add() will change.
  [[gnu::always_inline]] void prefetch(const CoordinatedOp& op) {
    __builtin_prefetch(&bucket_of(op), 1);
  }
  /// It stays until remove(), or until it is freed.
  void add(CoordinatedOp& op) { bucket_of(op).push_back(op); }

  /// It is answered. If it succeeded, those before it are replaced. It need not have been added.
  void remove(CoordinatedOp& op, bool has_succeeded) {
    if (!op.open_register.is_linked()) {
      return;
    }
    for (auto one = bucket_of(op).begin(); has_succeeded && &*one != &op; ++one) {
      one->write.is_replaced |= have_one_key(*one, op);
    }
    op.open_register.unlink();
  }

  /// It has a new dot. Those behind it will be stamped again, above that.
  void push_followers(CoordinatedOp& op) {
    if (!op.open_register.is_linked()) {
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
                                                           &CoordinatedOp::open_register>,
                             boost::intrusive::constant_time_size<false>>;

  static bool have_one_key(const CoordinatedOp& a, const CoordinatedOp& b) {
    return a.key.hash() == b.key.hash() && a.key.ref().key == b.key.ref().key;
  }
  Bucket& bucket_of(const CoordinatedOp& op) { return buckets_[op.key.hash() % buckets_.size()]; }

  std::array<Bucket, 1024> buckets_;
};

}  // namespace kindred

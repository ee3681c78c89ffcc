#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <functional>
#include <vector>

#include "replication/core/key_loads.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// Who looks at a key next. A copy that was told of a write lets other nodes' looks wait until it
/// has come, for a moment at most: else two nodes that serve one key would outrun each other for
/// ever.
class LookTurns {
 public:
  using Then = std::function<void(Now now)>;

  explicit LookTurns(ShardCore& core) : core_(core) {}

  /// Whether `by` may look now: no other node is about to write one of the keys.
  bool is_free(KeyLoads::Keys keys, NodeId by, Now now) const {
    return core_.told_stamps.empty() || is_full() || taken_until(keys, by, now) == 0;
  }
  bool is_full() const { return waiting_.size() >= kWaitingMax; }
  /// Where it may not: calls `then` once it may, in a later step.
  void wait(KeyLoads::Keys keys, NodeId by, Now now, Then then);
  /// The copy holds the write: those that waited for it go on.
  void wrote(const KeyRef& key, const Dot& dot, Now now);

  /// `is_served(key_hash)`: whether requests of this node have the key, or wait for it.
  void set_own_use(std::function<bool(uint64_t)> is_served) { is_served_ = std::move(is_served); }
  /// Whether this node, the first owner, lets `to` serve the key for a batch: nobody else wants it.
  bool may_lend(const KeyRef& key, NodeId to) const;
  /// Whether the borrower of one of them is still waited for.
  bool is_lent(KeyLoads::Keys keys, Now now) const;
  /// `from` is done with this dot, and with lower ones.
  void end_loan(const KeyRef& key, NodeId from, const Dot& dot, Now now);

  void tick(Now now);
  bool idle() const { return waiting_.empty(); }

 private:
  static constexpr size_t kWaitingMax = 10'000;  // more look at once

  struct Waiting {
    boost::container::small_vector<uint64_t, 1> key_hashes;
    uint64_t until_us = 0;
    Then then;
  };
  uint64_t taken_until(KeyLoads::Keys keys, NodeId by, Now now) const;
  template <typename Predicate>
  void release(Predicate may_go_on, Now now);

  ShardCore& core_;
  std::vector<Waiting> waiting_;
  std::function<bool(uint64_t)> is_served_;
};

}  // namespace kindred

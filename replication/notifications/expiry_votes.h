#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <unordered_map>
#include <utility>

#include "replication/notifications/changes.h"
#include "replication/ring/ring.h"

namespace kindred::notifications {

/// Counts the replicas that report a key as expired. Each report is a vote. The `expired` event is
/// published once, when enough replicas agree, because a single replica may have missed a write
/// that extended the TTL. All times use the cluster clock.
class ExpiryVotes {
 public:
  /// A replica's report of an expired key is ignored if it arrives more than this long after the
  /// expiry time.
  static constexpr uint64_t kLateMsMax = 60'000;
  static constexpr size_t kKeysMax = 500'000;  // Beyond this many keys, the oldest are dropped.

  /// Records that `voter` has seen the key expire. Returns true only for the report that brings the
  /// count to `vote.needed`.
  [[nodiscard]] bool add(NodeId voter, const ExpiryVote& vote, uint64_t now_ms);
  void forget_old(uint64_t now_ms);

 private:
  struct Votes {
    boost::container::small_vector<NodeId, 2> voters;
    bool is_decided = false;
  };
  /// Keyed by a hash of the database, key and expiry time.
  std::unordered_map<uint64_t, Votes> votes_;
  /// The expiry time and hash of each entry in `votes_`, in arrival order.
  std::deque<std::pair<uint64_t, uint64_t>> order_;
};

}  // namespace kindred::notifications

#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <unordered_map>
#include <utility>

#include "replication/ring/ring.h"
#include "server/notifications/changes.h"

namespace kindred {

/// Counts the replicas that report a key as expired. This ensures that the event is published once,
/// and not merely because one replica missed a later write. All times use the cluster clock.
class ExpiryVotes {
 public:
  /// A vote is ignored if it arrives more than this long after the expiry time.
  static constexpr uint64_t kLateMsMax = 60'000;
  static constexpr size_t kKeysMax = 500'000;  // Beyond this many keys, the oldest are dropped.

  /// Records a vote. Returns true only for the vote that confirms the expiry.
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

}  // namespace kindred

#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <unordered_map>
#include <utility>

#include "replication/ring/ring.h"
#include "server/news/changes.h"

namespace kindred {

/// Counts the copies that say that a key has expired, so that it is told once, and not by a copy
/// that missed a later write. Times are of the cluster's clock.
class ExpiryVotes {
 public:
  static constexpr uint64_t kLateMsMax = 60'000;  // a vote that comes later after the end is none
  static constexpr size_t kKeysMax = 500'000;     // then the oldest are forgotten

  /// True for the one vote that decides it.
  [[nodiscard]] bool add(NodeId voter, const ExpiryVote& vote, uint64_t now_ms);
  void forget_old(uint64_t now_ms);

 private:
  struct Votes {
    boost::container::small_vector<NodeId, 2> voters;
    bool is_decided = false;
  };
  std::unordered_map<uint64_t, Votes> votes_;        // by a hash of database, key and time
  std::deque<std::pair<uint64_t, uint64_t>> order_;  // time and that hash, as they came
};

}  // namespace kindred

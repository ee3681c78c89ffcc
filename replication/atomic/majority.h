#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "replication/core/shard_core.h"

namespace kindred {

/// How one replica counts towards a quorum.
enum class Support : uint8_t {
  kNo,
  kRecovering,  // it agrees, but it has lost data and may have forgotten earlier promises
  kYes,
};

inline Support support_of(bool agrees, bool is_recovering = false) {
  if (!agrees) {
    return Support::kNo;
  }
  return is_recovering && !KINDRED_BUG(recovering_replica_votes) ? Support::kRecovering
                                                                 : Support::kYes;
}

/// The quorum rule of a partition's log in the current epoch. It views the cluster configuration,
/// so it must not outlive the step.
class Majority {
 public:
  Majority(const ShardCore& core, uint16_t partition);

  /// The size of a majority of a preference list. It is computed from the configured N, because a
  /// removed member may have been part of earlier majorities.
  size_t size_for(size_t list_length) const {
    return std::min(list_length, std::max(list_length, replicas_) / 2 + 1);
  }

  /// Whether a majority supports something, and at least `at_least` replicas do. While the
  /// partition moves, this must hold for the old and for the new list. `support` maps a NodeId to a
  /// Support.
  template <typename SupportOf>
  bool is_met(SupportOf support, size_t at_least = 0) const {
    return !old_.empty() && is_met_in(old_, support, at_least) &&
           is_met_in(new_, support, at_least);
  }

 private:
  /// Recovering replicas count in a unanimous list, which contains all data that has survived.
  template <typename SupportOf>
  bool is_met_in(std::span<const NodeId> list, SupportOf& support, size_t at_least) const {
    size_t healthy = 0;
    size_t all = 0;
    for (const NodeId node : list) {
      const Support given = support(node);
      healthy += given == Support::kYes ? 1 : 0;
      all += given != Support::kNo ? 1 : 0;
    }
    return healthy >= std::max(size_for(list.size()), at_least) || all == list.size();
  }

  std::span<const NodeId> old_;
  std::span<const NodeId> new_;  // empty unless the partition moves
  size_t replicas_;
};

/// Whether membership considers a majority of the partition's replicas to be up.
bool is_majority_up(const ShardCore& core, uint16_t partition);

}  // namespace kindred

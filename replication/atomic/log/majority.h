#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// How one replica counts towards a quorum.
enum class Support : uint8_t {
  kNo,
  kRecovering,  // The replica agrees, but it has lost data and may have forgotten earlier votes.
  kYes,
};

inline Support support_of(bool agrees, bool is_recovering = false) {
  if (!agrees) {
    return Support::kNo;
  }
  return is_recovering ? Support::kRecovering : Support::kYes;
}

/// Decides whether a set of replicas is a majority for a group's log. It points into the
/// current cluster configuration, so it must not be kept after the current call into the shard
/// returns.
class Majority {
 public:
  Majority(const core::ShardCore& core, uint16_t group);

  /// Returns how many of `list_length` replicas form a majority.
  size_t size_for(size_t list_length) const { return core::log_majority(replicas_, list_length); }

  /// Returns true if the replicas that agree form a majority and number at least `at_least`. While
  /// the group moves, this must hold for both its old and its new replicas. `support` maps a
  /// NodeId to a Support.
  template <typename SupportOf>
  bool is_met(SupportOf support, size_t at_least = 0) const {
    return !old_.empty() && is_met_in(old_, support, at_least) &&
           is_met_in(new_, support, at_least);
  }

 private:
  /// Evaluates one list of replicas. Replicas that have lost data count only if the entire list
  /// agrees, because the quorum then includes all data that has survived.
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
  /// The replicas after the group's move, or empty if it is not moving.
  std::span<const NodeId> new_;
  size_t replicas_;
};

/// Returns how many of the group's current replicas form a majority.
inline size_t majority_size(const core::ShardCore& core, uint16_t group) {
  return Majority(core, group).size_for(core.topology.replica_count_of(group));
}

/// Returns true if the failure detector considers a majority of the group's replicas to be up.
bool is_majority_up(const core::ShardCore& core, uint16_t group);

}  // namespace kindred::atomic

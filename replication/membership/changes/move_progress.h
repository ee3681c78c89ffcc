#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <vector>

#include "replication/membership/cluster.h"

namespace kindred::membership {

/// A member's report on its data transfers, which is used to decide when partition moves can
/// advance.
struct MemberProgress {
  uint64_t epoch = 0;  // The configuration epoch that all of the member's shards have applied.
  /// The partitions whose data the member is still copying from other replicas, in ascending order.
  std::vector<PartitionIndex> not_bootstrapped;
  /// Whether it is too early to remove a leaving member. That is the case while it has replicas or
  /// hints (writes kept for other nodes) to hand off, or does not yet know that it is leaving.
  bool is_handing_off = false;
  uint8_t read_quorum = 0;  // The member's lowest read quorum for any key, or 0 if unknown.
  std::vector<ReleasedLog> released = {};
  uint32_t lanes =
      1;  // The member divides partitions among its threads by their number modulo this.

  /// Adds the report of another shard of the same member.
  void add(const MemberProgress& shard) {
    epoch = std::min(epoch, shard.epoch);
    is_handing_off = is_handing_off || shard.is_handing_off;
    std::ranges::copy(shard.not_bootstrapped, std::back_inserter(not_bootstrapped));
    std::ranges::sort(not_bootstrapped);
    std::ranges::copy(shard.released, std::back_inserter(released));
  }
  friend bool operator==(const MemberProgress&, const MemberProgress&) = default;
};
/// The latest report of each member that has sent one.
using Progress = std::map<NodeId, MemberProgress>;

}  // namespace kindred::membership

#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "replication/ring/ring.h"

namespace kindred {

/// A member's ideal number of partitions, rounded down and rounded up.
struct ShareRange {
  std::uint32_t low = 0;
  std::uint32_t high = 0;
};

/// The minimum and maximum number of replicas of a partition that one zone may hold.
struct ZoneBounds {
  std::uint32_t least = 0;
  std::uint32_t most = 0;
};

/// Returns bounds that spread a partition over as many zones as possible: at most one replica per
/// zone if there are enough zones, and otherwise at least one.
ZoneBounds zone_bounds(std::uint32_t zone_size, std::uint32_t zone_count,
                       std::uint32_t list_length);

/// A data centre's part of each partition's replicas.
struct SiteShare {
  std::uint32_t nodes = 0;
  std::uint32_t least = 0;
  std::uint32_t most = 0;  // This is `least` + 1 if the site takes part of the remainder.
};
using SiteShares = std::map<std::string, SiteShare>;

/// Divides `replicas` evenly among the data centres of the members with a nonzero weight. A site
/// with too few nodes passes the rest of its share to the others.
SiteShares site_shares(std::span<const ClaimMember> members, std::uint32_t replicas);

/// Returns each member's ideal number of replicas, in the order of `members`. Shares are
/// proportional to weight, subject to zone_bounds() and to one replica per node and partition; any
/// excess is redistributed by weight. The arithmetic is exact. Weights must be from 1 to
/// kWeightMax, and `list_length` must not exceed the number of members.
std::vector<ShareRange> replica_shares(std::span<const ClaimMember> members,
                                       std::uint32_t partition_count, std::uint32_t list_length);

/// Returns how many preference lists should start with each member, in proportion to its weight.
std::vector<ShareRange> first_place_shares(std::span<const ClaimMember> members,
                                           std::uint32_t partition_count);

}  // namespace kindred

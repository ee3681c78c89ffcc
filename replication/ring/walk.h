#pragma once

#include <span>
#include <vector>

#include "replication/ring/ring.h"

namespace kindred {

/// Returns the fallback nodes of a partition for sloppy quorums, best first (Dynamo paper, section
/// 4.6). These are all members with a nonzero weight that are not its replicas; the caller skips
/// those that are down. Zones used least so far come first. Within a zone, the replicas of the
/// following partitions precede members without partitions. The order of `members` does not matter.
std::vector<NodeId> ring_walk(const Ring& ring, std::span<const ClaimMember> members,
                              PartitionIndex partition);

}  // namespace kindred

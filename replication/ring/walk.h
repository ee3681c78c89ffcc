#pragma once

#include <span>
#include <vector>

#include "replication/ring/ring.h"

namespace kindred {

/// Returns the nodes that can accept a partition's writes while its replicas are unreachable, best
/// first (sloppy quorum; Dynamo paper, section 4.6). The result has every member with a nonzero
/// weight that is not a replica of the partition. The caller skips those that are down.
/// Each next node comes from the data centre, and then the zone, used least so far. Within a zone,
/// nodes are ordered by their first appearance in the following partitions, and nodes without
/// partitions come last. The order of `members` does not matter.
std::vector<NodeId> ring_walk(const Ring& ring, std::span<const ClaimMember> members,
                              PartitionIndex partition);

}  // namespace kindred

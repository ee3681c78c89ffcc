#pragma once

#include <span>

#include "replication/membership/cluster.h"

// Deterministic functions that keep the log groups in step with the ring. As in ring_plan.h, the
// configuration's epoch must have been incremented. See docs/design/leader.md.
namespace kindred::membership {

/// Creates the groups of a new cluster, in which no log has any entries yet.
void form_groups(uint32_t per_replica_set, ClusterConfig* config);

/// Restores the rule that a group's partitions have the same replicas, move, layer, lane and epoch,
/// by transferring the partitions that differ to new groups. Call it after any change.
void split_groups(ClusterConfig* config);

/// Returns whether merge_groups() has work to do.
bool has_groups_to_merge(const ClusterConfig& config);
/// Transfers partitions so that those which may share a group do. Does nothing while a move or
/// another transfer is in progress.
void merge_groups(ClusterConfig* config);

/// Ends the transfers from the released logs. Returns whether there were any.
bool finish_transfers(std::span<const ReleasedLog> released, ClusterConfig* config);

}  // namespace kindred::membership

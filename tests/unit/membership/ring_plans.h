#pragma once

#include <string>

#include "replication/membership/changes/move_progress.h"
#include "replication/membership/changes/ring_plan.h"

// Shared helpers for the tests of ring change planning.

namespace kindred::membership_test {

/// Returns an empty string on success.
inline std::string error_of(const Result<>& result) {
  return result ? "" : result.error();
}

membership::StagedChange join_of(NodeId id);
membership::StagedChange leave_of(NodeId id);
membership::StagedChange remove_of(NodeId id);
membership::StagedChange replace_of(NodeId gone, NodeId next);

/// Returns a cluster of members 1..n with partitions assigned by the ring claim.
membership::ClusterConfig founded(std::size_t members, uint32_t partitions, uint32_t replicas);

/// Returns the configuration after `change`. Fails the test if the change is refused.
membership::ClusterConfig after(const membership::ClusterConfig& cluster_config,
                                const membership::StagedChange& change);

/// Returns why `change` is refused. Fails the test if the configuration is modified anyway.
std::string refusal(const membership::ClusterConfig& cluster_config,
                    const membership::StagedChange& change);

/// Returns progress in which all members have stored the configuration and finished all transfers.
membership::Progress all_done(const membership::ClusterConfig& cluster_config);

/// Returns the configuration after all its moves have completed.
membership::ClusterConfig settled(membership::ClusterConfig cluster_config);

std::size_t replicas_on(const membership::ClusterConfig& cluster_config, NodeId node);

Keyspace with_replicas(std::string pattern, uint8_t replicas);

/// Returns the configuration after KEYSPACE SET. Fails the test if that is refused.
membership::ClusterConfig with_keyspace(const membership::ClusterConfig& cluster_config,
                                        std::string pattern, uint8_t replicas);

}  // namespace kindred::membership_test

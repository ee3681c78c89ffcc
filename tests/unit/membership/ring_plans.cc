#include "tests/unit/membership/ring_plans.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "replication/membership/changes/move_driver.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

StagedChange join_of(NodeId id) {
  return {ChangeKind::kJoin, 0, sample_member(id)};
}
StagedChange leave_of(NodeId id) {
  return {ChangeKind::kLeave, id, {}};
}
StagedChange remove_of(NodeId id) {
  return {ChangeKind::kRemove, id, {}};
}
StagedChange replace_of(NodeId gone, NodeId next) {
  return {ChangeKind::kReplace, gone, sample_member(next)};
}

ClusterConfig founded(std::size_t members, uint32_t partitions, uint32_t replicas) {
  ClusterConfig cluster_config;
  cluster_config.cluster_id = 77;
  cluster_config.epoch = 1;
  cluster_config.replicas = replicas;
  std::vector<ClaimMember> claims;
  for (NodeId id = 1; id <= members; ++id) {
    cluster_config.members.push_back(sample_member(id));
    claims.push_back({id, 1, "default"});
  }
  cluster_config.ring = BalancedClaim().place(nullptr, claims, {partitions, replicas});
  cluster_config.tag_keys.push_back({1, {9, 8, 7}});
  return cluster_config;
}

ClusterConfig after(const ClusterConfig& cluster_config, const StagedChange& change) {
  ClusterConfig next = next_config(cluster_config);
  EXPECT_TRUE(apply_change(change, false, &next));
  start_moves(&next);
  EXPECT_TRUE(may_follow(cluster_config, next));
  return next;
}

std::string refusal(const ClusterConfig& cluster_config, const StagedChange& change) {
  ClusterConfig next = next_config(cluster_config);
  const ClusterConfig before = next;
  std::string error = error_of(apply_change(change, false, &next));
  EXPECT_EQ(next, before) << "refused and changed";
  return error;
}

Progress all_done(const ClusterConfig& cluster_config) {
  Progress progress;
  for (const Member& member : cluster_config.members) {
    progress[member.id].epoch = cluster_config.epoch;
    for (const uint16_t source : cluster_config.log_groups.sources()) {
      progress[member.id].released.push_back({source, cluster_config.log_groups.epoch});
    }
  }
  return progress;
}

ClusterConfig settled(ClusterConfig cluster_config) {
  for (int epoch = 0; epoch < 100; ++epoch) {
    ClusterConfig next = next_config(cluster_config);
    if (!advance_moves(all_done(cluster_config), 2, &next)) {
      return cluster_config;
    }
    EXPECT_TRUE(may_follow(cluster_config, next));
    cluster_config = next;
  }
  ADD_FAILURE() << "steps without an end";
  return cluster_config;
}

std::size_t replicas_on(const ClusterConfig& cluster_config, NodeId node) {
  return static_cast<std::size_t>(std::ranges::count(cluster_config.ring.flat_replicas(), node));
}

Keyspace with_replicas(std::string pattern, uint8_t replicas) {
  Keyspace keyspace;
  keyspace.pattern = std::move(pattern);
  keyspace.replicas = replicas;
  return keyspace;
}

ClusterConfig with_keyspace(const ClusterConfig& cluster_config, std::string pattern,
                            uint8_t replicas) {
  ClusterConfig next = next_config(cluster_config);
  EXPECT_TRUE(put_keyspace(next.keyspaces, with_replicas(std::move(pattern), replicas)));
  EXPECT_TRUE(add_layers(&next));
  start_moves(&next);
  EXPECT_TRUE(is_valid(next));
  EXPECT_TRUE(may_follow(cluster_config, next));
  return next;
}

}  // namespace kindred::membership_test

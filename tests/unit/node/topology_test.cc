#include "replication/core/topology.h"

#include <gtest/gtest.h>

#include "replication/ring/claim.h"

namespace kindred {
namespace {

/// Four nodes with three replicas of each partition, as seen by node 1.
class TopologyTest : public testing::Test {
 protected:
  TopologyTest() {
    std::vector<ClaimMember> claims;
    for (NodeId node = 1; node <= 4; ++node) {
      membership::Member& member = cluster_.members.emplace_back();
      member.id = node;
      claims.push_back({node, member.weight, member.zone});
    }
    cluster_.ring = BalancedClaim().place(nullptr, claims, {16, 3});
    cluster_.epochs.assign(16, 1);
    install();
  }
  void install() { topology_.set_cluster(std::make_shared<membership::ClusterConfig>(cluster_)); }

  core::ShardConfig config_;
  membership::ClusterConfig cluster_;
  core::Topology topology_{1, config_};
};

TEST_F(TopologyTest, CountsLiveReplicasAndFallbacksSeparately) {
  for (NodeId node = 2; node <= 4; ++node) {
    topology_.set_up(node, true);
  }
  EXPECT_EQ(topology_.replicas_up(0), 3);
  topology_.set_up(topology_.others_up(0).front(), false);
  EXPECT_EQ(topology_.replicas_up(0), 2);
  EXPECT_EQ(topology_.fallbacks_up(0), 1);
}

TEST_F(TopologyTest, AssumesOnlyItselfAndNewMembersToBeUp) {
  cluster_.members.emplace_back().id = 5;
  install();
  EXPECT_TRUE(topology_.is_up(1));
  EXPECT_FALSE(topology_.is_up(2));
  EXPECT_TRUE(topology_.is_up(5));
}

TEST_F(TopologyTest, NewSettingsInvalidateCachedQuorums) {
  const uint64_t before = topology_.quorum_version();
  config_.quorum.write = 1;
  topology_.on_config_changed();
  EXPECT_GT(topology_.quorum_version(), before);
  EXPECT_EQ(topology_.quorum_of_any().write, 1);
}

}  // namespace
}  // namespace kindred

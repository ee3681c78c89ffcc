// Tests that a write crosses the WAN once for each site, and that it survives its relay's failure.

#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

class SiteRelays : public SiteCluster {
 protected:
  /// Executes a write at node 1, and returns the remote nodes to which its data crossed the WAN.
  std::vector<NodeId> crossings(const Operation& operation) {
    std::vector<NodeId> receivers;
    drops_ = [&](NodeId from, NodeId to, const Message& message) {
      if (site_of(from) != site_of(to) &&
          (std::holds_alternative<Replicate>(message) || carries_entries(message))) {
        receivers.push_back(to);
      }
      return false;
    };
    run(1, operation);
    pass_ms(2000);
    drops_ = nullptr;
    return receivers;
  }
  NodeId find_relay() { return crossings(set("0")).at(0); }
};

TEST_F(SiteRelays, EveryKindOfWriteCrossesOnceForEachSite) {
  start({.nodes = {3, 3, 2}, .round_trip_ms = 150});
  for (const Operation& operation :
       {set("1"), increment(), set(std::string(2 * kLargeValueBytes, 'x')),
        set_field("a", "1", kOther), set_field("b", "2", kOther)}) {
    EXPECT_EQ(crossings(operation).size(), 2U);
    EXPECT_TRUE(replicas_agree() && replicas_agree(kOther));
  }
}

TEST_F(SiteRelays, EachReplicaAcknowledgesForItself) {
  config_.quorum.write = 6;
  start({.scope = QuorumScope::kGlobal});
  EXPECT_LT(elapsed_ms(1, set("1")), 70U);
  pass_ms(100);  // The followers learn of the commit.
  EXPECT_TRUE(replicas_agree());
}

TEST_F(SiteRelays, AHungRelayDelaysOnlyTheFirstWrite) {
  start({.scope = QuorumScope::kGlobal});
  kill(find_relay());
  EXPECT_LT(elapsed_ms(1, set("1")), 400U);
  for (int i = 0; i < 50; ++i) {
    EXPECT_LT(elapsed_ms(1, set("2")), 70U);
  }
  pass_ms(100);  // The followers learn of the commit.
  EXPECT_TRUE(replicas_agree());
}

TEST_F(SiteRelays, AHungRelayCausesNoElection) {
  start({.round_trip_ms = 150});
  kill(find_relay());
  drops_ = [](NodeId, NodeId, const Message& message) {
    EXPECT_FALSE(leader_body<VoteRequest>(message) != nullptr &&
                 std::get<LeaderMessage>(message).partition == kPartition);
    return false;
  };
  for (int i = 1; i <= 10; ++i) {
    EXPECT_EQ(run(2, increment()).integer, i);
  }
}

TEST_F(SiteRelays, AnotherNodeReplacesARelayThatIsDown) {
  start();
  const NodeId relay = find_relay();
  run(1, set("1"));
  kill(relay);
  mark_down(relay);
  pass_ms(50);
  EXPECT_TRUE(replicas_agree());
  pass_ms(5000);  // The failure starts an anti-entropy exchange, which would be counted too.
  EXPECT_EQ(crossings(set("2")).size(), 1U);
}

TEST_F(SiteRelays, AReplicaThatTheRelayCannotReachGetsTheWriteDirectly) {
  start();
  const NodeId relay = find_relay();
  black_hole_link(relay, relay == 4 ? 5 : 4);
  EXPECT_EQ(crossings(set("1")).size(), 2U);
  EXPECT_TRUE(replicas_agree());
  heal();
  crossings(set("2"));
  EXPECT_EQ(crossings(set("3")), std::vector{relay});
}

}  // namespace
}  // namespace kindred::site_test

// Tests availability, draining and readiness on a network that loses, repeats and reorders
// messages.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <optional>
#include <random>
#include <span>

#include "replication/health/availability.h"
#include "replication/health/lifecycle.h"

namespace kindred::health {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

/// Returns five members, of which nodes 1 to 3 store partitions 0-7 and nodes 3 to 5 store 8-15.
membership::ClusterConfig two_replica_sets() {
  membership::ClusterConfig cluster;
  for (NodeId id = 1; id <= 5; ++id) {
    cluster.members.emplace_back().id = id;
    cluster.members.back().name.append("n").append(std::to_string(id));
  }
  std::vector<NodeId> owners;
  for (NodeId i = 0; i < 48; ++i) {
    owners.push_back((i < 24 ? 1 : 3) + i % 3);
  }
  cluster.ring = Ring::make(16, 3, 3, owners).value();
  return cluster;
}

class StopCheck : public testing::Test {
 protected:
  std::string refusal(NodeId node) {
    const Result<> result = check_stop(cluster_, {}, reports_, *cluster_.find_member(node));
    return result ? "" : result.error();
  }

  membership::ClusterConfig cluster_ = two_replica_sets();
  Reports reports_ = {{1, {}}, {2, {}}, {3, {}}, {4, {}}, {5, {}}};
};

TEST_F(StopCheck, NamesThePartitionsAndTheCause) {
  EXPECT_EQ(refusal(1), "");
  const std::pair<Report, const char*> cases[] = {
      {{.lifecycle = Lifecycle::kStarting}, "(0-7): n2 is starting"},
      {{.lifecycle = Lifecycle::kDrained}, "(0-7): n2 is draining"},
      {{.lifecycle = Lifecycle::kStopping}, "(0-7): n2 is stopping"},
      {{.refuses_writes = true}, "(0-7): n2 cannot write"},
      {{.bootstrapping = {1, 2, 5}}, "(1-2, 5): n2 is still bootstrapping"},
      {{.unreachable = {3}}, "(0-7): n3 cannot be reached by n2"}};
  for (const auto& [report, text] : cases) {
    reports_[2] = report;
    EXPECT_THAT(refusal(1), HasSubstr(text));
    EXPECT_EQ(refusal(2), "");
  }
}

TEST_F(StopCheck, IgnoresPartitionsOfOtherNodes) {
  reports_.erase(1);
  reports_.erase(2);
  EXPECT_EQ(refusal(4), "");
  EXPECT_THAT(refusal(3), HasSubstr("n2 is down"));
}

TEST_F(StopCheck, AMoveNeedsBothReplicaSets) {
  cluster_.moves = {{0, membership::MovePhase::kReadOld, {1, 2, 4}}};
  reports_.erase(4);
  EXPECT_THAT(refusal(1), HasSubstr("(0): n4 is down"));
}

TEST_F(StopCheck, AtomicCommandsNeedAMajorityEvenWithSmallQuorums) {
  reports_.erase(2);
  EXPECT_FALSE(check_stop(cluster_, {.read = 1, .write = 1}, reports_, cluster_.members[0]));
}

/// Every member stores every partition, and the quorums are local majorities.
class SiteStopCheck : public testing::Test {
 protected:
  /// Creates one member for each letter, which names its data centre.
  void create(std::string_view sites) {
    std::vector<NodeId> owners;
    for (const char site : sites) {
      owners.push_back(owners.size() + 1);
      cluster_.members.emplace_back().id = owners.back();
      cluster_.members.back().datacenter.push_back(site);
      reports_[owners.back()] = {};
    }
    cluster_.replicas = static_cast<uint32_t>(sites.size());
    cluster_.ring = Ring::make(1, cluster_.replicas, cluster_.replicas, owners).value();
  }
  bool can_stop(NodeId node) {
    return check_stop(cluster_, quorum_, reports_, *cluster_.find_member(node)).has_value();
  }
  bool serves(NodeId node) {
    return Availability(cluster_, quorum_, reports_).serves_any_key(node);
  }

  core::QuorumDefaults quorum_{
      .read = kMajorityQuorum, .write = kMajorityQuorum, .scope = QuorumScope::kLocal};
  membership::ClusterConfig cluster_;
  Reports reports_;
};

TEST_F(SiteStopCheck, EachSiteKeepsItsLocalQuorum) {
  create("eeewww");
  reports_.erase(1);
  EXPECT_FALSE(can_stop(2));
  EXPECT_TRUE(can_stop(4));
  reports_.erase(2);
  EXPECT_FALSE(can_stop(4)) << "Atomic commands would lose their majority.";
}

TEST_F(SiteStopCheck, AnIsolatedSiteServesAndCanRestartOneNode) {
  create("eeewww");
  reports_.erase(reports_.find(4), reports_.end());
  EXPECT_TRUE(can_stop(1));
  reports_.erase(1);
  EXPECT_FALSE(can_stop(2));
  EXPECT_TRUE(serves(2));
  quorum_.scope = QuorumScope::kGlobal;
  EXPECT_FALSE(serves(2));
  cluster_.keyspaces = {{.pattern = "cart:*", .scope = QuorumScope::kLocal}};
  EXPECT_TRUE(serves(2));
}

TEST_F(SiteStopCheck, SingleNodeSitesStopOneAtATime) {
  create("ewn");
  EXPECT_TRUE(can_stop(1));
  reports_.erase(1);
  EXPECT_FALSE(can_stop(2));
}

class HealthCluster {
 public:
  struct Peer final : HealthPorts {
    Peer(HealthCluster& owner, NodeId self) : cluster(owner), id(self) {
      for (const survey::Topic topic : {survey::Topic::kCondition, survey::Topic::kHealth}) {
        surveys.serve(topic, std::bind_front(&Peer::receive, this));
      }
    }

    void send(std::span<const NodeId> nodes, const survey::Message& message) {
      for (const NodeId to : nodes) {
        cluster.packets_.push_back({id, to, message});
      }
    }
    void receive(NodeId from, const survey::Request& request, const survey::Respond& respond) {
      health.receive(from, request.body, cluster.now_us_);
      if (request.topic == survey::Topic::kHealth) {
        respond(health.condition());
      }
    }
    void yield(bool) override {}
    void set_departing(const std::vector<NodeId>&) override {}
    void set_refusing(const std::vector<NodeId>&) override {}
    void catch_up(std::function<void()> done) override { caught_up = std::move(done); }

    void refresh() override {
      std::vector<survey::Peer> others;
      for (NodeId other = 1; other <= 5; ++other) {
        if (other != id) {
          others.push_back({other, std::ranges::count(report.unreachable, other) == 0});
        }
      }
      surveys.set_members(id, others);
      report.lifecycle = drain.lifecycle();
      health.update({cluster.config_, id, {}, report}, cluster.now_us_);
    }
    void start_drain() {
      drain.start(/*is_forced=*/false, cluster.now_us_,
                  [this](const Result<>& result) { reply = result ? "" : result.error(); });
    }

    HealthCluster& cluster;
    const NodeId id;
    Report report;
    Handover left;
    survey::Surveys surveys{0, std::bind_front(&Peer::send, this)};
    ClusterHealth health{*this, surveys};
    Drain drain{health, *this};
    Readiness readiness{health, *this};
    std::function<void()> caught_up;
    std::optional<std::string> reply;
  };

  explicit HealthCluster(uint64_t seed = 1, uint64_t loss_percent = 0)
      : random_(seed), loss_percent_(loss_percent) {
    for (NodeId id = 1; id <= 5; ++id) {
      peers_.emplace_back(*this, id);
    }
  }

  Peer& operator[](NodeId id) { return peers_[id - 1]; }

  void pass_ms(uint64_t ms) {
    for (const uint64_t end_us = now_us_ + ms * 1000; now_us_ < end_us; now_us_ += 20'000) {
      for (Peer& peer : peers_) {
        peer.refresh();
        peer.readiness.tick(now_us_);
        peer.health.tick(now_us_);
        peer.surveys.tick(now_us_);
        peer.drain.on_progress(peer.left, now_us_);
        peer.refresh();
      }
      for (const Packet& packet : std::exchange(packets_, {})) {
        carry(packet);
      }
    }
  }

 private:
  struct Packet {
    NodeId from;
    NodeId to;
    survey::Message message;
  };

  void carry(const Packet& packet) {
    const uint64_t fate = random_() % 4;  // The packet is delayed on 0, and repeated on 1.
    if (fate <= 1) {
      packets_.push_back(packet);
    }
    if (fate != 0 && random_() % 100 >= loss_percent_) {
      (*this)[packet.to].surveys.receive(packet.from, packet.message, now_us_);
    }
  }

  const std::shared_ptr<const membership::ClusterConfig> config_ =
      std::make_shared<membership::ClusterConfig>(two_replica_sets());
  std::mt19937_64 random_;
  const uint64_t loss_percent_;
  uint64_t now_us_ = 0;
  std::deque<Peer> peers_;
  std::vector<Packet> packets_;
};

TEST(Draining, AtMostOneReplicaOfAPartitionIsDrained) {
  for (uint64_t seed = 0; seed < 300; ++seed) {
    const uint64_t loss_percent = seed % 4 * 20;
    HealthCluster cluster(seed, loss_percent);
    for (NodeId i = 0; i < 3; ++i) {
      cluster[1 + (seed + i) % 3].start_drain();
      cluster.pass_ms(seed % 5 * 20);
    }
    cluster.pass_ms(10'000);
    int drained = 0;
    int successes = 0;
    for (NodeId id = 1; id <= 3; ++id) {
      ASSERT_TRUE(cluster[id].reply) << "seed " << seed;
      drained += cluster[id].drain.lifecycle() != Lifecycle::kRunning;
      successes += cluster[id].reply->empty();
    }
    ASSERT_LE(drained, 1) << "seed " << seed;
    ASSERT_LE(successes, drained) << "seed " << seed;
    ASSERT_TRUE(loss_percent != 0 || successes == 1) << "seed " << seed;
  }
}

TEST(Draining, NodesWithoutACommonPartitionDrainTogether) {
  HealthCluster cluster;
  cluster[1].start_drain();
  cluster[5].start_drain();
  cluster.pass_ms(3000);
  EXPECT_EQ(cluster[1].reply, "");
  EXPECT_EQ(cluster[5].reply, "");
}

TEST(Draining, ReportsAStalledHandoverAndAFailureDuringIt) {
  HealthCluster cluster;
  cluster[1].left.leaderships = 1;
  cluster[1].start_drain();
  cluster.pass_ms(12'000);
  EXPECT_THAT(cluster[1].reply.value(), StartsWith("TRYAGAIN"));
  cluster[1].start_drain();
  cluster.pass_ms(2000);
  cluster[2].report.refuses_writes = true;
  cluster[1].left = {};
  cluster.pass_ms(2000);
  EXPECT_THAT(cluster[1].reply.value(), StartsWith("UNSAFE"));
}

TEST(MemoryPressure, ReachesThePeersAndExpiresUnlessItIsRepeated) {
  HealthCluster cluster;
  cluster.pass_ms(20);
  cluster[1].health.set_memory_pressure(MemoryPressure::kFull, 20'000);
  cluster.pass_ms(400);
  EXPECT_EQ(cluster[2].health.peer_memory_pressure(420'000), MemoryPressure::kFull);
  EXPECT_EQ(cluster[1].health.peer_memory_pressure(420'000), MemoryPressure::kNone);
  EXPECT_EQ(cluster[2].health.peer_memory_pressure(1'420'000), MemoryPressure::kNone);
}

TEST(NodeReadiness, WaitsForItsBootstrapItsPeersAndItsMissedWrites) {
  HealthCluster cluster;
  cluster[1].report.bootstrapping = {0};
  cluster[2].report.unreachable = {1};
  cluster.pass_ms(1000);
  ASSERT_FALSE(cluster[1].readiness.check());
  EXPECT_TRUE(cluster[1].readiness.check().error().starts_with("bootstrapping"));
  cluster[1].report = {};
  cluster.pass_ms(1000);
  EXPECT_FALSE(cluster[1].caught_up);
  cluster[2].report = {};
  cluster.pass_ms(1000);
  EXPECT_FALSE(cluster[1].readiness.check());
  cluster[1].caught_up();
  EXPECT_TRUE(cluster[1].readiness.check());
}

TEST(NodeReadiness, OneStuckPartitionDoesNotMakeEveryNodeUnready) {
  HealthCluster cluster;
  for (NodeId id = 1; id <= 2; ++id) {
    cluster[id].report = {.bootstrapping = {0}, .unreachable = {3, 4, 5}};
  }
  cluster.pass_ms(2000);
  ASSERT_TRUE(cluster[1].caught_up);
  cluster[1].caught_up();
  EXPECT_TRUE(cluster[1].readiness.check());
  EXPECT_EQ(cluster[1].health.unavailable_partitions().size(), 9U);
}

}  // namespace
}  // namespace kindred::health

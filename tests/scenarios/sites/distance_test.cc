// Tests that leaders and timeouts follow the round-trip time (docs/design/datacenters.md).

#include <algorithm>
#include <tuple>

#include "replication/membership/changes/ring_plan.h"
#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

/// The parameter is the round-trip time in milliseconds.
class DistantSites : public SiteCluster, public testing::WithParamInterface<uint64_t> {
 protected:
  void start_sites(Shape shape = {}) {
    shape.round_trip_ms = GetParam();
    start(shape);
  }
  /// Returns the time that an atomic command may take at a node if the leader is in the east.
  uint64_t allowed_ms(NodeId node) const {
    return GetParam() * (site_of(node) == kEast ? 1 : 2) + GetParam() / 4;
  }
  /// Submits the operation at each node in turn, at a steady rate for six round trips.
  void expect_no_queueing(const Operation& operation) {
    std::vector<std::tuple<ClientToken, NodeId, uint64_t>> open;
    const auto collect = [&] {
      std::erase_if(open, [&](const auto& request) {
        const auto [token, node, sent_ms] = request;
        if (!is_answered(token)) {
          return false;
        }
        EXPECT_EQ(world_.peer(node).outcomes.at(token).code, OutcomeCode::kOk);
        EXPECT_LE(now_ms() - sent_ms, allowed_ms(node)) << "node " << node;
        return true;
      });
      return open.empty();
    };
    for (uint64_t i = 0; i < kSteadyRequests; ++i) {
      const NodeId node = i % node_count() + 1;
      open.emplace_back(submit(node, operation), node, now_ms());
      run_until(collect, GetParam() / 50);
    }
    EXPECT_TRUE(run_until(collect));
  }
  /// Increments the key at the nodes concurrently, until the condition holds.
  void increment_until(const std::vector<NodeId>& nodes, const std::function<bool()>& is_done) {
    std::vector<ClientToken> tokens;
    for (const uint64_t end_ms = now_ms() + 15'000; !is_done() && now_ms() < end_ms; pass_ms(20)) {
      tokens.push_back(submit(nodes[tokens.size() % nodes.size()], increment()));
    }
    EXPECT_TRUE(is_done());
    for (const ClientToken token : tokens) {
      ASSERT_EQ(await(token).code, OutcomeCode::kOk);
    }
    count_ += static_cast<int64_t>(tokens.size());
    EXPECT_EQ(run(nodes.front(), increment()).integer, ++count_);
  }

  static constexpr uint64_t kSteadyRequests = 300;
  int64_t count_ = 0;
};

INSTANTIATE_TEST_SUITE_P(RoundTrips, DistantSites, testing::Values(60, 150, 300),
                         testing::PrintToStringParamName());

TEST_P(DistantSites, ConcurrentCommandsDoNotWaitForEachOther) {
  start_sites();
  const uint64_t elections = total(&core::ShardMetrics::leader_elections);
  expect_no_queueing(increment());
  EXPECT_EQ(read(1), std::to_string(kSteadyRequests));
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), elections);
  EXPECT_EQ(total(&core::ShardMetrics::leader_retries), 0U);
}

TEST_P(DistantSites, CommandsThatWriteNothingDoNotWaitForEachOther) {
  start_sites({.nodes = {1, 1, 1}});
  expect_no_queueing(modify(StringCall::kGetDelete));
}

TEST_P(DistantSites, FirstCommandAfterAnOutageNeedsNoElection) {
  start_sites({.nodes = {3, 4}, .replicas = {3, 3}});
  cut_off();
  pass_ms(3000);
  heal();
  // The leaders' exchanges follow the repair. Until they end, a key's first use has to fetch it.
  for (NodeId node = 1; node <= node_count(); ++node) {
    const std::string other = site_of(node) == kEast ? "west" : "east";
    ASSERT_TRUE(run_until(
        [&] { return shard(node).site_backlogs()[other].partitions_to_repair == 0; }, 20'000));
  }
  pass_ms(5000);
  EXPECT_LE(elapsed_ms(7, increment()), allowed_ms(7));
  EXPECT_LE(elapsed_ms(2, increment(kOther)), allowed_ms(2));
}

TEST_P(DistantSites, CommandsExecuteOnceAndInOrderWhileTheirKeyMovesToANewLayer) {
  start_sites({.nodes = {1, 1, 1}});
  std::vector<std::pair<NodeId, ClientToken>> sent;
  const auto send_for_ms = [&](uint64_t duration_ms) {
    for (const uint64_t end_ms = now_ms() + duration_ms; now_ms() < end_ms; pass_ms(10)) {
      const NodeId node = sent.size() % node_count() + 1;
      sent.emplace_back(node, submit(node, increment(), /*connection=*/1));
    }
  };
  send_for_ms(3 * GetParam());
  Keyspace keyspace;
  keyspace.pattern = increment().key.key;
  keyspace.leader_datacenter = "east";
  ++world_.cluster_config.epoch;
  ASSERT_TRUE(put_keyspace(world_.cluster_config.keyspaces, keyspace));
  ASSERT_TRUE(membership::add_layers(&world_.cluster_config));
  for (auto& peer : world_.peers) {
    world_.install_config(*peer);
    send_for_ms(GetParam() / 2);
  }
  send_for_ms(12 * GetParam());

  std::map<NodeId, int64_t> latest;
  for (const auto& [node, token] : sent) {
    const Outcome outcome = await(token);
    ASSERT_EQ(outcome.code, OutcomeCode::kOk) << "request " << token;
    ASSERT_GT(outcome.integer, std::exchange(latest[node], outcome.integer));
  }
  EXPECT_EQ(std::max({latest[1], latest[2], latest[3]}), std::ssize(sent));
}

TEST_P(DistantSites, CommandsSucceedFromTheMomentOfHealing) {
  start_sites();
  cut_off();
  pass_ms(3000);
  heal();
  increment_until({4, 2, 6, 1}, [this, end_ms = now_ms() + 2000] { return now_ms() > end_ms; });
}

TEST_P(DistantSites, LeadershipLeavesAFailedSiteAndReturnsUnderLoad) {
  start_sites({.nodes = {1, 1, 1}});
  kill(1);
  increment_until({2, 3}, [this] { return leader() == 2; });
  mark_down(1);
  restart(1);
  increment_until({1, 2, 3}, [this] { return leader() == 1; });
}

TEST_P(DistantSites, LeadershipReturnsFromASiteThatHoldsTheMajority) {
  start_sites({.nodes = {1, 2}});
  cut_off(kEast);
  increment_until({2, 3}, [this] { return leader() == 2; });
  heal();
  increment_until({2, 3}, [this] { return leader() == 1; });
}

TEST_P(DistantSites, LeadershipFollowsThePreferenceListWithoutRequests) {
  start_sites();
  kill(1);
  mark_down(1);
  EXPECT_TRUE(run_until([this] { return leader() == 2; }));
  pass_ms(5000);
  restart(1);
  EXPECT_TRUE(run_until([this] { return leader() == 1; }));
  pass_ms(20'000);
  wan_messages_ = 0;
  pass_ms(3000);
  EXPECT_EQ(wan_messages_, 0U);
}

TEST_P(DistantSites, ConflictingTransactionsAcrossSitesSucceed) {
  start_sites();
  std::vector<ClientToken> tokens;
  for (NodeId node = 1; node <= node_count(); ++node) {
    const size_t home = node % 2 == 0 ? 0 : kWestKey;
    tokens.push_back(submit(node, procedure({increment(home), increment(kWestKey - home)}, home)));
  }
  for (const ClientToken token : tokens) {
    ASSERT_TRUE(run_until([&] { return is_answered(token); }, 60'000));
    EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  }
  EXPECT_EQ(run(1, increment()).integer, 7);
}

TEST_P(DistantSites, GlobalSetFromASiteWithoutReplicasGoesStraightToTheLeader) {
  start_sites({.nodes = {3, 3, 1}, .replicas = {2, 1, 0}, .scope = QuorumScope::kGlobal});
  EXPECT_LE(elapsed_ms(7, set("v")), allowed_ms(1));
}

using PipelinedLog = SiteCluster;

TEST_F(PipelinedLog, EachEntryNeedsItsOwnMajority) {
  start();
  const ClientToken first = submit(1, increment());
  pass_ms(10);
  drops_ = [this](NodeId from, NodeId to, const Message& message) {
    return site_of(from) != site_of(to) && carries_entries(message);
  };
  const ClientToken second = submit(1, increment());
  EXPECT_EQ(await(first).integer, 1);
  pass_ms(200);
  EXPECT_FALSE(is_answered(second));
  EXPECT_EQ(shown(stored(1)), "1");
  heal();
  EXPECT_EQ(await(second).integer, 2);
}

TEST_F(PipelinedLog, RetryFindsItsReplyInAnyUncommittedEntry) {
  start();
  bool is_lost = false;
  drops_ = [&](NodeId, NodeId, const Message& message) {
    return leader_body<ExecuteReply>(message) != nullptr && !std::exchange(is_lost, true);
  };
  const ClientToken retried = submit(4, modify(StringCall::kGetDelete));
  ASSERT_TRUE(run_until([&] { return is_lost; }));
  delay([](NodeId, NodeId, const Message& message) {
    return leader_body<AppendReply>(message) != nullptr;
  });
  submit(1, increment());
  pass_ms(10);
  submit(1, increment());
  pass_ms(400);
  heal();
  EXPECT_EQ(await(retried).code, OutcomeCode::kOk);
  EXPECT_EQ(run(1, increment()).integer, 3);
}

}  // namespace
}  // namespace kindred::site_test

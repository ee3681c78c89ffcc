// The barrier of a flush on real shards, whose nodes learn of each step at different times.

#include <gtest/gtest.h>

#include "replication/membership/changes/key_edits.h"
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

class FlushScenario : public TransactionCluster {
 protected:
  /// Installs the next configuration on the nodes that take part, one hop apart.
  void commit(NodeId barrier) {
    membership::set_barrier(barrier, &world_.cluster_config);
    for (NodeId node = kNodes; node > absent_.size(); --node) {
      world_.install_config(world_.peer(node));
      hop();
    }
  }
  /// Does what FlushCoordinator does, and lets the shards run between its steps.
  void flush() {
    ++world_.cluster_config.epoch;
    commit(/*barrier=*/3);
    Stamp highest = stamp_at_ms(world_.now.cluster_ms);
    for (NodeId node = kNodes; node > absent_.size(); --node) {
      std::optional<Stamp> answer;
      ASSERT_TRUE(run_until([&] {
        answer = shard(node).highest_stamp(absent_, world_.now);
        world_.peer(node).end_turn();
        return answer.has_value();
      }));
      highest = std::max(highest, *answer);
    }
    pass_ms(50);
    ++world_.cluster_config.epoch;
    membership::flush_databases(kAllDatabases, highest + 1, &world_.cluster_config);
    commit(/*barrier=*/0);
  }
  /// Makes node 1 miss the flush. Like a process that was paused, it still believes that it leads.
  void lose_first_node() {
    absent_ = {1};
    world_.pulls_configs = false;
    isolate(1);
    for (NodeId node = 2; node <= kNodes; ++node) {
      shard(node).set_alive(1, false, world_.now);
    }
  }
  void return_first_node() {
    world_.install_config(world_.peer(1));
    heal();
  }

  std::vector<NodeId> absent_;
};

/// The parameter is the number of hops that the transactions make before the flush begins.
class FlushDuringTransaction : public FlushScenario, public testing::WithParamInterface<int> {
 protected:
  static constexpr int kBefore = 10;
  static constexpr int kConcurrent = 4;

  void begin_transactions() {
    for (int i = 0; i < kBefore; ++i) {
      run(3, increment_all());
    }
    for (int i = 0; i < kConcurrent; ++i) {
      submit(3, increment_all());
    }
    for (int hops = 0; hops < GetParam(); ++hops) {
      hop();
    }
  }
  /// The counters are equal, and nothing was computed from their values before the flush.
  void expect_whole_transactions() {
    pass_ms(3000);
    const int64_t count = run(3, increment_all()).integer;
    EXPECT_LE(count, kConcurrent + 1);
    const std::string text = std::to_string(count);
    EXPECT_EQ(read_all(), text + " " + text + " " + text);
  }
};

TEST_P(FlushDuringTransaction, KeepsAllOrNothingOfEach) {
  begin_transactions();
  flush();
  expect_whole_transactions();
}

TEST_P(FlushDuringTransaction, KeepsAllOrNothingOfThoseOfAFailedLeader) {
  begin_transactions();
  lose_first_node();
  flush();
  return_first_node();
  expect_whole_transactions();
}

INSTANTIATE_TEST_SUITE_P(Hops, FlushDuringTransaction, testing::Range(0, 24));

TEST_F(FlushScenario, ALeaderThatMissedTheFlushCommitsNothingOnTheOldData) {
  run(1, set("41"));
  run(1, increment());
  pass_ms(1000);
  lose_first_node();
  flush();
  const ClientToken late = submit(1, increment());
  pass_ms(10);
  return_first_node();
  EXPECT_EQ(await(late).integer, 1);
  EXPECT_EQ(read(3), "1");
}

TEST_F(FlushScenario, ALeaderThatMissedTheFlushAndCrashedLeavesNoEntry) {
  run(1, set("41"));
  pass_ms(1000);
  membership::ClusterConfig known = world_.cluster_config;
  lose_first_node();
  flush();
  world_.now.cluster_ms += 10;
  submit(1, increment());
  pass_ms(10);
  std::swap(world_.cluster_config, known);
  world_.restart(1);
  std::swap(world_.cluster_config, known);
  return_first_node();
  EXPECT_EQ(run(1, increment()).integer, 1);
}

TEST_F(FlushScenario, AFollowerReportsTheTimestampsOfPreparedTransactions) {
  submit(1, increment_all());
  run_until_prepared();
  EXPECT_GE(shard(3).highest_stamp({}, world_.now), shard(4).highest_stamp({}, world_.now));
}

TEST_F(FlushScenario, RequestsBehindAnAbandonedBarrierFailWithNothingApplied) {
  ++world_.cluster_config.epoch;
  commit(/*barrier=*/3);
  EXPECT_EQ(await(submit(3, increment_all())).code, OutcomeCode::kKeyInDoubt);
  ++world_.cluster_config.epoch;
  commit(/*barrier=*/0);
  EXPECT_EQ(read_all(), "nil nil nil");
}

}  // namespace
}  // namespace kindred::leader_test

// Requests at the leader beside writes that bypass the log, such as DPUT (docs/design/leader.md).
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class DirectWrites : public LeaderCluster {
 protected:
  /// Has nodes 2 and 3 acknowledge a DPUT, while the leader, node 1, hears nothing at all.
  void put_behind_leader(std::string_view value, size_t key = 0) {
    world_.drops = [](NodeId, NodeId to, const Message&) { return to == 1; };
    const uint64_t began_us = world_.now.mono_us;
    run(2, put(value, key));
    EXPECT_EQ(world_.now.mono_us, began_us) << "the DPUT has waited for the leader";
    hop();
    // The hint for the leader is never delivered either.
    world_.drops = [](NodeId, NodeId to, const Message& message) {
      return to == 1 && std::holds_alternative<Replicate>(message);
    };
  }
  /// Makes the leader ask for reports before each request.
  void start_checking() {
    run(2, put("1", 2));
    pass_ms(10);
  }
  uint64_t elections() { return total(&core::ShardMetrics::leader_elections); }
  int hops_of(const Operation& operation) {
    const ClientToken token = submit(1, operation);
    int hops = 0;
    for (; !is_answered(token) && hop(); ++hops) {
    }
    EXPECT_TRUE(is_answered(token));
    pass_ms(10);
    return hops;
  }
};

/// The parameter says whether the leader has seen a direct write before.
class MissedPut : public DirectWrites, public testing::WithParamInterface<bool> {
 protected:
  MissedPut() {
    // The leader then holds the key in memory, and has merged its partition.
    run(1, procedure({get()}));
    pass_ms(50);
    if (GetParam()) {
      start_checking();
    }
    elections_ = elections();
    put_behind_leader("10");
  }
  void TearDown() override {
    EXPECT_TRUE(!GetParam() || elections() == elections_) << "a checking leader keeps its term";
  }

  uint64_t elections_ = 0;
};

TEST_P(MissedPut, IsSeenByAScriptThatOnlyReads) {
  EXPECT_EQ(shown(run(1, procedure({get()})).state), "10");
}

TEST_P(MissedPut, IsSeenByAScriptThatWritesAnotherKey) {
  EXPECT_EQ(shown(run(4, procedure({increment(kOther), get()})).state), "10");
  EXPECT_EQ(read(3, kOther), "1");
}

TEST_P(MissedPut, IsSeenByAReadBehindAWrite) {
  submit(1, increment(kOther), /*connection=*/1);
  EXPECT_EQ(shown(await(submit(1, get(), /*connection=*/1)).state), "10");
}

TEST_P(MissedPut, IsSeenByAnIncrement) {
  EXPECT_EQ(run(1, increment()).integer, 11);
  EXPECT_EQ(run(3, get()).state.siblings.size(), 1U);
}

TEST_P(MissedPut, IsSeenByACommandThatOutlastsItsLeadersIsolation) {
  isolate(1);
  const ClientToken token = submit(1, increment());
  pass_ms(400);
  heal();
  EXPECT_EQ(await(token).integer, 11);
  elections_ = elections();
}

TEST_P(MissedPut, IsSeenAfterItsOnlyReachableReplicaHasRestarted) {
  world_.restart(3);
  break_link(1, 2);
  EXPECT_EQ(run(1, increment()).integer, 11);
}

INSTANTIATE_TEST_SUITE_P(AfterOthers, MissedPut, testing::Bool());

TEST_F(DirectWrites, TheFirstOnAnotherKeyCostsNoElection) {
  const uint64_t before = elections();
  put_behind_leader("10", kOther);
  EXPECT_EQ(run(1, increment()).integer, 1);
  EXPECT_EQ(elections(), before);
}

TEST_F(DirectWrites, CostARoundTripOnlyWhileTheyAreInUse) {
  run(1, increment());
  pass_ms(100);
  EXPECT_EQ(hops_of(increment()), 2);
  start_checking();
  EXPECT_EQ(hops_of(increment()), 4);
  pass_ms(11'000);
  EXPECT_EQ(hops_of(increment()), 2);
}

TEST_F(DirectWrites, OneThatWasUnfinishedAtTheFirstCheckIsSeenOnceAcknowledged) {
  start_checking();
  // Node 2 names the write, but the leader's check reaches only node 3, which lacks it so far.
  world_.drops = [](NodeId from, NodeId to, const Message& message) {
    return to == 1 && (std::holds_alternative<Replicate>(message) ||
                       (from == 2 && !std::holds_alternative<LeaderMessage>(message)));
  };
  delay([](const Message& message) { return std::holds_alternative<Replicate>(message); });
  const ClientToken write = submit(2, put("10"));
  run(1, increment(kOther));
  EXPECT_EQ(shown(run(1, procedure({get()})).state), "nil");
  const auto drops = world_.drops;
  heal();
  world_.drops = drops;
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  // Now only node 2 reports, and it has nothing new.
  world_.drops = [](NodeId from, NodeId to, const Message& message) {
    return to == 1 && (from == 3 || std::holds_alternative<Replicate>(message));
  };
  EXPECT_EQ(shown(run(1, procedure({get()})).state), "10");
}

TEST_F(DirectWrites, OneThatOnlyTheLeaderHeldSurvivesItOnceACommandHasReadIt) {
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return std::holds_alternative<Replicate>(message);
  };
  submit(1, put("seen"));
  EXPECT_EQ(shown(run(4, procedure({increment(kOther), get()})).state), "seen");
  take_down(1);
  EXPECT_EQ(read(2), "seen");
}

TEST_F(DirectWrites, OneThatSpansAnElectionIsSentAgain) {
  // Node 3 stores the write and stays in the old term. Node 2 gets it in the new one.
  world_.drops = [](NodeId from, NodeId to, const Message& message) {
    return (from == 3 && to == 1) || (to == 3 && std::holds_alternative<LeaderMessage>(message));
  };
  world_.restart(1);
  run(1, increment(kOther));
  int sent = 0;
  world_.observe = [&sent](NodeId, const Message& message) {
    sent += std::holds_alternative<ReplicateAck>(message) ? 1 : 0;
  };
  run(3, put("10"));
  EXPECT_EQ(sent, 2);
  EXPECT_EQ(run(1, increment()).integer, 11);
}

TEST_F(DirectWrites, ASloppySetWaitsForNoLeaderAndPrecedesLaterCommands) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  run(1, increment());
  pass_ms(100);
  isolate(1);
  const uint64_t began_us = world_.now.mono_us;
  run(2, set("10"));
  EXPECT_EQ(world_.now.mono_us, began_us);
  hop();
  heal();
  EXPECT_EQ(run(1, increment()).integer, 11);
}

}  // namespace
}  // namespace kindred::leader_test

// Tests of atomic commands on keys with local scope (docs/design/datacenters.md).
#include <set>
#include <string>
#include <vector>

#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

class SiteAtomic : public SiteCluster {
 protected:
  static constexpr uint64_t kOneTripMs = 75;
  static constexpr uint64_t kTwoTripsMs = 135;

  Operation on_list(calls::TypedCall request, size_t key = 0) const {
    request.type = kTypeList;
    return typed(request, key);
  }
  Operation push(std::string_view job, size_t key = 0) const {
    return on_list({.what = calls::What::kPush, .arguments = {job}}, key);
  }
  Operation pop_last(size_t key = 0) const {
    return on_list({.what = calls::What::kPopLast, .integer = 1}, key);
  }
  void fill_paged_list(size_t key = 0) {
    run(1, on_list({.what = calls::What::kPush,
                    .arguments = std::vector<std::string_view>(600, "old element")},
                   key));
    pass_ms(1000);
  }
  static bool returns(const Outcome& popped, std::string_view job) {
    return popped.value.bytes().find(job) != std::string_view::npos;
  }

  /// Keeps writes, hints and anti-entropy from crossing the WAN. The log is not affected.
  void lose_background_writes() {
    drops_ = [this](NodeId from, NodeId to, const Message& message) {
      return site_of(from) != site_of(to) && is_background(message);
    };
  }
  static bool is_background(const Message& message) {
    return std::holds_alternative<Replicate>(message) || std::holds_alternative<TreeFetch>(message);
  }
  /// Keeps all log entries from a node, which must not be needed for a majority.
  void lose_entries_to(NodeId node) {
    drops_ = [node](NodeId, NodeId to, const Message& message) {
      return to == node && leader_body<AppendRequest>(message) != nullptr;
    };
  }
};

TEST_F(SiteAtomic, TakesOneOrTwoRoundTripsAfterALocalWrite) {
  start({.nodes = {4, 4}, .replicas = {3, 3}});
  for (NodeId node = 1; node <= node_count(); ++node) {
    run(node, set("5"));
    EXPECT_LT(elapsed_ms(node, increment()), site_of(node) == kEast ? kOneTripMs : kTwoTripsMs);
    EXPECT_EQ(read(node), "6") << node;
  }
}

TEST_F(SiteAtomic, SeesALocalWriteThatNeverCrossedTheWan) {
  start();
  lose_background_writes();
  run(5, set("5"));
  EXPECT_EQ(run(5, increment()).integer, 6);
  run(5, modify(Modification::kDelete));
  EXPECT_EQ(run(6, increment()).integer, 1);
}

TEST_F(SiteAtomic, PipelineKeepsItsOrder) {
  start();
  lose_background_writes();
  std::vector<ClientToken> tokens;
  for (const Operation& operation :
       {set("5"), increment(), increment(), get(), set("1"), increment()}) {
    tokens.push_back(submit(5, operation, 1));
  }
  EXPECT_EQ(await(tokens[1]).integer, 6);
  EXPECT_EQ(await(tokens[2]).integer, 7);
  EXPECT_EQ(shown(await(tokens[3]).state), "7");
  EXPECT_EQ(await(tokens[5]).integer, 2);
}

TEST_F(SiteAtomic, PipelinedCommandsShareTheirRoundTrips) {
  start();
  for (size_t i = 0; i < 90; ++i) {
    submit(5, increment(i % 3 / 2), 1);
  }
  EXPECT_LT(elapsed_ms(5, increment(), 1), kTwoTripsMs);
  EXPECT_EQ(read(5), "61");
}

TEST_F(SiteAtomic, UndeclaredKeysInAllPartitionsIncludeLocalWrites) {
  start();
  lose_background_writes();
  for (const NodeId node : {2, 5}) {
    run(node, set("10", kOther));
    run(node, set("20", kWestKey));
    run(node, procedure({increment(kOther), increment(kWestKey)}));
    EXPECT_EQ(read(node, kOther), "11");
    EXPECT_EQ(read(node, kWestKey), "21");
  }
}

TEST_F(SiteAtomic, UndeclaredKeyCostsARoundTripOnlyAfterALocalWrite) {
  start();
  const Operation script = procedure({increment(kOther)});
  for (int round = 0; round < 2; ++round) {
    run(5, script);
    pass_ms(2000);
    EXPECT_LT(elapsed_ms(5, script), kTwoTripsMs);
    lose_background_writes();
    run(5, set("10", kOther));
    EXPECT_EQ(run(5, script).integer, 11);
    heal();
    pass_ms(8000);
  }
}

TEST_F(SiteAtomic, ReplyWaitsUntilTheSiteHasTheResult) {
  start({.nodes = {1, 1, 1}});
  fill_paged_list(kWestKey);
  lose_entries_to(3);
  run(3, increment());
  EXPECT_EQ(read(3), "1");
  run(3, procedure({increment(kOther), pop_last(kWestKey)}));
  EXPECT_EQ(read(3, kOther), "1");
  EXPECT_EQ(stored(3, kWestKey).siblings.size(), 599U);
}

TEST_F(SiteAtomic, ForwardedCommandWaitsForASiteThatItsCoordinatorTakesForDown) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start({.nodes = {3, 1}});
  run(4, increment());
  drops_ = [](NodeId, NodeId to, const Message& message) {
    return to == 4 && (leader_body<AppendRequest>(message) != nullptr || is_background(message));
  };
  // Node 4 sees no majority, so it forwards the command to node 3.
  shard(4).set_alive(1, false, world_.now);
  shard(4).set_alive(2, false, world_.now);
  shard(3).set_alive(4, false, world_.now);
  const Outcome outcome = await(submit(4, increment()));
  EXPECT_TRUE(outcome.code != OutcomeCode::kOk || shown(stored(4)) == "2");
}

TEST_F(SiteAtomic, RetryAtANewLeaderStillWaitsForTheSite) {
  start({.nodes = {2, 2, 1}});
  drops_ = [](NodeId from, NodeId to, const Message& message) {
    return to == 5 && (leader_body<AppendRequest>(message) != nullptr || is_background(message) ||
                       (from == 1 && leader_body<ExecuteReply>(message) != nullptr));
  };
  const ClientToken single = submit(5, increment());
  const ClientToken script = submit(5, procedure({increment(kOther)}));
  ASSERT_TRUE(run_until([&] { return shown(stored(2, kOther)) == "1"; }));
  kill(1);
  mark_down(1);
  EXPECT_EQ(await(single).integer, 1);
  EXPECT_EQ(shown(stored(5)), "1");
  EXPECT_EQ(await(script).integer, 1);
  EXPECT_EQ(shown(stored(5, kOther)), "1");
}

TEST_F(SiteAtomic, FailsWithoutAMajorityAndThenSeesTheWritesOfTheOutage) {
  start();
  cut_off();
  const uint64_t began_ms = now_ms();
  EXPECT_EQ(await(submit(5, increment())).code, OutcomeCode::kNoReplicas);
  EXPECT_LT(now_ms() - began_ms, 15U);
  run(5, set("5"));
  heal();
  EXPECT_EQ(run(5, increment()).integer, 6);
}

TEST_F(SiteAtomic, StalledCommandDoesNotDelayOtherConnections) {
  start();
  black_hole();
  const ClientToken stalled = submit(1, increment(), 1);
  pass_ms(10);
  EXPECT_LT(elapsed_ms(1, set("5"), 2) + elapsed_ms(1, get(), 2), 15U);
  EXPECT_NE(await(stalled).code, OutcomeCode::kOk);
}

TEST_F(SiteAtomic, LocalWriteQuorumDoesNotApplyToTheLog) {
  config_.quorum.write = 3;
  start({.nodes = {1, 1, 1}});
  cut_off(kNorth);
  EXPECT_EQ(run(2, increment()).integer, 1);
}

TEST_F(SiteAtomic, ValueThatWasReadSurvivesTheLossOfItsSite) {
  start({.nodes = {1, 1, 1}});
  fill_paged_list();
  lose_background_writes();
  run(1, push("job"));
  run(1, set("5", kOther));
  run(1, procedure({get(), get(kOther)}));
  kill(1);
  mark_down(1);
  EXPECT_TRUE(returns(run(2, pop_last()), "job"));
  EXPECT_EQ(run(2, increment(kOther)).integer, 6);
}

TEST_F(SiteAtomic, ConstantPushesNeitherDelayNorRepeatPops) {
  start();
  for (const bool is_paged : {false, true}) {
    if (is_paged) {
      fill_paged_list();
    }
    std::vector<ClientToken> pops;
    for (size_t i = 0; i < 60; ++i) {
      const NodeId node = i % 2 == 0 ? 2 : 5;
      run(node, push("job " + std::to_string(i)));
      pops.push_back(submit(node, pop_last()));
      pass_ms(10);
      EXPECT_TRUE(i < 13 || is_answered(pops[i - 13])) << i;
    }
    std::set<std::string> jobs;
    for (const ClientToken token : pops) {
      const Outcome popped = await(token);
      EXPECT_TRUE(returns(popped, "job") && jobs.emplace(popped.value.bytes()).second);
    }
    pass_ms(500);
    EXPECT_TRUE(replicas_agree());
  }
}

TEST_F(SiteAtomic, ReadAfterWatchIsNotOlderThanTheWatchedVersion) {
  start();
  drops_ = [](NodeId, NodeId to, const Message& message) {
    return to > 4 && (leader_body<AppendRequest>(message) != nullptr || is_background(message));
  };
  run(1, increment());
  ASSERT_TRUE(run_until([&] { return shown(stored(4)) == "1"; }));
  black_hole();
  Operation watch = get();
  watch.flags = op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
  EXPECT_TRUE(run(4, watch).strict);
  kill(4);
  mark_down(4);
  EXPECT_EQ(read(5), "1");
}

TEST_F(SiteAtomic, RolledBackTransactionBringsItsSiteUpToDate) {
  start();
  lose_background_writes();
  run(1, set("new"));
  procedure_ending_ = Procedure::Status::kRollback;
  run(5, procedure({get(), set("discarded")}));
  EXPECT_EQ(read(5), "new");
}

TEST_F(SiteAtomic, ReadOfAReapedLocalDeletionLogsNothing) {
  config_.tombstone_grace_ms = config_.hint_ttl_ms = 100;
  start();
  run(2, set("local"));
  run(2, modify(Modification::kDelete));
  pass_ms(5000);
  procedure_ending_ = Procedure::Status::kRollback;  // The leader keeps the key, but logs nothing.
  for (int round = 0; round < 200 && total(&core::ShardMetrics::reaped_keys) < 6; ++round) {
    submit(1, procedure({get()}));
    shard(1).start_reaping(world_.now);
    pass_ms(20);
  }
  ASSERT_EQ(total(&core::ShardMetrics::reaped_keys), 6U);
  procedure_ending_ = Procedure::Status::kCommit;
  const uint64_t entries = total(&core::ShardMetrics::leader_entries);
  EXPECT_EQ(shown(run(1, procedure({get()})).state), "nil");
  EXPECT_EQ(total(&core::ShardMetrics::leader_entries), entries);
}

}  // namespace
}  // namespace kindred::site_test

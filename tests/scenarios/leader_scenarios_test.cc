// The cost, quorums and procedures of a partition's leader (docs/design/leader.md).
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

using Leader = LeaderCluster;

TEST_F(Leader, CommandTakesOneRoundTripPlusForwarding) {
  for (NodeId node = 1; node <= 4; ++node) {
    const ClientToken token = submit(node, increment());
    int hops = 0;
    while (!is_answered(token) && hop()) {
      ++hops;
    }
    ASSERT_TRUE(is_answered(token));
    EXPECT_EQ(hops, node == 1 ? 2 : 4);
    EXPECT_EQ(await(token).integer, static_cast<int64_t>(node));
  }
}

TEST_F(Leader, RequestsThatArriveDuringACommitShareTheNextEntry) {
  const uint64_t before = total(&core::ShardMetrics::leader_entries);
  submit(1, increment());
  hop();
  std::vector<ClientToken> tokens;
  for (int i = 0; i < 50; ++i) {
    tokens.push_back(submit(1, increment()));
    world_.end_turns();
  }
  int64_t expected = 1;
  for (const ClientToken token : tokens) {
    EXPECT_EQ(await(token).integer, ++expected);
  }
  EXPECT_EQ(total(&core::ShardMetrics::leader_entries), before + 2);
}

TEST_F(Leader, IdlePartitionSendsNothing) {
  run(4, increment());
  pass_ms(2000);
  world_.messages = 0;
  pass_ms(30'000);
  EXPECT_EQ(world_.messages, 0U);
  for (NodeId node = 1; node <= kNodes; ++node) {
    EXPECT_FALSE(shard(node).needs_tick()) << node;
    EXPECT_EQ(shown(stored(node)), node <= 3 ? "1" : "nil");
  }
  EXPECT_EQ(run(4, increment()).integer, 2);
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), 1U);
}

TEST_F(Leader, CommandThatWritesNothingIsNotLogged) {
  const uint64_t before = world_.peer(2).stores;
  EXPECT_FALSE(run(4, modify(Modification::kDelete)).applied);
  EXPECT_EQ(world_.peer(2).stores, before);
}

TEST_F(Leader, WriteToASmallHashSendsOnlyTheField) {
  for (int field = 0; field < 20; ++field) {
    run(1, set_field(std::to_string(field), std::string(2000, 'v')));
  }
  pass_ms(1000);
  world_.bytes = 0;
  run(1, set_field("7", "short"));
  pass_ms(1000);
  EXPECT_LT(world_.bytes, 2000U);
  EXPECT_TRUE(stored(1) == stored(3));
}

TEST_F(Leader, ReplicaThatSkippedADeltaLosesNothing) {
  run(1, set_field("a", "1"));
  pass_ms(100);
  take_down(3);
  run(1, set_field("b", "2"));
  pass_ms(2000);
  heal();
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return !std::holds_alternative<LeaderMessage>(message);
  };
  run(1, set_field("c", "3"));
  pass_ms(200);
  EXPECT_EQ(merge(stored(1), stored(3)).siblings.size(), 3U);
  heal();
  pass_ms(15'000);
  EXPECT_TRUE(stored(1) == stored(3));
}

TEST_F(Leader, WriteQuorumOfOneToleratesAFailedReplica) {
  configure_quorum({.read = 1, .write = 1});
  for (NodeId down = 1; down <= 3; ++down) {
    take_down(down);
    EXPECT_EQ(run(4, increment()).integer, static_cast<int64_t>(down));
    run(4, set("v", kOther));
    heal();
  }
}

TEST_F(Leader, WriteQuorumOfThreeWaitsForEveryReplica) {
  Operation everywhere = increment();
  everywhere.quorum.w = 3;
  EXPECT_EQ(run(4, everywhere).integer, 1);
  world_.peer(3).stalls_log = true;
  const ClientToken token = submit(4, everywhere);
  pass_ms(10);
  EXPECT_EQ(run(5, increment(kOther)).integer, 1);
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumWrite);
  take_down(3);
  EXPECT_EQ(await(submit(4, everywhere)).code, OutcomeCode::kNoReplicas);
  EXPECT_EQ(read(4), "2");
}

TEST_F(Leader, DurableWriteSyncsTheLog) {
  core::ShardConfig config;
  config.durability = Durability::kLogged;
  configure(config);
  Operation operation = increment();
  run(4, operation);
  EXPECT_EQ(world_.peer(2).log_durability, Durability::kLogged);
  operation.quorum.dw = 2;
  run(1, operation);
  EXPECT_EQ(world_.peer(2).log_durability, Durability::kSynced);
}

TEST_F(Leader, EntryIsInvisibleUntilAMajorityHasStoredIt) {
  world_.peer(2).stalls_log = world_.peer(3).stalls_log = true;
  const ClientToken first = submit(4, increment());
  const ClientToken second = submit(4, increment());
  EXPECT_EQ(await(first).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_EQ(await(second).code, OutcomeCode::kNoQuorumWrite);
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_TRUE(stored(node).never_written());
  }
}

TEST_F(Leader, MinorityAcceptsOnlyWritesThatMerge) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  take_down(2);
  take_down(3);
  EXPECT_EQ(await(submit(4, increment(kOther))).code, OutcomeCode::kNoReplicas);
  EXPECT_FALSE(run(4, set_field("a", "1")).strict);
  EXPECT_GT(total(&core::ShardMetrics::leaderless_requests), 0U);
  EXPECT_FALSE(run(1, set("5", kOther)).strict);
  heal();
  pass_ms(3000);
  EXPECT_EQ(run(4, set_field("a", "2")).integer, 0);
  EXPECT_EQ(run(4, increment(kOther)).integer, 6);
}

TEST_F(Leader, MinorityRefusesWritesWithoutSloppyQuorums) {
  take_down(2);
  take_down(3);
  EXPECT_EQ(await(submit(4, set_field("a", "1"))).code, OutcomeCode::kNoReplicas);
  EXPECT_EQ(await(submit(1, set("5"))).code, OutcomeCode::kNoReplicas);
  heal();
  EXPECT_EQ(run(4, increment()).integer, 1);
}

TEST_F(Leader, MinorityAcceptsOnlyVersionedRequestsByDefault) {
  configure_quorum({.sloppy = SloppyQuorum::kVersioned});
  for (const NodeId replica : {2, 3, 1}) {
    take_down(replica);
  }
  for (const Operation& command : {get(), set("5"), set_field("a", "1"), increment()}) {
    const Outcome refusal = await(submit(4, command));
    EXPECT_EQ(refusal.code, OutcomeCode::kNoReplicas);
    EXPECT_EQ(refusal.has_sloppy_quorum,
              types::leaderless_mode(command) == types::LeaderlessMode::kAdds);
  }
  Operation read = get();
  read.flags = op_flag::kWantState | op_flag::kVersioned;
  const Outcome nothing = run(4, read);
  EXPECT_TRUE(!nothing.strict && nothing.state.never_written());
  Operation put = set("5");
  put.kind = OpKind::kPut;
  EXPECT_FALSE(run(4, put).strict);
  EXPECT_EQ(shown(run(5, read).state), "5");
}

TEST_F(Leader, AtomicCommandSeesTheSloppyWritesOfAnOutage) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  run(4, set("5"));
  run(4, set("5", kOther));
  take_down(1);
  take_down(2);
  run(4, set("1000"));
  take_down(3);
  run(4, set("2000", kOther));
  heal();
  delay([](const Message& message) {
    const auto* write = std::get_if<Replicate>(&message);
    return write != nullptr && core::TableId::kind_of(write->id) == core::IdKind::kHandoff;
  });
  EXPECT_EQ(run(4, increment()).integer, 1001);
  EXPECT_EQ(run(4, increment(kOther)).integer, 2001);
}

TEST_F(Leader, ReplicaWithAReadOnlyDiskStopsLeading) {
  shard(1).set_storage(StorageFault::kReadOnly);
  EXPECT_EQ(run(1, increment()).integer, 1);
  EXPECT_EQ(shard(1).metrics().led_partitions, 0U);
}

TEST_F(Leader, ProcedureCommitsAllItsKeysInOneEntry) {
  const uint64_t before = total(&core::ShardMetrics::leader_entries);
  world_.pending_loads_of_100 = 100;
  EXPECT_EQ(run(4, procedure({increment(), set("v", kOther), increment()})).integer, 2);
  EXPECT_EQ(total(&core::ShardMetrics::leader_entries), before + 1);
  take_down(1);
  EXPECT_EQ(read(2), "2");
  EXPECT_EQ(read(3, kOther), "v");
}

TEST_F(Leader, RollbackKeepsTheOtherWritesOfItsBatch) {
  procedure_ending_ = Procedure::Status::kRollback;
  submit(1, increment());
  const ClientToken rolled_back = submit(1, procedure({increment(kOther), increment()}));
  EXPECT_EQ(run(1, increment()).integer, 2);
  EXPECT_EQ(await(rolled_back).integer, 2);
  EXPECT_EQ(read(2, kOther), "nil");
}

TEST_F(Leader, MalformedProcedureFails) {
  EXPECT_NE(await(submit(4, modify(Modification::kProcedure))).code, OutcomeCode::kOk);
  EXPECT_EQ(run(4, increment()).integer, 1);
}

TEST_F(Leader, LongProcedureCausesNeitherTimeoutsNorElections) {
  procedure_ending_ = Procedure::Status::kSuspended;
  const ClientToken script = submit(4, procedure({increment()}));
  pass_ms(10);
  const ClientToken queued = submit(5, increment());
  pass_ms(3000);
  EXPECT_EQ(read(2), "nil");
  resume_procedure();
  EXPECT_EQ(await(script).integer, 1);
  EXPECT_EQ(await(queued).integer, 2);
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), 1U);
}

TEST_F(Leader, QueuedRequestsDoNotKeepOtherKeysInMemory) {
  const auto must_load_other_key = [this] {
    delay([](const Message&) { return true; });  // No entry commits, so only the executor loads.
    world_.pending_loads_of_100 = 100;
    world_.loads_under_way_max = 0;
    const ClientToken token = submit(1, increment(kOther));
    pass_ms(1);
    const bool has_loaded = world_.loads_under_way_max != 0;
    heal();
    EXPECT_EQ(await(token).code, OutcomeCode::kOk);
    pass_ms(10);
    return has_loaded;
  };
  shard(1).pause_procedures({1, 2, 3, 4, 5});  // The procedure stays in the queue.
  submit(4, procedure({increment()}));
  run(1, increment(kOther));
  pass_ms(10);
  EXPECT_FALSE(must_load_other_key());
  pass_ms(500);
  EXPECT_TRUE(must_load_other_key());
}

TEST_F(Leader, AQueuedRequestKeepsItsOwnKeysInMemory) {
  run(1, increment());
  declared_keys_ = {get().key};
  shard(1).pause_procedures({1, 2, 3, 4, 5});
  const ClientToken queued = submit(4, procedure({increment()}));
  pass_ms(500);
  delay([](const Message&) { return true; });  // No entry commits, so only the executor loads.
  world_.pending_loads_of_100 = 100;
  world_.loads_under_way_max = 0;
  shard(1).resume_procedures();
  pass_ms(10);
  EXPECT_EQ(world_.loads_under_way_max, 0U);
  heal();
  EXPECT_EQ(await(queued).integer, 2);
}

}  // namespace
}  // namespace kindred::leader_test

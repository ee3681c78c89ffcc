#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

class LocalQuorums : public SiteCluster {
 protected:
  static constexpr uint64_t kLocalMs = 10;

  Operation wait_for(int64_t replicas, const Dot& dot) {
    Operation wait = get();
    wait.kind = OpKind::kWaitForReplicas;
    wait.replicas_wanted = replicas;
    wait.context.covered.add_dot(dot);
    wait.quorum.timeout_ms = 400;
    return wait;
  }
  ScanPage scan(NodeId node, const std::string& within = "") {
    const ClientToken token = ++world_.tokens;
    const uint64_t cursor = uint64_t{get().key.slot} << ScanRequest::kHashBits;
    shard(node).submit_scan(token, {.cursor = cursor, .within = within}, world_.now);
    EXPECT_TRUE(run_until([&] { return world_.peer(node).pages.contains(token); }));
    return world_.peer(node).pages.at(token);
  }
  void set_scope_of_key(QuorumScope scope) {
    Keyspace keyspace;
    keyspace.pattern = get().key.key;
    keyspace.scope = scope;
    world_.cluster_config.keyspaces = {keyspace};
    install_cluster_config();
  }
  void begin_move(std::vector<NodeId> to) {
    membership::Move move;
    move.partition = kPartition;
    move.new_replicas = std::move(to);
    world_.cluster_config.moves = {move};
    advance_epoch();
    pass_ms(500);
  }
  void expect_local_answers() {
    for (NodeId node = 1; node <= node_count(); ++node) {
      const uint64_t began_ms = now_ms();
      EXPECT_TRUE(run(node, set(std::to_string(node))).strict);
      EXPECT_EQ(read(nodes_of(site_of(node)).back()), std::to_string(node));
      EXPECT_EQ(scan(node).keys.size(), 1U);
      EXPECT_LT(now_ms() - began_ms, kLocalMs) << "node " << node;
    }
  }
};

TEST_F(LocalQuorums, DoNotWaitForAnUncommittedEntry) {
  start({.nodes = {4, 4}, .replicas = {3, 3}});
  run(1, increment());
  black_hole();
  submit(1, increment());
  pass_ms(5);
  expect_local_answers();
}

TEST_F(LocalQuorums, DoNotWaitForARunningScript) {
  start({.nodes = {2, 1}});
  procedure_ending_ = Procedure::Status::kSuspended;
  submit(1, procedure({increment()}));
  pass_ms(200);
  black_hole();
  expect_local_answers();
}

TEST_F(LocalQuorums, KeepAPipelineInOrderWithoutTheLeader) {
  start();
  black_hole();
  const uint64_t began_ms = now_ms();
  std::vector<ClientToken> reads;
  for (int i = 0; i < 8; ++i) {
    submit(5, set("overwritten"), 1);
    submit(5, set(std::to_string(i)), 1);
    reads.push_back(submit(5, get(), 1));
  }
  for (size_t i = 0; i < reads.size(); ++i) {
    EXPECT_EQ(shown(await(reads[i]).state), std::to_string(i));
  }
  EXPECT_LT(now_ms() - began_ms, 30U);
}

TEST_F(LocalQuorums, CapTheNumbersInACommand) {
  start();
  black_hole();
  Operation write = set("v");
  write.quorum.w = write.quorum.pw = 6;
  EXPECT_LT(elapsed_ms(1, write), kLocalMs);
  EXPECT_EQ(shown(stored(3)), "v");
  write.quorum.w = 7;
  EXPECT_EQ(await(submit(1, write)).code, OutcomeCode::kQuorumTooLarge);
}

TEST_F(LocalQuorums, DoNotCountRemoteAcknowledgements) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start();
  black_hole_link(1, 2);
  black_hole_link(1, 3);
  EXPECT_EQ(await(submit(1, set("v"))).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(LocalQuorums, UseAnotherSiteIfTheirOwnHasTooFewReplicas) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start({.nodes = {2, 2}});
  kill(2);
  EXPECT_FALSE(run(1, set("undetected")).strict);
  EXPECT_EQ(read(1), "undetected");
  mark_down(2);
  EXPECT_LT(elapsed_ms(1, set("down")), 70U);
  EXPECT_EQ(read(1), "down");
  config_.quorum.sloppy = SloppyQuorum::kNo;
  configure(config_);
  EXPECT_EQ(await(submit(1, set("v"))).code, OutcomeCode::kNoReplicas);
}

TEST_F(LocalQuorums, ForwardToAnotherSiteIfTheOnlyReplicaFails) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start({.nodes = {2, 1}, .replicas = {1, 1}});
  run(2, set("before"));
  pass_ms(100);
  kill(1);
  EXPECT_EQ(read(2), "before");
  mark_down(1);
  EXPECT_FALSE(run(2, set("after")).strict);
  EXPECT_EQ(read(2), "after");
}

TEST_F(LocalQuorums, NeedTheOldAndNewReplicasOfTheSiteDuringAMove) {
  start({.nodes = {2, 1}, .replicas = {1, 1}});
  begin_move({2, 3});
  black_hole();
  expect_local_answers();
  black_hole_link(1, 2);
  EXPECT_EQ(await(submit(1, set("v"))).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(LocalQuorums, EndWhenASiteBeginsToLeave) {
  start();
  begin_move({1, 2, 3});
  run(4, set("v"));
  EXPECT_EQ(read(1), "v");
}

TEST_F(LocalQuorums, GlobalRequestsTakeOneRoundTrip) {
  start({.nodes = {4, 4}, .replicas = {3, 3}, .scope = QuorumScope::kGlobal, .round_trip_ms = 150});
  for (NodeId node = 1; node <= node_count(); ++node) {
    // A SET first travels to the leader, which is in the first site.
    EXPECT_EQ(elapsed_ms(node, set("v")) / 25, node <= 4 ? 6U : 12U) << "node " << node;
    pass_ms(150);
    EXPECT_EQ(elapsed_ms(node, get()) / 25, 6U) << "node " << node;
    Operation read_one = get();
    read_one.quorum.r = 1;
    EXPECT_LT(elapsed_ms(node, read_one), kLocalMs);
  }
}

TEST_F(LocalQuorums, ScanCoversAGlobalKeyspace) {
  start({.nodes = {1, 1, 1}});
  set_scope_of_key(QuorumScope::kGlobal);
  delay([](NodeId, NodeId to, const Message& message) {
    return to == 3 && std::holds_alternative<Replicate>(message);
  });
  run(1, set("v"));
  EXPECT_EQ(scan(3).keys.size(), 1U);
  black_hole(kNorth);
  EXPECT_TRUE(scan(3, "unrelated:*").ok);
}

TEST_F(LocalQuorums, ScanCoversALocalKeyspace) {
  start({.nodes = {1, 1, 1}, .scope = QuorumScope::kGlobal});
  set_scope_of_key(QuorumScope::kLocal);
  delay([](NodeId, NodeId, const Message& message) {
    return std::holds_alternative<Replicate>(message);
  });
  run(3, set("v"));
  EXPECT_EQ(scan(3).keys.size(), 1U);
}

TEST_F(LocalQuorums, WaitCountsAllSitesUntilItsTimeout) {
  start({.nodes = {4, 3}, .replicas = {3, 3}});
  EXPECT_EQ(run(4, wait_for(5, run(4, set("1")).dot)).integer, 5);
  black_hole();
  const Dot dot = run(4, set("2")).dot;
  EXPECT_EQ(run(4, wait_for(5, dot)).integer, 2);
  cut_off();
  const uint64_t began_ms = now_ms();
  submit(4, wait_for(5, dot), 1);
  EXPECT_EQ(run(4, wait_for(5, dot), 1).integer, 2);
  EXPECT_EQ((now_ms() - began_ms) / 100, 4U) << "the requests of one WAIT share its timeout";
}

}  // namespace
}  // namespace kindred::site_test

// Failures during two-phase commit (docs/design/transactions.md).
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/ring_plan.h"
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

class TransactionRecovery : public TransactionCluster {
 protected:
  /// Gives the key an N of its own, which splits its partition.
  void split_off(size_t key) {
    ++world_.cluster_config.epoch;
    Keyspace keyspace;
    keyspace.pattern = get(key).key.key;
    keyspace.replicas = 4;
    ASSERT_TRUE(put_keyspace(world_.cluster_config.keyspaces, keyspace));
    ASSERT_TRUE(membership::add_layers(&world_.cluster_config));
    membership::split_groups(&world_.cluster_config);
    for (auto& peer : world_.peers) {
      world_.install_config(*peer);
    }
  }
  /// Moves the partition through all phases, each after its bootstraps have ended.
  void move_partition(uint16_t partition, std::vector<NodeId> replicas) {
    membership::Move& move = world_.cluster_config.moves.emplace_back();
    move.partition = partition;
    move.phase = membership::MovePhase::kReadOld;
    move.new_replicas = replicas;
    advance_epoch();
    pass_ms(100);
    ASSERT_TRUE(run_until([&] {
      return std::ranges::all_of(replicas, [&](NodeId node) {
        return shard(node).replicas().at(partition).state == core::ReplicaState::kBootstrapped;
      });
    }));
    std::vector<NodeId> owners;
    for (uint16_t other = 0; other < exchange_test::kPartitions; ++other) {
      std::ranges::copy(other == partition ? replicas : world_.cluster_config.ring.owners(other),
                        std::back_inserter(owners));
    }
    world_.cluster_config.moves.clear();
    world_.cluster_config.ring = Ring::make(exchange_test::kPartitions, 3, 3, owners).value();
    advance_epoch();
  }
  /// The transaction is committed, and no step arrives until heal(). All nodes stay up.
  void commit_without_participants() {
    submit(3, increment_all());
    run_until_prepared();
    world_.drops = [](NodeId, NodeId, const Message& message) {
      const auto* request = leader_body<ExecuteRequest>(message);
      return request != nullptr && request->step != nullptr;
    };
    pass_ms(20);
  }
};

/// The parameter is the number of hops that a transaction makes before the fault.
class FaultDuringTransaction : public TransactionRecovery, public testing::WithParamInterface<int> {
 protected:
  ClientToken begin_at(NodeId node) {
    const ClientToken token = submit(node, increment_all());
    for (int hops = 0; hops < GetParam(); ++hops) {
      hop();
    }
    return token;
  }
  void expect_one_commit(const std::function<void()>& fault) {
    const ClientToken token = begin_at(3);
    fault();
    EXPECT_EQ(await(token).code, OutcomeCode::kOk);
    EXPECT_EQ(read_all(), "1 1 1");
    EXPECT_EQ(run(3, increment_all()).integer, 2);
    expect_idle_after_healing();
    EXPECT_EQ(read_all(), "2 2 2");
  }
  /// The client is connected to the coordinator, so no retry helps the participants.
  void expect_release_within_two_seconds(const std::function<void()>& fault) {
    begin_at(1);
    fault();
    const uint64_t failed_ms = now_ms();
    const int64_t value = run(3, increment(kRemote)).integer;
    EXPECT_EQ(run(3, increment(kThird)).integer, value);
    EXPECT_EQ(run(3, increment()).integer, value);
    EXPECT_LT(now_ms() - failed_ms, 2000U);
    expect_idle_after_healing();
  }
};

// A new leader would have to confirm every decision that is still in the log.
TEST_F(TransactionRecovery, ManyDecisionsCauseACheckpoint) {
  world_.peer(2).stalls_checkpoints = true;
  const auto requests_after = [this](int64_t commits) {
    while (run(1, increment_all()).integer < commits) {
    }
    return world_.peer(2).checkpoint_requests;
  };
  EXPECT_EQ(requests_after(400), 0U);
  EXPECT_GT(requests_after(600), 0U);
}

TEST_P(FaultDuringTransaction, LocksOfADeadCoordinatorAreReleased) {
  expect_release_within_two_seconds([this] { take_down(1); });
}

TEST_P(FaultDuringTransaction, LocksOfAnUnresponsiveCoordinatorAreReleased) {
  expect_release_within_two_seconds([this] { isolate(1); });
}

TEST_P(FaultDuringTransaction, AllNodesRestart) {
  expect_release_within_two_seconds([this] {
    for (NodeId node = 1; node <= kNodes; ++node) {
      world_.restart(node);
    }
  });
}

TEST_P(FaultDuringTransaction, CoordinatorDies) {
  expect_one_commit([this] { take_down(1); });
}

TEST_P(FaultDuringTransaction, CoordinatorIsUnresponsive) {
  expect_one_commit([this] { isolate(1); });
}

TEST_P(FaultDuringTransaction, ParticipantDies) {
  expect_one_commit([this] { take_down(4); });
}

TEST_P(FaultDuringTransaction, CoordinatorAndParticipantAreUnresponsive) {
  expect_one_commit([this] {
    isolate(1);
    isolate(4);
  });
}

TEST_P(FaultDuringTransaction, ParticipantMoves) {
  expect_one_commit([this] { move_partition(kRemotePartition, {2, 1, 3}); });
}

TEST_P(FaultDuringTransaction, ParticipantSplits) {
  expect_one_commit([this] { split_off(kRemote); });
}

// The client's outcome may be unknown, because the new partition does not inherit the replies.
TEST_P(FaultDuringTransaction, HomePartitionSplits) {
  const ClientToken token = begin_at(3);
  split_off(0);
  const OutcomeCode code = await(token).code;
  expect_idle_after_healing();
  const std::string values = read_all();
  EXPECT_TRUE(code == OutcomeCode::kOk || code == OutcomeCode::kNoQuorumWrite);
  EXPECT_TRUE(values == "1 1 1" || (values == "nil nil nil" && code != OutcomeCode::kOk)) << values;
}

INSTANTIATE_TEST_SUITE_P(Hops, FaultDuringTransaction, testing::Range(1, 17));

TEST_F(TransactionRecovery, ReadIsRepeatedIfItsLockWasLost) {
  const ClientToken transaction = submit_suspended({get(kRemote), increment(), get(kRemote)});
  take_down(4);
  run(3, increment(kRemote));
  resume_procedure();
  EXPECT_EQ(shown(await(transaction).state), "1");
  EXPECT_EQ(read(3), "1");
}

TEST_F(TransactionRecovery, PrepareThatOnlyTheLeaderStoredIsNoVote) {
  world_.drops = [](NodeId from, NodeId, const Message& sent) {
    return from == 4 && carries_entries(sent);
  };
  const ClientToken transaction = submit(3, increment_all());
  pass_ms(20);
  take_down(4);
  EXPECT_EQ(await(transaction).code, OutcomeCode::kOk);
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, DecisionThatOnlyTheCoordinatorStoredIsAborted) {
  world_.drops = [](NodeId from, NodeId, const Message& sent) {
    return from == 1 && carries_entries(sent);
  };
  submit(1, increment_all());
  pass_ms(20);
  take_down(1);
  EXPECT_EQ(read_all(), "nil nil nil");
}

TEST_F(TransactionRecovery, DeposedCoordinatorDoesNotAbortItsSuccessorsTransaction) {
  break_link(1, 2);
  break_link(1, 3);
  world_.drops = [](NodeId, NodeId, const Message& sent) {
    return is_step(sent, StepKind::kCommit);
  };
  submit(2, increment_all());
  pass_ms(1000);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, ParticipantWithoutAMajorityFailsTheTransaction) {
  const ClientToken transaction = submit(3, increment_all());
  run_until_step(StepKind::kPrepare);
  hop();
  take_down(4);
  take_down(5);
  EXPECT_EQ(await(transaction).code, OutcomeCode::kNoReplicas);
  EXPECT_EQ(run(3, increment()).integer, 1);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 nil nil");
}

TEST_F(TransactionRecovery, DecisionOutlastsAnAbsentParticipant) {
  const ClientToken transaction = submit(3, increment_all());
  run_until_prepared();
  take_down(4);
  take_down(5);
  EXPECT_EQ(await(transaction).code, OutcomeCode::kOk);
  for (int second = 0; second < 10; ++second) {
    run(3, increment(kOther));
    pass_ms(1000);
  }
  world_.restart(1);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, WriteQuorumOfThreeAppliesToTheCommitOfEachParticipant) {
  configure_quorum({.read = 1, .write = 3});
  const Operation both = procedure({increment(), increment(kRemote)});
  EXPECT_EQ(run(3, both).integer, 1);
  const ClientToken transaction = submit(3, both);
  run_until_prepared();
  take_down(5);
  EXPECT_EQ(await(transaction).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_EQ(read_all(), "2 2 nil");
}

TEST_F(TransactionRecovery, UnpreparedKeysAreUnlockedWithoutTheHomeMajority) {
  submit_suspended({increment(kRemote)});
  take_down(1);
  take_down(2);
  EXPECT_EQ(run(3, increment(kRemote)).integer, 1);
}

TEST_F(TransactionRecovery, AtomicCommandsFailOnAKeyInDoubt) {
  leave_in_doubt(increment_all());
  EXPECT_EQ(await(submit(3, increment(kRemote))).code, OutcomeCode::kKeyInDoubt);
  const Operation both = procedure({increment(kNeighbour), increment(kThird)}, kNeighbour);
  EXPECT_EQ(await(submit(3, both)).code, OutcomeCode::kKeyInDoubt);
  EXPECT_EQ(run(3, increment(kNeighbour)).integer, 1);
  EXPECT_EQ(total(&core::ShardMetrics::in_doubt_transactions), 2U);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, ReadsAndMergeableWritesProceedOnAKeyInDoubt) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  leave_in_doubt(procedure({increment(), increment(kRemote), set_field("a", "1", kThird)}));
  for (NodeId node = 3; node <= kNodes; ++node) {
    for (const Operation& request :
         {get(kRemote), set("7", kRemote), set_field("b", "2", kThird)}) {
      const uint64_t began_ms = now_ms();
      EXPECT_FALSE(run(node, request).strict);
      EXPECT_LT(now_ms() - began_ms, core::ShardConfig().request_timeout_ms);
    }
  }
  expect_idle_after_healing();
  EXPECT_EQ(read(3, kRemote), "7");
  EXPECT_EQ(stored(5, kThird).siblings.size(), 2U);
}

TEST_F(TransactionRecovery, NewLeaderKeepsAKeyInDoubtLocked) {
  leave_in_doubt(increment_all());
  pass_ms(1000);
  take_down(4);
  EXPECT_EQ(await(submit(3, increment(kRemote))).code, OutcomeCode::kKeyInDoubt);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, LogIsTruncatedPastARecordInDoubt) {
  constexpr int kWrites = 2000;
  leave_in_doubt(increment_all());
  for (int i = 0; i < kWrites; ++i) {
    run(4, increment(kNeighbour));
    pass_ms(10);
  }
  for (NodeId node = 3; node <= kNodes; ++node) {
    world_.restart(node);
    EXPECT_LT(world_.peer(node).engine().size(), size_t{kWrites / 4});
  }
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, ReadAtAReplicaThatSkipsTheCommitSeesIt) {
  submit(1, increment_all());
  run_until_prepared();
  const ClientToken reader = submit(3, get(kRemote));
  world_.drops = [](NodeId from, NodeId to, const Message& sent) {
    return from == 4 && to == 3 && carries_entries(sent);
  };
  const Outcome outcome = await(reader);
  EXPECT_TRUE(outcome.strict);
  EXPECT_EQ(shown(outcome.state), "1");
  expect_idle_after_healing();
}

// Node 5 reads its own replica before it has the prepare record, and node 3 skips the commit.
TEST_F(TransactionRecovery, SlowReadSeesATransactionThatNeitherReplicaApplied) {
  NodeId lagging = 5;
  world_.drops = [&lagging](NodeId from, NodeId to, const Message& sent) {
    return (from == 4 && to == lagging && carries_entries(sent)) ||
           (lagging == 5 && is_step(sent, StepKind::kCommit)) ||
           (to == 4 && !std::holds_alternative<LeaderMessage>(sent));
  };
  submit(1, increment_all());
  pass_ms(10);
  ASSERT_EQ(read(1), "1");
  delay([](const Message& message) { return std::holds_alternative<Fetch>(message); });
  const ClientToken reader = submit(5, get(kRemote));
  lagging = 3;
  pass_ms(600);
  ASSERT_EQ(shown(stored(3, kRemote)), "nil");
  heal();
  EXPECT_EQ(shown(await(reader).state), "1");
}

TEST_F(TransactionRecovery, PreparedTransactionMovesWithItsPartition) {
  commit_without_participants();
  move_partition(kRemotePartition, {2, 1, 3});
  EXPECT_EQ(await(submit(3, increment(kRemote))).code, OutcomeCode::kKeyInDoubt);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, DecisionMovesWithItsPartition) {
  commit_without_participants();
  move_partition(kPartition, {3, 4, 5});
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionRecovery, KeyInDoubtStaysLockedWhenItsPartitionSplits) {
  leave_in_doubt(increment_all());
  split_off(kRemote);
  EXPECT_NE(await(submit(3, increment(kRemote))).code, OutcomeCode::kOk);
  expect_idle_after_healing();
  EXPECT_EQ(read_all(), "1 1 1");
}

class Interruptions : public TransactionCluster {
 protected:
  /// Cuts off the partition's leader until another replica has been elected.
  void replace_leader(uint16_t partition) {
    const auto leader_except = [&](NodeId former) {
      NodeId node = kNodes;
      while (node != 0 && (node == former || !shard(node).leads(partition))) {
        --node;
      }
      return node;
    };
    const NodeId former = leader_except(0);
    isolate(former);
    EXPECT_TRUE(run_until([&] { return leader_except(former) != 0; }));
    heal();
  }
  /// Submits a procedure at node 4, and returns while its third execution is suspended.
  ClientToken interrupt_twice() {
    procedure_ending_ = Procedure::Status::kSuspended;
    const ClientToken token = submit(4, procedure({increment()}));
    pass_ms(300);
    for (int interruptions = 0; interruptions < 2; ++interruptions) {
      replace_leader(kPartition);
      pass_ms(300);
    }
    EXPECT_FALSE(is_answered(token));
    procedure_ending_ = Procedure::Status::kCommit;
    return token;
  }
  void wake_procedures() {
    procedure_ending_ = Procedure::Status::kCommit;
    for (NodeId node = 1; node <= 3; ++node) {
      shard(node).wake_procedure(kPartition);
    }
  }
  uint64_t reexecutions() { return total(&core::ShardMetrics::leader_reexecutions); }
};

TEST_F(Interruptions, RequestIsExecutedAgainAtMostTwice) {
  const ClientToken token = interrupt_twice();
  replace_leader(kPartition);
  EXPECT_EQ(await(token).code, OutcomeCode::kInterrupted);
  EXPECT_EQ(reexecutions(), 2U);
  EXPECT_EQ(read(4), "nil");
}

TEST_F(Interruptions, LastExecutionIsAnsweredIfItCommitted) {
  const ClientToken token = interrupt_twice();
  wake_procedures();
  hop();  // The followers store the entry.
  replace_leader(kPartition);
  EXPECT_EQ(await(token).integer, 1);
  EXPECT_EQ(read(4), "1");
}

TEST_F(Interruptions, LeaderChangesOfAParticipantCount) {
  const ClientToken token = submit(1, procedure({increment(kRemote), increment()}));
  for (int interruptions = 0; interruptions < 3; ++interruptions) {
    run_until_step(StepKind::kLock);
    run_until_step(StepKind::kPrepare);
    replace_leader(kRemotePartition);
  }
  EXPECT_EQ(await(token).code, OutcomeCode::kInterrupted);
  EXPECT_EQ(reexecutions(), 2U);
  EXPECT_EQ(read_all(), "nil nil nil");
}

TEST_F(Interruptions, ConfigurationChangesAreChargedToLongAttempts) {
  const ClientToken token = submit_suspended({increment()});
  for (int changes = 0; changes < 3; ++changes) {
    pass_ms(3000);
    advance_epoch();
  }
  EXPECT_EQ(await(token).code, OutcomeCode::kInterrupted);
}

TEST_F(Interruptions, BurstOfConfigurationChangesDoesNotFailARequestThatHasWaited) {
  const ClientToken token = submit_suspended({increment()});
  pass_ms(3000);
  for (int changes = 0; changes < 5; ++changes) {
    advance_epoch();
    pass_ms(50);
  }
  wake_procedures();
  EXPECT_EQ(await(token).integer, 1);
}

TEST_F(Interruptions, DrainedLeadersWaitForALongProcedure) {
  const ClientToken token = submit_suspended({increment(kRemote), increment()});
  shard(1).yield();
  shard(4).yield();
  pass_ms(5000);
  wake_procedures();
  EXPECT_EQ(await(token).integer, 1);
  EXPECT_EQ(reexecutions(), 0U);
  EXPECT_TRUE(run_until([&] {
    return shard(1).transferable_leaderships() + shard(4).transferable_leaderships() == 0;
  }));
}

TEST_F(Interruptions, LaterProceduresDoNotProlongADrain) {
  const ClientToken first = submit_suspended({increment(kRemote)});
  shard(4).yield();
  pass_ms(2000);
  const Procedure::Status suspended = Procedure::Status::kSuspended;
  world_.make_procedure = [&](const Operation&) {
    return std::make_unique<ListedProcedure>(std::vector{increment(kNeighbour)}, &suspended);
  };
  submit(3, modify(Modification::kProcedure, "", kOther));
  pass_ms(20);
  wake_procedures();
  EXPECT_EQ(await(first).integer, 1);
  EXPECT_TRUE(run_until([&] { return shard(4).transferable_leaderships() == 0; }));
}

}  // namespace
}  // namespace kindred::leader_test

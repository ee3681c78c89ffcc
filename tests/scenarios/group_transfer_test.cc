// Transfers of partitions between log groups (docs/design/leader.md).
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/move_progress.h"
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

/// Each partition starts as a group of its own. A merge transfers kPartition to group 0.
class GroupTransfer : public TransactionCluster {
 protected:
  static constexpr uint32_t kApart = exchange_test::kPartitions;

  /// Changes `log-groups`, and tells all nodes except `unaware`.
  void regroup(uint32_t per_replica_set, NodeId unaware = 0) {
    membership::ClusterConfig& config = world_.cluster_config;
    ++config.epoch;
    config.log_groups.per_replica_set = per_replica_set;
    membership::split_groups(&config);
    membership::merge_groups(&config);
    install(unaware);
  }
  void finish_transfers(NodeId unaware = 0) {
    membership::ClusterConfig& config = world_.cluster_config;
    std::vector<membership::ReleasedLog> released;
    ASSERT_TRUE(run_until([&] {
      std::set<uint16_t> missing = config.log_groups.sources();
      for (NodeId node = 1; node <= kNodes; ++node) {
        for (const membership::ReleasedLog& log : shard(node).progress().released) {
          released.push_back(log);
          missing.erase(log.group);
        }
      }
      return missing.empty();
    }));
    ++config.epoch;
    ASSERT_TRUE(membership::finish_transfers(released, &config));
    install(unaware);
  }
  void install(NodeId unaware = 0) {
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (node != unaware) {
        world_.install_config(world_.peer(node));
      }
    }
  }
  /// Acknowledges an INCR that node 2 has stored, although it does not know that it has committed.
  void increment_unannounced() {
    world_.drops = [](NodeId, NodeId, const Message& message) {
      return leader_body<AppendRequest>(message) != nullptr && !carries_entries(message);
    };
    EXPECT_EQ(run(1, increment()).integer, 1);
  }
  /// Leaves that INCR to node 2 alone, and keeps the source from electing a leader.
  void begin_stalled_transfer() {
    break_link(1, 3);
    increment_unannounced();
    take_down(1);
    world_.drops = [](NodeId, NodeId, const Message& message) {
      return leader_body<VoteRequest>(message) != nullptr &&
             std::get<LeaderMessage>(message).partition == kPartition;
    };
    regroup(1);
  }
};

/// The parameter is the number of hops that requests make before the transfer begins.
class TransferDuringRequest : public GroupTransfer, public testing::WithParamInterface<int> {
 protected:
  void regroup_after_hops() {
    for (int hops = 0; hops < GetParam(); ++hops) {
      hop();
    }
    regroup(1);
  }
};

TEST_P(TransferDuringRequest, APipelineIsAppliedOnceAndInOrder) {
  constexpr coordinator::ConnectionId kConnection = 1;
  std::vector<ClientToken> tokens{submit(4, increment(), kConnection),
                                  submit(4, increment(), kConnection)};
  regroup_after_hops();
  tokens.push_back(submit(4, increment(), kConnection));
  for (size_t i = 0; i < tokens.size(); ++i) {
    EXPECT_EQ(await(tokens[i]).integer, i + 1);
  }
  finish_transfers();
  EXPECT_EQ(run(4, increment()).integer, 4);
}

TEST_P(TransferDuringRequest, ATransactionCommitsInAllGroups) {
  const ClientToken token = submit(3, increment_all());
  regroup_after_hops();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  finish_transfers();
  EXPECT_EQ(read_all(), "1 1 1");
  EXPECT_EQ(run(3, increment_all()).integer, 2);
}

INSTANTIATE_TEST_SUITE_P(Hops, TransferDuringRequest, testing::Range(0, 16));

TEST_F(GroupTransfer, TheSourceAsksForTheCheckpointThatItsReleaseNeeds) {
  world_.peer(2).stalls_checkpoints = true;
  run(1, increment());
  pass_ms(1000);
  EXPECT_EQ(world_.peer(2).checkpoint_requests, 0U);
  regroup(1);
  pass_ms(1000);
  EXPECT_GT(world_.peer(2).checkpoint_requests, 0U);
}

TEST_F(GroupTransfer, OneGroupNeedsNoTwoPhaseCommit) {
  regroup(1);
  finish_transfers();
  run(4, procedure({increment(kRemote), increment(kThird)}, kRemote));
  EXPECT_EQ(total(&core::ShardMetrics::cross_partition_commits), 0U);
}

TEST_F(GroupTransfer, TheSourceReturnsARequestInDoubtThatItHasNotExecuted) {
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<ExecuteRequest>(message) != nullptr;
  };
  const ClientToken token = submit(4, increment());
  regroup(1);
  heal();
  EXPECT_EQ(await(token).integer, 1);
}

TEST_F(GroupTransfer, TheTargetExecutesASetThatWaitedAtTheSource) {
  const ClientToken script = submit_suspended({increment()});
  const ClientToken write = submit(2, set("10"));
  pass_ms(20);
  ASSERT_FALSE(is_answered(write));
  procedure_ending_ = Procedure::Status::kCommit;
  regroup(1);
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  const int64_t counted = await(script).integer;
  EXPECT_EQ(read(3), counted == 1 ? "10" : "11");
}

/// Otherwise, an entry that the source commits later could hide the SET.
TEST_F(GroupTransfer, ASetWaitsForTheFirstLeaderOfANewGroup) {
  regroup(1);
  finish_transfers();
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<VoteRequest>(message) != nullptr;
  };
  regroup(kApart);
  const ClientToken write = submit(2, set("10"));
  pass_ms(100);
  EXPECT_FALSE(is_answered(write));
  heal();
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
}

TEST_F(GroupTransfer, TheTargetWaitsForTheRelease) {
  begin_stalled_transfer();
  const ClientToken token = submit(2, increment());
  pass_ms(300);
  world_.drops = nullptr;
  EXPECT_EQ(await(token).integer, 2);
}

TEST_F(GroupTransfer, AStalledTransferFailsTheTransactionsOfOtherGroups) {
  begin_stalled_transfer();
  const Operation transaction = procedure({increment(kRemote), increment()}, kRemote);
  EXPECT_EQ(await(submit(3, transaction)).code, OutcomeCode::kKeyInDoubt);
  EXPECT_EQ(run(3, increment(kRemote)).integer, 1);
}

TEST_F(GroupTransfer, ConstantReadsAtTheSourceDoNotDelayTheRelease) {
  constexpr size_t kStaying = kThird + 1;
  add_key(0);
  regroup(1);
  finish_transfers();
  regroup(kApart);
  const Operation leader_read = procedure({}, kStaying);  // It need not wait for a key to load.
  const auto is_released = [this] {
    return std::ranges::any_of(world_.peers, [](const auto& peer) {
      return std::ranges::count(peer->shard().progress().released, 0,
                                &membership::ReleasedLog::group) != 0;
    });
  };
  for (int hops = 0; hops < 500 && !is_released(); ++hops) {
    submit(1, leader_read);
    world_.now.mono_us += 1000;
    ++world_.now.cluster_ms;
    for (NodeId node = 1; node <= kNodes; ++node) {
      shard(node).tick(world_.now);
    }
    hop();
  }
  EXPECT_TRUE(is_released());
}

TEST_F(GroupTransfer, AReadWaitsForTheEntriesOfTheSource) {
  begin_stalled_transfer();
  const ClientToken token = submit(2, get());
  pass_ms(100);
  world_.drops = nullptr;
  EXPECT_EQ(shown(await(token).state), "1");
}

TEST_F(GroupTransfer, AReplicaThatMissedItVerifiesItsReads) {
  configure_quorum({.read = 1, .write = 3});
  increment_unannounced();
  take_down(2);
  world_.drops = nullptr;
  regroup(1, /*unaware=*/2);
  finish_transfers(/*unaware=*/2);
  pass_ms(1000);
  install();
  heal();
  EXPECT_EQ(read(2), "1");
}

TEST_F(GroupTransfer, AnEntryOfALogThatHasEndedNeverCommits) {
  isolate(1);
  submit(1, increment());
  pass_ms(20);
  take_down(1);
  regroup(1, /*unaware=*/1);
  finish_transfers(/*unaware=*/1);
  regroup(kApart, /*unaware=*/1);
  finish_transfers(/*unaware=*/1);
  world_.restart(1);
  heal();
  EXPECT_EQ(run(1, increment()).integer, 1);
}

}  // namespace
}  // namespace kindred::leader_test

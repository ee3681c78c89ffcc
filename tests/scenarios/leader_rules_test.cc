// Rules that the simulator exercises only in rare histories.
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class LeaderRules : public LeaderCluster {
 protected:
  LeaderRules() {
    core::QuorumDefaults quorum;
    quorum.read = 1;
    quorum.write = 3;
    configure_quorum(quorum);
  }
  void lower_replicas(uint8_t count) {
    std::vector<NodeId> owners;
    for (uint16_t partition = 0; partition < exchange_test::kPartitions; ++partition) {
      const auto before = world_.cluster_config.ring.owners(partition);
      owners.insert(owners.end(), before.begin(), before.begin() + count);
    }
    world_.cluster_config.replicas = count;
    world_.cluster_config.ring =
        Ring::make(exchange_test::kPartitions, count, count, owners).value();
    advance_epoch();
  }
};

TEST_F(LeaderRules, RetryDoesNotCountAReplicaThatSkippedTheEntry) {
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 3 && leader_body<AppendRequest>(message) != nullptr;
  };
  const ClientToken command = submit(4, increment());
  pass_ms(20);
  advance_epoch();
  pass_ms(20);
  submit(4, increment(kOther));  // Its entry stays in the log, and must not stand for the first.
  pass_ms(600);                  // The new leader drops the entry that it has inherited.
  world_.drops = nullptr;
  EXPECT_EQ(await(command).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(LeaderRules, OnlyAConfiguredQuorumShrinksWithTheReplicas) {
  run(1, increment());
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<ExecuteRequest>(message) != nullptr;
  };
  Operation on_three = increment();
  on_three.quorum.w = 3;
  const ClientToken named = submit(2, on_three);
  const ClientToken configured = submit(2, increment(kOther));
  pass_ms(20);
  lower_replicas(2);
  world_.drops = nullptr;
  EXPECT_EQ(await(named).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_EQ(await(configured).code, OutcomeCode::kOk);
}

TEST_F(LeaderRules, AnExplicitMajorityStillCountsAfterTheReplicasShrink) {
  run(1, increment());
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<ExecuteRequest>(message) != nullptr;
  };
  Operation on_two = increment();
  on_two.quorum.w = 2;
  const ClientToken named = submit(2, on_two);
  pass_ms(20);
  lower_replicas(1);
  world_.drops = nullptr;
  EXPECT_EQ(await(named).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(LeaderRules, ReplicaWithAFullDiskServesWhatItAcknowledged) {
  run(1, increment());
  ASSERT_TRUE(stored(3).never_written());
  shard(3).set_storage(StorageFault::kFull);
  pass_ms(1000);
  EXPECT_EQ(read(3), "1");
}

/// Node 3 has logged and acknowledged a write, but its disk filled up before it updated the key.
class LogWithoutRoom : public LeaderRules {
 protected:
  LogWithoutRoom() {
    run(1, modify(StringCall::kAppend, value_));
    EXPECT_TRUE(stored(3).never_written());
    EXPECT_TRUE(holds_value(3));
    shard(3).set_deleting_only(true);
    pass_ms(2000);
  }
  bool holds_value(NodeId node) {
    return std::ranges::any_of(world_.peer(node).engine(), [this](const auto& record) {
      return record.second.find(value_) != std::string::npos;
    });
  }
  void expect_prompt_reads() {
    const uint64_t began_us = world_.now.mono_us;
    EXPECT_EQ(read(3), value_);
    EXPECT_LT(world_.now.mono_us - began_us, 100'000U);
  }

  const std::string value_ = "a value that takes space";
};

TEST_F(LogWithoutRoom, ReturnsItsSpaceAndLeavesReadsToTheOthers) {
  EXPECT_FALSE(holds_value(3));
  expect_prompt_reads();
  world_.restart(3);
  configure_quorum({.read = 1, .write = 3});
  shard(3).set_deleting_only(true);
  expect_prompt_reads();
  take_down(3);
  EXPECT_NE(await(submit(3, get())).code, OutcomeCode::kOk);
  heal();
  shard(3).set_deleting_only(false);
  pass_ms(10'000);
  EXPECT_TRUE(holds_value(3));
}

TEST_F(LogWithoutRoom, DoesNotFailAReadThatSlowReplicasCanAnswer) {
  configure_quorum({.read = 1, .write = 2});
  int forwards = 0;  // The replicas are asked in order, and the first two are slow.
  delay([&](const Message& message) {
    return std::holds_alternative<Forward>(message) && ++forwards != 3;
  });
  const ClientToken token = submit(4, get());
  pass_ms(300);
  heal();
  const Outcome outcome = await(token);
  EXPECT_EQ(outcome.code, OutcomeCode::kOk);
  EXPECT_EQ(shown(outcome.state), value_);
}

TEST_F(LogWithoutRoom, DoesNotAnswerAReadOfOneReplicaWithoutTheEntry) {
  configure_quorum({.read = 1, .write = 2});  // The leader does not take over such a read.
  expect_prompt_reads();
}

TEST_F(LogWithoutRoom, DoesNotAnswerAnotherCoordinatorWithoutTheEntry) {
  // With five replicas and R = 2, a coordinator would accept an undecided reply.
  std::set<FetchStatus> answers;
  world_.drops = [&](NodeId from, NodeId, const Message& message) {
    if (const auto* reply = std::get_if<FetchReply>(&message); reply != nullptr && from == 3) {
      answers.insert(reply->status);
    }
    return false;
  };
  Operation of_all = get();
  of_all.quorum.r = 3;
  await(submit(2, of_all));
  EXPECT_EQ(answers, std::set{FetchStatus::kFailed});
}

TEST_F(LogWithoutRoom, DoesNotBlockReaping) {
  core::ShardConfig config;
  config.tombstone_grace_ms = 1;
  configure(config);
  run(1, modify(Modification::kDelete));
  pass_ms(2000);
  shard(1).start_reaping(world_.now);
  pass_ms(100);
  EXPECT_EQ(shard(1).metrics().reaped_keys, 1U);
  world_.restart(3);
  pass_ms(10'000);
  EXPECT_EQ(read(3), "nil");
}

TEST_F(LeaderRules, ReplicaCutOffFromANewerLeaderDoesNotReadPastItsEntries) {
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 3 && !carries_entries(message);
  };
  run(1, increment());
  take_down(3);
  advance_epoch();
  configure_quorum({});
  run(1, increment(kOther));
  configure_quorum({.read = 1, .write = 3});
  heal();
  break_link(1, 3);
  shard(3).set_alive(1, /*alive=*/false, world_.now);
  shard(1).set_alive(3, /*alive=*/false, world_.now);
  pass_ms(1000);
  ASSERT_TRUE(stored(3).never_written());
  EXPECT_NE(await(submit(3, get())).code, OutcomeCode::kOk);
  heal();
  EXPECT_EQ(read(3), "1");
}

/// Node 3 has acknowledged a write, and has had to discard its entry without applying it.
class SkippedEntries : public LeaderRules {
 protected:
  SkippedEntries() {
    world_.drops = [](NodeId, NodeId to, const Message& message) {
      return to == 3 && !carries_entries(message);
    };
    run(1, increment());
    take_down(3);
    advance_epoch();
    configure_quorum({});
    run(1, increment(kOther));
    advance_epoch();
    run(1, increment(kOther));
    pass_ms(1000);
    configure_quorum({.read = 1, .write = 3});
    heal();
    world_.drops = [](NodeId, NodeId, const Message& message) {
      return std::holds_alternative<TreeFetch>(message);
    };
    pass_ms(1000);
    EXPECT_TRUE(stored(3).never_written());
  }

  void restart() {
    world_.restart(3);
    configure_quorum({.read = 1, .write = 3});
  }
};

TEST_F(SkippedEntries, AreVerifiedForAsLongAsAntiEntropyFails) {
  pass_ms(30'000);
  EXPECT_EQ(read(3), "1");
}

TEST_F(SkippedEntries, AreVerifiedAfterARestart) {
  restart();
  EXPECT_EQ(read(3), "1");
}

TEST_F(SkippedEntries, FailReadsWithoutAMajority) {
  take_down(3);
  EXPECT_NE(await(submit(3, get())).code, OutcomeCode::kOk);
}

TEST_F(SkippedEntries, AreVerifiedEvenIfTheReplicaNeverReceivedThem) {
  EXPECT_EQ(read(3, kOther), "2");
}

TEST_F(SkippedEntries, AreFetchedAfterARestartAndThenForgotten) {
  restart();
  heal();
  pass_ms(10'000);
  restart();
  take_down(3);
  EXPECT_EQ(read(3), "1");
  EXPECT_EQ(read(3, kOther), "2");
}

TEST_F(LeaderRules, ReplacementTakesNoPartBeforeItIsAdmitted) {
  configure_quorum({});
  run(1, increment());
  restart_with_empty_disk(3);
  shard(3).set_admitted(false);
  pass_ms(3000);
  EXPECT_FALSE(shard(3).transfers().empty());
  // The replica must not even help another replacement to finish.
  restart_with_empty_disk(2);
  pass_ms(10'000);
  EXPECT_EQ(shard(2).transfers().size(), exchange_test::kPartitions);
  EXPECT_NE(await(submit(1, increment())).code, OutcomeCode::kOk);
  advance_epoch();
  shard(3).set_admitted(true);
  EXPECT_TRUE(
      run_until([&] { return shard(2).transfers().empty() && shard(3).transfers().empty(); }));
}

TEST_F(LeaderRules, NewMemberIsUpBeforeTheFailureDetectorReportsIt) {
  shard(1).set_alive(5, false, world_.now);
  const membership::Member member = world_.cluster_config.members.back();
  world_.cluster_config.members.pop_back();
  advance_epoch();
  world_.cluster_config.members.push_back(member);
  world_.set_owners({1, 2, 5});
  advance_epoch();
  bool is_sent = false;
  world_.drops = [&](NodeId, NodeId to, const Message& message) {
    is_sent = is_sent || (to == 5 && std::holds_alternative<Replicate>(message));
    return false;
  };
  submit(1, put("a"));
  hop();
  EXPECT_TRUE(is_sent);
}

using KeyCheckRules = LeaderCluster;

TEST_F(KeyCheckRules, FailingChecksDoNotExtendDeadlines) {
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return !std::holds_alternative<LeaderMessage>(message);
  };
  advance_epoch();
  ClientToken last = 0;
  for (uint64_t number = 10; number < 16; ++number) {
    Operation operation = increment();
    operation.key = world_.key(number);
    last = submit(4, procedure({operation}));
    pass_ms(20);
  }
  EXPECT_TRUE(
      run_until([&] { return is_answered(last); }, 3ULL * core::ShardConfig().request_timeout_ms));
}

TEST_F(KeyCheckRules, IdleLeaderNoticesTheEndOfABootstrap) {
  world_.drops = [](NodeId from, NodeId, const Message& message) {
    return from == 2 && !std::holds_alternative<LeaderMessage>(message);
  };
  restart_with_empty_disk(2);
  run(1, increment(kOther));
  pass_ms(1000);
  world_.drops = nullptr;
  ASSERT_TRUE(run_until([&] { return shard(2).transfers().empty(); }));
  pass_ms(1000);
  run(1, set(std::string(8192, 'x')));  // A value of this size is checked before it is modified.
  take_down(3);
  run(1, modify(StringCall::kAppend, "y"));
}

}  // namespace
}  // namespace kindred::leader_test

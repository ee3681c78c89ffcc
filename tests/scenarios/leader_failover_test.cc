// Elections, retries, restarts and moves (docs/design/leader.md).
#include "replication/core/backlog_detector.h"
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class Failover : public LeaderCluster {
 protected:
  /// Submits at node 4, and stops when the followers have stored the entry but not yet replied.
  ClientToken replicate_without_commit(const Operation& operation) {
    const ClientToken token = submit(4, operation);
    hop();
    hop();
    return token;
  }
  /// Commits an operation on nodes 1 and 2. Node 2 does not learn of the commit.
  void commit_without_node_3(const Operation& operation) {
    world_.drops = [](NodeId from, NodeId to, const Message& message) {
      return from == 1 && (to == 3 || !carries_entries(message));
    };
    run(1, operation);
  }
  void begin_move(std::vector<NodeId> replicas) {
    membership::Move& move = world_.cluster_config.moves.emplace_back();
    move.partition = kPartition;
    move.phase = membership::MovePhase::kReadOld;
    move.new_replicas = std::move(replicas);
    advance_epoch();
  }
};

/// The parameter is the number of hops that a request makes before the fault.
class FaultDuringRequest : public LeaderCluster, public testing::WithParamInterface<int> {
 protected:
  void expect_one_execution(const std::function<void()>& fault) {
    const ClientToken first = submit(4, increment(), 1);
    const ClientToken second = submit(4, procedure({increment(kOther), increment()}), 1);
    for (int hops = 0; hops < GetParam(); ++hops) {
      hop();
    }
    fault();
    EXPECT_EQ(await(first).integer, 1);
    EXPECT_EQ(await(second).integer, 2);
    heal();
    EXPECT_EQ(run(1, increment()).integer, 3);
    EXPECT_EQ(read(1, kOther), "1");
  }
};

TEST_P(FaultDuringRequest, LeaderFails) {
  expect_one_execution([this] { take_down(1); });
}

TEST_P(FaultDuringRequest, LeaderIsUnresponsive) {
  expect_one_execution([this] { isolate(1); });
}

TEST_P(FaultDuringRequest, MessagesAreLost) {
  expect_one_execution([this] {
    isolate(1);
    hop();
    heal();
  });
}

TEST_P(FaultDuringRequest, EpochChanges) {
  expect_one_execution([this] {
    world_.set_owners({3, 2, 1});
    advance_epoch();
  });
}

INSTANTIATE_TEST_SUITE_P(ExactlyOnce, FaultDuringRequest, testing::Range(0, 4));

TEST_F(Failover, RetryBeyondTheHorizonIsNotExecutedAgain) {
  world_.drops = [](NodeId, NodeId to, const Message&) { return to == 4; };
  Operation patient = increment();
  patient.quorum.timeout_ms = 8000;
  const ClientToken token = submit(4, patient);
  for (int i = 0; i < 20; ++i) {  // later entries displace its entry from the logs
    pass_ms(50);
    run(1, increment(kOther));
  }
  for (NodeId node = 1; node <= 3; ++node) {
    world_.restart(node);
  }
  heal();
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_EQ(run(4, increment()).integer, 2);
}

TEST_F(Failover, LateReplyOfTheOldLeaderReplacesOneThatTheLogOmits) {
  const std::string large(20'000, 'v');
  run(1, set(large, kOther));
  pass_ms(100);
  const auto is_reply = [](const Message& message) {
    const auto* led = std::get_if<LeaderMessage>(&message);
    return led != nullptr && std::holds_alternative<ExecuteReply>(*led->body);
  };
  delay(is_reply);
  std::vector<ClientToken> reads;
  for (int pair = 0; pair < 3; ++pair) {
    submit(3, increment(), 1);
    reads.push_back(submit(3, get(kOther), 1));
  }
  pass_ms(20);
  shard(1).yield();
  ASSERT_TRUE(run_until([this] { return shard(2).leads(kPartition); }));
  pass_ms(100);
  heal();
  for (const ClientToken token : reads) {
    EXPECT_TRUE(shown(await(token).state) == large);
  }
  EXPECT_EQ(read(3), "3");
}

// Without that time, the client's node would check the key's TTL against its own clock.
TEST_F(Failover, RetriedReadKeepsTheTimeOfItsExecution) {
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<ExecuteReply>(message) != nullptr;
  };
  submit(3, increment(), 1);
  const ClientToken token = submit(3, get(), 1);
  pass_ms(20);
  const uint64_t executed_by_ms = world_.now.cluster_ms;
  heal();
  const uint64_t read_ms = await(token).read_ms;
  EXPECT_NE(read_ms, 0U);
  EXPECT_LE(read_ms, executed_by_ms);
}

TEST_F(Failover, RetryConfirmsALargeWriteQuorumWhileItsEntryIsInTheLog) {
  // Request ids follow the clock. After this entry is truncated, the next request has a lower id
  // than a truncated one, so its id alone cannot show that its entry is still in the log.
  world_.now.cluster_ms += 5000;
  run(5, increment(kOther));
  world_.now.cluster_ms -= 5000;
  pass_ms(2000);
  // The entry stays in the log, and the first leader never learns that node 3 has it.
  world_.peer(2).stalls_checkpoints = world_.peer(3).stalls_checkpoints = true;
  world_.drops = [](NodeId from, NodeId to, const Message& message) {
    return from == 3 && to == 1 && leader_body<AppendReply>(message) != nullptr;
  };
  Operation everywhere = increment();
  everywhere.quorum.w = 3;
  const ClientToken token = submit(4, everywhere);
  pass_ms(5);
  world_.restart(1);
  heal();
  const Outcome outcome = await(token);
  EXPECT_EQ(outcome.code, OutcomeCode::kOk);
  EXPECT_EQ(outcome.integer, 1);
}

TEST_F(Failover, ReadOfAnExpiredKeyFailsUntilALeaderHasRecordedTheExpiry) {
  Operation expiring = set("v");
  expiring.expire_at_ms = world_.now.cluster_ms + 100;
  run(1, expiring);
  pass_ms(50);
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<VoteRequest>(message) != nullptr;
  };
  take_down(1);
  pass_ms(100);
  EXPECT_EQ(await(submit(2, get())).code, OutcomeCode::kNoQuorumRead);
  heal();
  EXPECT_EQ(read(2), "nil");
}

/// Drops the requests that node 4 sends to the leader, so that a test can supply the leader's
/// replies with answer(). After heal(), requests reach the real leader again.
class LeaderReplies : public LeaderCluster {
 protected:
  using Status = ExecuteReply::Status;

  LeaderReplies() {
    world_.drops = [this](NodeId, NodeId, const Message& message) {
      const auto* request = leader_body<ExecuteRequest>(message);
      if (request != nullptr) {
        sent_ = *request;
        envelope_ = std::get<LeaderMessage>(message);
      }
      return request != nullptr;
    };
  }
  void answer(uint32_t attempt, Status status) {
    ExecuteReply reply;
    reply.requester = 4;
    reply.id = sent_.id;
    reply.attempt = attempt;
    reply.status = status;
    reply.outcome = status == Status::kDone ? std::make_shared<Outcome>() : nullptr;
    const LeaderMessageBody body = reply;
    LeaderMessage envelope = envelope_;
    envelope.body = &body;
    shard(4).receive(1, envelope, world_.now);
  }

  ExecuteRequest sent_;
  LeaderMessage envelope_;
};

TEST_F(LeaderReplies, LateReplyIsNotUsedOnceAnotherAttemptMayHaveExecuted) {
  const ClientToken token = submit(4, increment());
  for (uint32_t attempt = 1; attempt <= 3; ++attempt) {
    ASSERT_TRUE(run_until([&] { return sent_.attempt == attempt; }));
    if (attempt == 2) {
      answer(1, Status::kDone);
    }
    answer(attempt, attempt < 3 ? Status::kDeposed : Status::kUnknown);
  }
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(LeaderReplies, RequestThatIsInterruptedLateHasTimeForAnotherAttempt) {
  const uint64_t timeout_ms = core::ShardConfig{}.request_timeout_ms;
  const ClientToken token = submit(4, increment());
  pass_ms(timeout_ms * 9 / 10);
  answer(sent_.attempt, Status::kInterrupted);
  pass_ms(timeout_ms * 3 / 10);
  ASSERT_FALSE(is_answered(token));
  heal();
  EXPECT_EQ(await(token).integer, 1);
}

TEST_F(Failover, RequestInDoubtDoesNotFallBack) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  const ClientToken token = replicate_without_commit(set_field("a", "1"));
  take_down(1);
  take_down(2);
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumWrite);
}

TEST_F(Failover, BrokenLinksAreRelayedWithoutElections) {
  break_link(1, 2);
  break_link(1, 4);
  for (int64_t count = 1; count <= 60; ++count) {
    ASSERT_EQ(run(1 + static_cast<NodeId>(count) % 4, increment()).integer, count);
    pass_ms(count % 10 == 0 ? 2000 : 20);
  }
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), 1U);
}

TEST_F(Failover, PreferredReplicaLeadsAgainAfterItsReturn) {
  take_down(1);
  EXPECT_EQ(run(4, increment()).integer, 1);
  heal();
  for (int64_t count = 2; count <= 100; ++count) {
    ASSERT_EQ(run(4, increment()).integer, count);
    pass_ms(100);
  }
  EXPECT_EQ(shard(1).metrics().led_partitions, 1U);
  EXPECT_EQ(total(&core::ShardMetrics::led_partitions), 1U);
}

TEST_F(Failover, DeposedLeaderAnswersNothingFromItsOwnState) {
  isolate(1);
  run(2, increment());
  EXPECT_NE(await(submit(1, modify(Modification::kDelete))).code, OutcomeCode::kOk);
}

TEST_F(Failover, DeposedLeaderCannotCommit) {
  isolate(1);
  run(2, increment());
  world_.restart(3);
  heal();
  take_down(2);
  EXPECT_EQ(run(1, increment()).integer, 2);
}

TEST_F(Failover, NewLeaderAdoptsTheLatestLog) {
  break_link(1, 2);
  run(1, increment());
  take_down(1);
  EXPECT_EQ(run(2, increment()).integer, 2);
}

TEST_F(Failover, NewLeaderReadsWhatItMissedFromAMajority) {
  take_down(2);
  run(1, set("41"));
  pass_ms(100);
  heal();
  take_down(1);
  EXPECT_EQ(run(2, increment()).integer, 42);
}

TEST_F(Failover, KeyCheckEndsAlthoughItsFailingExchangesOverlap) {
  take_down(1);
  run(2, set("41"));
  heal();
  NodeId silent = 3;
  size_t fetches = 0;
  world_.drops = [&](NodeId from, NodeId to, const Message& message) {
    if (const auto* fetch = std::get_if<Fetch>(&message); fetch != nullptr) {
      fetches += core::TableId::kind_of(fetch->id) == core::IdKind::kKeyCheck ? 1 : 0;
    }
    return to == 1 && (std::holds_alternative<FetchReply>(message)
                           ? from == silent
                           : !std::holds_alternative<LeaderMessage>(message));
  };
  advance_epoch();
  submit(1, increment());
  pass_ms(300);
  silent = 0;
  pass_ms(20'000);
  EXPECT_NE(std::exchange(fetches, 0), 0u);
  pass_ms(10'000);
  EXPECT_EQ(fetches, 0u);
}

TEST_F(Failover, LogTailSurvivesARestart) {
  commit_without_node_3(procedure({increment(), increment(kOther)}));
  ASSERT_TRUE(stored(2).never_written());
  world_.restart(2);
  take_down(1);
  EXPECT_EQ(read(3, kOther), "1");
  EXPECT_EQ(run(3, increment()).integer, 2);
}

TEST_F(Failover, WipedReplicaDoesNotCompleteAMajority) {
  commit_without_node_3(increment());
  restart_with_empty_disk(2);
  take_down(1);
  EXPECT_EQ(await(submit(3, increment())).code, OutcomeCode::kNoReplicas);
  heal();
  ASSERT_TRUE(run_until([&] { return shard(2).transfers().empty(); }));
  take_down(1);
  EXPECT_EQ(run(3, increment()).integer, 2);
}

TEST_F(Failover, WipedLeaderRecoversAnEntryThatOnlyALogHolds) {
  commit_without_node_3(increment());
  restart_with_empty_disk(1);
  heal();
  ASSERT_TRUE(run_until([&] { return shard(1).transfers().empty(); }));
  take_down(2);
  EXPECT_EQ(run(3, increment()).integer, 2);
}

TEST_F(Failover, LogTailDoesNotReviveAReapedKey) {
  core::ShardConfig config;
  config.tombstone_grace_ms = 1;
  configure(config);
  run(1, increment());
  Operation remove = get();
  remove.kind = OpKind::kRemove;
  remove.context = context_of_read(stored(1));
  run(1, remove);
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 3 && std::holds_alternative<LeaderMessage>(message);  // node 3 keeps its entry
  };
  const auto reap = [this] {
    for (int round = 0; round < 3; ++round) {
      pass_ms(2000);
      shard(1).start_reaping(world_.now);
    }
  };
  reap();
  world_.restart(3);
  heal();
  EXPECT_EQ(read(3), "nil");
  reap();
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_TRUE(stored(node).never_written()) << node;
  }
}

TEST_F(Failover, MovingPartitionNeedsAMajorityOfTheNewReplicas) {
  begin_move({1, 4, 5});
  EXPECT_EQ(run(2, increment()).integer, 1);
  isolate(4);
  EXPECT_EQ(run(2, increment()).integer, 2);
  isolate(5);
  EXPECT_NE(await(submit(2, increment())).code, OutcomeCode::kOk);
}

TEST_F(Failover, MovingPartitionNeedsAMajorityOfTheOldReplicas) {
  begin_move({1, 4, 5});
  pass_ms(1000);
  EXPECT_EQ(run(1, increment()).integer, 1);
  isolate(2);
  isolate(3);
  EXPECT_NE(await(submit(1, increment())).code, OutcomeCode::kOk);
}

TEST_F(Failover, ShortenedPreferenceListKeepsCommittedWrites) {
  commit_without_node_3(increment());
  take_down(1);
  world_.set_owners({3, 2});
  advance_epoch();
  EXPECT_EQ(run(3, increment()).integer, 2);
}

TEST_F(Failover, UnresponsiveLeaderIsReplacedWithin250Milliseconds) {
  isolate(1);
  const uint64_t began_us = world_.now.mono_us;
  run(4, increment());
  EXPECT_LT(world_.now.mono_us - began_us, 250'000U);
}

TEST_F(Failover, PromiseSurvivesARestart) {
  isolate(1);
  world_.drops = [](NodeId, NodeId, const Message& message) {
    return leader_body<AppendRequest>(message) != nullptr;
  };
  submit(2, increment());
  ASSERT_TRUE(run_until([&] { return shard(2).metrics().leader_elections == 1; }));
  world_.restart(3);
  heal();
  isolate(2);
  std::optional<AppendReply::Status> status;
  world_.observe = [&status](NodeId from, const Message& message) {
    if (const auto* reply = leader_body<AppendReply>(message); reply != nullptr && from == 3) {
      status = status.value_or(reply->status);
    }
  };
  submit(1, increment());
  ASSERT_TRUE(run_until([&] { return status.has_value(); }));
  EXPECT_EQ(status, AppendReply::Status::kSuperseded) << "node 3 accepted the old term";
  world_.observe = nullptr;
}

TEST_F(Failover, AWriteToAllReplicasOutlastsASlowFollower) {
  world_.peer(3).stalls_log = true;
  Operation write = increment();
  write.quorum.w = 3;
  const ClientToken token = submit(4, write);
  pass_ms(10);
  advance_epoch();
  pass_ms(50);
  world_.peer(3).stalls_log = false;
  world_.peer(3).finish_log_writes();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  EXPECT_EQ(read(3), "1");
}

TEST_F(Failover, RestartedLeaderStartsANewTerm) {
  std::set<Term> terms;
  world_.observe = [&terms](NodeId, const Message& message) {
    if (const auto* append = leader_body<AppendRequest>(message)) {
      terms.insert(append->term);
    }
  };
  run(4, increment());
  world_.restart(1);
  EXPECT_EQ(run(4, increment()).integer, 2);
  EXPECT_EQ(terms.size(), 2U);
}

TEST_F(Failover, EntryIsKeptUntilAMajorityHasDurablyAppliedIt) {
  world_.peer(2).stalls_data = world_.peer(3).stalls_data = true;
  std::set<LogIndex> bases;
  world_.observe = [&bases](NodeId, const Message& message) {
    if (const auto* append = leader_body<AppendRequest>(message)) {
      bases.insert(append->base.position.index);
    }
  };
  run(1, increment());
  pass_ms(1000);
  EXPECT_EQ(bases.size(), 1U);
  world_.restart(2);
  world_.restart(3);
  take_down(1);
  EXPECT_EQ(run(2, increment()).integer, 2);
}

TEST_F(Failover, BootstrapWaitsForTheLog) {
  delay([](const Message& message) { return std::holds_alternative<LeaderMessage>(message); });
  restart_with_empty_disk(2);
  pass_ms(3000);
  EXPECT_EQ(shard(2).replicas().at(kPartition).state, core::ReplicaState::kBootstrapping);
  heal();
  EXPECT_TRUE(run_until([&] { return shard(2).transfers().empty(); }));
}

/// Requests wait for busy replicas, but not for failed ones.
class BusyReplicas : public LeaderCluster {
 protected:
  void delay_replica_answers() {
    delay([](const Message& message) {
      return std::holds_alternative<ReplicateAck>(message) ||
             std::holds_alternative<FetchReply>(message) ||
             leader_body<AppendReply>(message) != nullptr;
    });
  }
  void stay_busy(NodeId busy, uint64_t ms) {
    for (uint64_t passed = 0; passed < ms; passed += 50) {
      pass_ms(50);
      for (NodeId node = 1; node <= kNodes; ++node) {
        shard(node).note_busy(busy, world_.now);
      }
    }
  }
  std::vector<ClientToken> submit_all_kinds() {
    return {submit(1, set("a")), submit(4, set("b")),          submit(1, get()),
            submit(4, get()),    submit(1, increment(kOther)), submit(4, increment(2))};
  }
};

TEST_F(BusyReplicas, RequestsOutlastTheirTimeout) {
  const uint64_t elections = total(&core::ShardMetrics::leader_elections);
  delay_replica_answers();
  const auto tokens = submit_all_kinds();
  stay_busy(2, 5000);
  heal();
  for (const ClientToken token : tokens) {
    EXPECT_EQ(await(token).code, OutcomeCode::kOk) << token;
  }
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), elections);
}

TEST_F(BusyReplicas, SilentLeaderStaysWhileItsVotersKnowThatItIsBusy) {
  const uint64_t elections = total(&core::ShardMetrics::leader_elections);
  isolate(1);
  const ClientToken token = submit(4, increment());
  for (int reports = 0; reports < 10; ++reports) {
    shard(2).note_busy(1, world_.now);
    shard(3).note_busy(1, world_.now);
    pass_ms(50);
  }
  heal();
  EXPECT_EQ(await(token).integer, 1);
  EXPECT_EQ(total(&core::ShardMetrics::leader_elections), elections);
}

TEST_F(BusyReplicas, RequestsFailOneTimeoutAfterTheLastReport) {
  delay_replica_answers();
  const auto tokens = submit_all_kinds();
  stay_busy(2, 2000);
  pass_ms(1020);
  for (const ClientToken token : tokens) {
    EXPECT_TRUE(is_answered(token)) << token;
  }
}

TEST_F(BusyReplicas, ReplicaThatHasAnsweredDoesNotProlongAWrite) {
  delay_replica_answers();
  const ClientToken token = submit(1, put("a"));
  stay_busy(1, 1050);
  EXPECT_TRUE(is_answered(token));
}

TEST_F(BusyReplicas, ReportsBeforeAReplicasAnswerStillCount) {
  delay_replica_answers();
  break_link(1, 3);
  Operation write = put("a");
  write.quorum.w = 3;
  const ClientToken token = submit(1, write);
  stay_busy(2, 900);
  heal();
  pass_ms(900);
  EXPECT_FALSE(is_answered(token));
  pass_ms(150);
  EXPECT_TRUE(is_answered(token));
}

TEST_F(BusyReplicas, ReportsWhileAWriteLoadsItsKeyStillCount) {
  delay_replica_answers();
  world_.pending_loads_of_100 = 100;
  const ClientToken token = submit(1, put("a"));
  ASSERT_NE(world_.loads_under_way, 0U);
  world_.now.mono_us += 900'000;
  shard(1).note_busy(1, world_.now);
  pass_ms(300);
  heal();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
}

TEST_F(BusyReplicas, ReportsBeforeAWriteAsksItsLeaderStillCount) {
  delay([](const Message& message) { return std::holds_alternative<ReplicateAck>(message); });
  world_.drops = [](NodeId, NodeId to, const Message& message) {
    return to == 1 && std::holds_alternative<Replicate>(message);
  };
  const ClientToken token = submit(2, set("a"));
  pass_ms(900);
  heal();
  delay([](const Message& message) { return leader_body<ExecuteReply>(message) != nullptr; });
  pass_ms(10);  // The write now has its quorum, and waits briefly for the leader's acknowledgement.
  shard(2).note_busy(1, world_.now);
  pass_ms(300);
  heal();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
}

TEST_F(BusyReplicas, ExplicitTimeoutIsKept) {
  delay_replica_answers();
  Operation read = get();
  read.quorum.timeout_ms = 200;
  const ClientToken token = submit(1, read);
  stay_busy(2, 250);
  EXPECT_TRUE(is_answered(token));
}

TEST_F(BusyReplicas, WaitForALostMessageIsBounded) {
  delay_replica_answers();
  const ClientToken token = submit(1, set("a"));
  stay_busy(2, timing::kExtensionUsMax / 1000 + 1050);
  EXPECT_TRUE(is_answered(token));
}

TEST(BacklogDetector, ReportsOnlyAQueueThatIsLateAndMoving) {
  core::BacklogDetector detector;
  EXPECT_FALSE(detector.sample({10, 5}, true));
  EXPECT_FALSE(detector.sample({20, 15}, true)) << "the queue keeps up";
  EXPECT_FALSE(detector.sample({30, 16}, false));
  EXPECT_TRUE(detector.sample({30, 17}, false));
  EXPECT_TRUE(detector.sample({30, 17}, true)) << "the engine is compacting";
  EXPECT_FALSE(detector.sample({40, 17}, false)) << "the disk hangs";
}

}  // namespace
}  // namespace kindred::leader_test

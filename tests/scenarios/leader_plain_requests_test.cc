// GET and SET on a partition that has a leader (docs/design/leader.md).
#include "replication/types/collections/stored_collection.h"
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class PlainRequests : public LeaderCluster {
 protected:
  /// The leader executes INCR with a fast clock, and its entry reaches no follower until heal().
  ClientToken increment_without_commit() {
    world_.drops = [](NodeId from, NodeId, const Message& message) {
      return from == 1 && leader_body<AppendRequest>(message) != nullptr;
    };
    world_.now.cluster_ms += 500;
    const ClientToken token = submit(1, increment());
    hop();
    world_.now.cluster_ms -= 500;
    return token;
  }
  /// The leader fails before the followers learn that an INCR has committed. Elections stall.
  void lose_leader_after_increment() {
    world_.drops = [](NodeId, NodeId, const Message& message) {
      return leader_body<VoteRequest>(message) != nullptr ||
             (leader_body<AppendRequest>(message) != nullptr && !carries_entries(message));
    };
    run(1, increment());
    take_down(1);
  }
  /// Runs SET 10 at node 3, heals the network and checks that the two commands have a serial order.
  void expect_serial_with_set(ClientToken incremented) {
    const ClientToken write = submit(3, set("10"));
    pass_ms(5);
    heal();
    EXPECT_EQ(await(write).code, OutcomeCode::kOk);
    const int64_t counted = await(incremented).integer;
    EXPECT_EQ(read(2), counted == 1 ? "10" : "11");
  }
  /// Pipelines reads of a flag and of data, of which the first is slow until heal(). Meanwhile,
  /// another client writes the data and then the flag.
  void expect_ordered_reads_at(NodeId node) {
    const ClientToken flag = submit(node, get(), /*connection=*/1);
    const ClientToken data = submit(node, get(kOther), /*connection=*/1);
    pass_ms(1);
    run(3, set("data", kOther));
    run(3, set("ready"));
    heal();
    EXPECT_EQ(shown(await(flag).state), "ready");
    EXPECT_EQ(shown(await(data).state), "data");
  }
  void pause_network() {
    delay([](const Message&) { return true; });
  }
  /// Checks that `write`, a SET to the value "v", gets no reply for `ms` milliseconds, and that it
  /// succeeds once the network delivers messages again.
  void expect_success_after(uint64_t ms, ClientToken write) {
    pass_ms(ms);
    EXPECT_FALSE(is_answered(write));
    heal();
    EXPECT_EQ(await(write).code, OutcomeCode::kOk);
    EXPECT_EQ(read(2), "v");
  }
};

TEST_F(PlainRequests, ReadsAndSloppySetsTakeOneRoundTripAtAnyReplica) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  for (NodeId node = 1; node <= 3; ++node) {
    for (const Operation& operation : {set("v"), get()}) {
      const ClientToken token = submit(node, operation);
      hop();
      hop();
      EXPECT_TRUE(is_answered(token)) << node;
    }
  }
}

TEST_F(PlainRequests, GetWaitsForAnEntryThatTheFollowersHaveNotApplied) {
  run(1, increment());
  take_down(1);
  EXPECT_EQ(read(2), "1");
}

TEST_F(PlainRequests, ThatWaitForAnEntryReportAMissingMajority) {
  lose_leader_after_increment();
  take_down(3);
  for (const Operation& operation : {get(), set("v")}) {
    const Outcome refused = await(submit(2, operation));
    EXPECT_EQ(refused.code, OutcomeCode::kNoReplicas);
    EXPECT_EQ(refused.needed, 2);
    EXPECT_EQ(refused.seen, 1);
  }
}

TEST_F(PlainRequests, ThatWaitForAnEntryFailEarlyOnAFullDisk) {
  lose_leader_after_increment();
  shard(2).set_storage(StorageFault::kFull);
  Operation patient = get();
  patient.quorum.timeout_ms = 60'000;
  const ClientToken token = submit(2, patient);
  pass_ms(20'000);
  ASSERT_TRUE(is_answered(token));
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumRead);
}

// A replica that cannot lead must not take the silence of the others for a failed election.
TEST_F(PlainRequests, SloppySetAtAFullNodeOutlastsAShortPause) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  shard(3).set_deleting_only(true);
  pause_network();
  expect_success_after(300, submit(3, set("v")));
}

TEST_F(PlainRequests, SetAtAFullNodeWaitsForALeaderUntilItsDeadline) {
  shard(3).set_deleting_only(true);
  pause_network();
  expect_success_after(800, submit(3, set("v")));
}

TEST_F(PlainRequests, SetGoesElsewhereIfTheDiskFillsWhileItWaitsForAnEntry) {
  delay([](const Message& message) {
    return leader_body<AppendRequest>(message) != nullptr && !carries_entries(message);
  });
  run(1, increment());
  pause_network();
  const ClientToken token = submit(3, set("v"));
  shard(3).set_deleting_only(true);
  expect_success_after(800, token);
}

TEST_F(PlainRequests, WriteGoesElsewhereIfTheDiskFillsWhileItsKeyIsLoading) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  take_down(1);
  take_down(3);
  for (const Operation& write : {set("v"), set_field("f", "v", kOther)}) {
    shard(2).set_deleting_only(false);
    world_.pending_loads_of_100 = 100;
    const ClientToken token = submit(2, write);
    world_.pending_loads_of_100 = 0;
    shard(2).set_deleting_only(true);
    EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  }
}

// Two replicas are down, so no leader can be elected and node 2 coordinates each HSET itself. It
// reads the key from its disk several times for one HSET. Each round fills that disk one event
// later than the round before, and the HSET must succeed in every round.
TEST_F(PlainRequests, HashWriteSucceedsWheneverTheDiskFills) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  take_down(1);
  take_down(3);
  pass_ms(1000);
  world_.carry = [this](NodeId, NodeId, std::function<void()> arrival) {
    world_.later(std::move(arrival));
  };
  world_.pending_loads_of_100 = 100;
  for (uint64_t steps = 0; steps < 40; ++steps) {
    shard(2).set_deleting_only(false);
    const ClientToken token = submit(2, set_field("f" + std::to_string(steps), "v"));
    world_.end_turns();
    for (uint64_t step = 0; step < steps && !world_.events.empty(); ++step) {
      world_.deliver_next();
    }
    shard(2).set_deleting_only(true);
    EXPECT_EQ(await(token).code, OutcomeCode::kOk) << "after " << steps << " events";
    pass_ms(100);
  }
}

TEST_F(PlainRequests, CommandSeesAnEarlierSet) {
  for (const SloppyQuorum sloppy : {SloppyQuorum::kNo, SloppyQuorum::kYes}) {
    configure_quorum({.sloppy = sloppy});  // A sloppy SET bypasses the log.
    for (NodeId node = 1; node <= 4; ++node) {
      run(1, increment());
      run(node, set("10"));
      EXPECT_EQ(run(1, increment()).integer, 11);
    }
  }
}

TEST_F(PlainRequests, SetThatMissesTheLeaderIsNotLost) {
  break_link(1, 2);
  run(2, set("10"));
  EXPECT_EQ(run(1, increment()).integer, 11);
}

TEST_F(PlainRequests, SetOfASlowClockFollowsAnEarlierCommand) {
  break_link(1, 3);
  world_.now.cluster_ms += 500;
  run(1, increment());
  world_.now.cluster_ms -= 500;
  run(3, set("10"));
  EXPECT_EQ(run(1, increment()).integer, 11);
}

TEST_F(PlainRequests, SetDuringASuspendedProcedureTakesEffectAfterIt) {
  procedure_ending_ = Procedure::Status::kSuspended;
  const ClientToken script = submit(4, procedure({increment()}));
  pass_ms(10);
  const ClientToken write = submit(2, set("10"));
  run(2, set("unrelated", kOther));
  pass_ms(50);
  resume_procedure();
  EXPECT_EQ(await(script).integer, 1);
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  EXPECT_EQ(read(3), "10");
}

TEST_F(PlainRequests, KeyThatWasSeenExpiredIsNotRevived) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});  // The expiry of other keys is logged.
  Operation write = set("v");
  write.expire_at_ms = world_.now.cluster_ms + 100;
  run(1, write);
  pass_ms(95);
  delay(carries_entries);
  submit(1, modify(StringCall::kPersist));
  pass_ms(5);
  const ClientToken early = submit(2, get());
  pass_ms(10);
  heal();
  const std::string seen = shown(await(early).state);
  pass_ms(1000);
  EXPECT_EQ(read(2), seen);
}

TEST_F(PlainRequests, PipelineKeepsItsOrderWhenARequestIsLost) {
  world_.drops = [sent = 0](NodeId, NodeId, const Message& message) mutable {
    return leader_body<ExecuteRequest>(message) != nullptr && ++sent == 2;
  };
  submit(4, set("a"), 1);
  for (const char* tail : {"b", "c", "d"}) {
    submit(4, modify(StringCall::kAppend, tail), 1);
  }
  const ClientToken middle = submit(4, get(), 1);
  const ClientToken last = submit(4, set("e"), 1);
  EXPECT_EQ(shown(await(middle).state), "abcd");
  await(last);
  EXPECT_EQ(read(2), "e");
}

TEST_F(PlainRequests, SetIsNotHiddenByAPendingEntry) {
  expect_serial_with_set(increment_without_commit());
}

TEST_F(PlainRequests, StrictRequestsBehindAnEntryOutlastASlowElection) {
  lose_leader_after_increment();
  const ClientToken reading = submit(2, get());
  pass_ms(700);
  const ClientToken write = submit(2, set("10"));
  pass_ms(100);
  world_.drops = nullptr;
  EXPECT_EQ(await(reading).code, OutcomeCode::kOk);
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  EXPECT_EQ(read(3), "10");
}

TEST_F(PlainRequests, StrictRequestsBehindAnEntryFailAtOnceWithoutAMajority) {
  lose_leader_after_increment();
  const ClientToken write = submit(2, set("10"));
  pass_ms(20);
  ASSERT_FALSE(is_answered(write));
  take_down(3);
  pass_ms(100);
  ASSERT_TRUE(is_answered(write));
  EXPECT_EQ(await(write).code, OutcomeCode::kNoReplicas);
}

TEST_F(PlainRequests, SetIsNotHiddenByAnEntryThatACandidateAdoptsLater) {
  const ClientToken token = increment_without_commit();
  world_.drops = [](NodeId from, NodeId to, const Message& message) {
    return (from == 1 && leader_body<AppendRequest>(message) != nullptr) ||
           (to == 1 && std::holds_alternative<Replicate>(message));
  };
  bool has_voted = false;
  delay([&](const Message& message) {
    const VoteReply* vote = leader_body<VoteReply>(message);
    has_voted |= vote != nullptr && vote->term != 0;
    return vote != nullptr;
  });
  shard(1).yield();
  for (int ticks = 0; !has_voted; ++ticks) {
    ASSERT_LT(ticks, 100) << "the leader does not hand over";
    pass_ms(10);
  }
  expect_serial_with_set(token);
}

TEST_F(PlainRequests, SloppySetReplacesAnUnappliedEntryOfAFastClock) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  world_.now.cluster_ms += 20'000;
  lose_leader_after_increment();
  world_.now.cluster_ms -= 20'000;
  run(2, set("later"));
  heal();
  pass_ms(1000);
  EXPECT_EQ(read(3), "later");
}

TEST_F(PlainRequests, SloppySetIsRepeatedOnlyOnceAlthoughOthersKeepOvertakingIt) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  const ClientToken token = submit(2, set("first"));
  for (int hops = 0; hops < 4; ++hops) {
    ++world_.now.cluster_ms;
    submit(1, set("other"));
    submit(3, set("other"));
    hop();
  }
  EXPECT_TRUE(is_answered(token));
  EXPECT_EQ(shard(2).metrics().restamped_writes, 1U);
}

TEST_F(PlainRequests, SloppySetReplacesASiblingThatItsReplicaHasMissed) {
  world_.cluster_config.keyspaces = {
      {.pattern = "*", .has_registers = false, .resolver = "siblings", .sloppy = true}};
  advance_epoch();
  break_link(1, 3);
  run(1, put("old"));
  run(3, set("new"));
  EXPECT_EQ(stored(2).siblings.size(), 1U);
}

TEST_F(PlainRequests, SloppySetWaitsForOneThatItsConnectionHasSentEarlier) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  world_.drops = [](NodeId from, NodeId, const Message&) { return from == 4; };
  submit(4, set("first"), /*connection=*/1);
  pass_ms(5);
  world_.drops = nullptr;
  const ClientToken second = submit(4, set("second"), /*connection=*/1);
  pass_ms(5);
  EXPECT_FALSE(is_answered(second)) << "the first one may still arrive";
  EXPECT_EQ(await(second).code, OutcomeCode::kOk);
  EXPECT_EQ(read(2), "second");
}

TEST_F(PlainRequests, ReadWhoseLargeReplyIsLostDoesNotSeeALaterWriteOfItsPipeline) {
  run(1, set(std::string(10'000, 'v')));
  world_.drops = [](NodeId from, NodeId to, const Message&) { return from == 1 && to == 4; };
  submit(4, increment(kOther), /*connection=*/1);
  const ClientToken reader = submit(4, get(), /*connection=*/1);
  const ClientToken writer = submit(4, set("later"), /*connection=*/1);
  pass_ms(10);
  take_down(1);
  EXPECT_NE(shown(await(reader).state), "later");
  EXPECT_EQ(await(writer).code, OutcomeCode::kOk);
}

TEST_F(PlainRequests, PutAtTheLeaderDoesNotCoverAPendingEntry) {
  run(2, put("1", kOther));  // A leader that expects no DPUT would execute the INCR again.
  delay(carries_entries);
  const ClientToken token = submit(1, increment());
  pass_ms(5);
  const Operation versioned = put("concurrent");
  submit(1, versioned);
  heal();
  await(token);
  EXPECT_EQ(run(2, get()).state.siblings.size(), 2U);
}

TEST_F(PlainRequests, VersionedReadAtTheLeaderSeesAPutThatMissedIt) {
  Operation expiring = set("old");
  expiring.expire_at_ms = world_.now.cluster_ms + 20;
  run(1, expiring);
  break_link(1, 2);
  const Operation versioned = put("new");
  run(2, versioned);
  pass_ms(25);
  Operation read = get();
  read.flags = op_flag::kWantState | op_flag::kVersioned;
  EXPECT_EQ(shown(run(3, read).state), "new");  // It has just expired, so the leader reads it.
}

TEST_F(PlainRequests, ReadsAvoidAReplicaThatAnswersLate) {
  for (const NodeId node : {2U, 4U}) {
    delay([](const Message&) { return true; });
    const ClientToken late = submit(node, get());
    world_.now.mono_us += 30'000;
    heal();
    await(late);
    isolate(1);
    const uint64_t began_us = world_.now.mono_us;
    read(node);
    EXPECT_EQ(world_.now.mono_us, began_us) << node;
    heal();
  }
}

TEST_F(PlainRequests, PipelinedReadsOverlapButKeepTheirOrder) {
  const ClientToken ahead = submit(2, get(), /*connection=*/1);
  const ClientToken behind = submit(2, get(kOther), /*connection=*/1);
  hop();
  hop();
  EXPECT_TRUE(is_answered(ahead) && is_answered(behind));

  delay([this](const Message& message) {
    const auto* fetch = std::get_if<Fetch>(&message);
    return fetch != nullptr && fetch->key.hash == get().key.hash;
  });
  expect_ordered_reads_at(2);
}

TEST_F(PlainRequests, PipelinedReadsKeepTheirOrderAtANodeThatWronglyMissesTheMajority) {
  shard(4).set_alive(1, /*is_alive=*/false, world_.now);
  shard(4).set_alive(3, /*is_alive=*/false, world_.now);
  delay([this](const Message& message) {
    const auto* forward = std::get_if<Forward>(&message);
    return forward != nullptr && forward->operation->key.hash == get().key.hash;
  });
  expect_ordered_reads_at(4);
}

TEST_F(PlainRequests, VersionedReadWaitsForThePutBeforeIt) {
  const Operation versioned = put("v");
  Operation versions = get();
  versions.flags = op_flag::kVersioned;
  delay([](const Message& message) {
    const auto* forward = std::get_if<Forward>(&message);
    return forward != nullptr && forward->operation->kind == OpKind::kPut;
  });
  submit(4, versioned, /*connection=*/1);
  const ClientToken behind = submit(4, versions, /*connection=*/1);
  pass_ms(10);
  heal();
  EXPECT_EQ(shown(await(behind).state), "v");
}

TEST_F(PlainRequests, ReadThatAwaitsItsTurnSeesARenewedTtl) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});  // Other expired keys are read at the leader.
  Operation expiring = set("v", kOther);
  expiring.expire_at_ms = world_.now.cluster_ms + 40;
  run(1, expiring);
  pass_ms(20);
  delay([this](const Message& message) {
    const auto* fetch = std::get_if<Fetch>(&message);
    return fetch != nullptr && fetch->key.hash == get().key.hash;
  });
  submit(2, get(), /*connection=*/1);
  const ClientToken behind = submit(2, get(kOther), /*connection=*/1);
  hop();
  hop();
  Operation renew = modify(StringCall::kExpire, {}, kOther);
  renew.expire_at_ms = world_.now.cluster_ms + 60'000;
  run(3, renew);
  world_.now.cluster_ms += 10'000;  // A key that had only just expired would be read at the leader.
  heal();
  EXPECT_EQ(shown(await(behind).state), "v");
}

TEST_F(PlainRequests, ReadReportsTheTimeAtWhichItFoundTheKey) {
  Operation expiring = set("v");
  expiring.expire_at_ms = world_.now.cluster_ms + 5;
  run(1, expiring);
  for (NodeId node = 1; node <= 4; ++node) {
    EXPECT_EQ(run(node, get()).read_ms, world_.now.cluster_ms) << node;
  }
  pass_ms(10);
  EXPECT_GE(run(4, get()).read_ms, expiring.expire_at_ms);  // The leader has answered.
}

TEST_F(PlainRequests, SloppySetThatAFlushHasOvertakenIsWrittenAgain) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  const Stamp flush = stamp_at_ms(world_.now.cluster_ms + 300);
  world_.install_at(world_.peer(1), flush);
  world_.install_at(world_.peer(2), flush);
  EXPECT_GT(run(3, set("v")).dot.stamp, flush);
  world_.install(flush);
  EXPECT_EQ(read(3), "v");
}

TEST_F(PlainRequests, SetIsInvisibleUntilItCommits) {
  run(1, set("old"));
  delay(carries_entries);
  const ClientToken write = submit(2, set("new"));
  pass_ms(5);
  for (NodeId node = 1; node <= kNodes; ++node) {
    EXPECT_EQ(read(node), "old") << node;
  }
  heal();
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  EXPECT_EQ(read(3), "new");
}

TEST_F(PlainRequests, SetWhoseReplyIsLostWithItsLeaderTakesEffectOnce) {
  world_.drops = [](NodeId from, NodeId to, const Message&) { return from == 1 && to == 4; };
  const ClientToken write = submit(4, set("10"));
  pass_ms(5);
  EXPECT_EQ(run(2, increment()).integer, 11);
  take_down(1);
  EXPECT_EQ(await(write).code, OutcomeCode::kOk);
  EXPECT_EQ(read(2), "11");
}

/// Plain requests on a string that the leader stores in chunks (docs/design/types.md).
class SplitStrings : public LeaderCluster {
 protected:
  SplitStrings() {
    core::ShardConfig config;
    config.paging.chunk_bytes = 4;
    configure(config);
    run(1, set(value_));
    pass_ms(10);
  }

  void append(NodeId node, std::string_view tail) {
    run(node, modify(StringCall::kAppend, tail));
    pass_ms(10);
  }
  void check_existence(NodeId node, int times) {
    Operation exists = get();
    exists.flags = op_flag::kWithoutValues;
    for (int i = 0; i < times; ++i) {
      run(node, exists);
    }
    pass_ms(100);
  }
  /// Cuts node 3 off and executes the operation there alone.
  void run_in_minority(Operation operation) {
    take_down(3);
    operation.quorum.r = operation.quorum.w = 1;
    run(3, operation);
    pass_ms(10);
  }
  void expect_after_healing(const std::string& value) {
    heal();
    Operation read_all = get();
    read_all.quorum.r = 3;
    for (NodeId node = 1; node <= kNodes; ++node) {
      EXPECT_EQ(shown(run(node, read_all).state), value) << node;
    }
  }
  bool is_split(NodeId node) { return chunk_header(stored(node)) != nullptr; }

  const std::string value_ = std::string(40, 'v');
};

TEST_F(SplitStrings, OnlyRepeatedPartialReadsCauseASplit) {
  for (int round = 0; round < 3; ++round) {
    check_existence(2, atomic::StringSplitter::kReadsBeforeSplit - 1);
    EXPECT_EQ(read(2), value_);
  }
  EXPECT_FALSE(is_split(2));
  check_existence(2, atomic::StringSplitter::kReadsBeforeSplit);
  EXPECT_TRUE(is_split(1) && is_split(2) && is_split(3));
  expect_after_healing(value_);
}

TEST_F(SplitStrings, AReadOfOneReplicaNeverShowsAHole) {
  append(1, "aaaa");
  take_down(3);
  append(1, "bbbbbbbb");
  pass_ms(1000);
  heal();
  // Node 3 follows the log again, but cannot fetch the entry that it has skipped.
  world_.drops = [](NodeId from, NodeId, const Message& message) {
    return from == 3 && !std::holds_alternative<LeaderMessage>(message);
  };
  append(1, "cccc");
  pass_ms(500);
  Operation read_one = get();
  read_one.quorum.r = 1;
  EXPECT_EQ(await(submit(3, read_one)).code, OutcomeCode::kNoQuorumRead);
  world_.drops = nullptr;
  pass_ms(3000);
  take_down(3);
  EXPECT_EQ(shown(run(3, read_one).state), value_ + "aaaabbbbbbbbcccc");
}

TEST_F(SplitStrings, ASplitForReadsKeepsAnUnseenSet) {
  run_in_minority(set("new"));
  check_existence(2, atomic::StringSplitter::kReadsBeforeSplit);
  EXPECT_TRUE(is_split(2));
  expect_after_healing("new");
}

TEST_F(SplitStrings, ASetInTheMinorityReplacesAllChunks) {
  append(1, "a");
  run_in_minority(set("new"));
  append(1, "b");
  expect_after_healing("new");
  append(1, "c");
  EXPECT_EQ(read(3), "newc");
}

TEST_F(SplitStrings, ADeletionInTheMinorityLeavesNoPart) {
  append(1, "a");
  run_in_minority(modify(Modification::kDelete));
  append(1, "b");
  expect_after_healing("nil");
  append(1, "c");
  EXPECT_EQ(read(3), "c");
}

TEST_F(SplitStrings, ATtlFromTheMinorityAppliesToLaterEdits) {
  append(1, "a");
  Operation expire = modify(StringCall::kExpire);
  expire.expire_at_ms = world_.now.cluster_ms + 5000;
  run_in_minority(expire);
  append(1, "b");
  expect_after_healing(value_ + "ab");
  pass_ms(5000);
  expect_after_healing("nil");
}

TEST_F(SplitStrings, AReplicaThatMissedTheSplitCatchesUp) {
  take_down(3);
  append(1, "a");
  pass_ms(5000);
  heal();
  append(1, "b");
  take_down(1);
  append(3, "c");
  expect_after_healing(value_ + "abc");
}

/// Every replica takes a new actor at each epoch of a key migration, even for keys that stay in
/// place. The parameter is the number of epochs that begin while a write is in flight.
class WriteBesideMigration : public LeaderCluster, public testing::WithParamInterface<int> {
 protected:
  void migrate_other_keys() {
    world_.cluster_config.key_migration.phase = membership::KeyMigration::Phase::kMigrating;
    for (int epochs = 0; epochs < GetParam(); ++epochs) {
      advance_epoch();
    }
  }
};

TEST_P(WriteBesideMigration, Succeeds) {
  const Operation versioned = put("put", kOther);
  const ClientToken tokens[] = {submit(2, set("set")), submit(3, versioned)};
  migrate_other_keys();
  for (const ClientToken token : tokens) {
    EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  }
  EXPECT_EQ(read(1), "set");
  EXPECT_EQ(read(1, kOther), "put");
}

TEST_P(WriteBesideMigration, LeavesAHintForAnUnresponsiveReplica) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  isolate(3);
  const ClientToken token = submit(2, set("v"));
  migrate_other_keys();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  const auto has_hint = [](const auto& peer) { return peer->shard().hints().pending_count() != 0; };
  EXPECT_TRUE(run_until([&] { return std::ranges::any_of(world_.peers, has_hint); }));
}

TEST_P(WriteBesideMigration, IsRepeatedAboveANewerVersion) {
  // With W below a majority, the coordinator repeats the SET without a leader.
  world_.cluster_config.replicas = kNodes;
  world_.set_owners({1, 2, 3, 4, 5});
  advance_epoch();
  isolate(2);
  world_.now.cluster_ms += 500;
  run(3, set("earlier"));
  world_.now.cluster_ms -= 500;
  heal();
  const ClientToken token = submit(2, set("later"));
  migrate_other_keys();
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  EXPECT_EQ(total(&core::ShardMetrics::restamped_writes), 1U);
  EXPECT_EQ(shown(stored(3)), "later");
}

TEST_P(WriteBesideMigration, FailsIfItsCoordinatorHasLostData) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  const ClientToken token = submit(2, set("v"));
  migrate_other_keys();
  world_.peer(2).refuses_stores = true;
  EXPECT_NE(await(submit(2, set("refused", kOther))).code, OutcomeCode::kOk);
  EXPECT_EQ(await(token).code, OutcomeCode::kNoQuorumWrite);
}

INSTANTIATE_TEST_SUITE_P(Epochs, WriteBesideMigration, testing::Values(0, 1, 3));

}  // namespace
}  // namespace kindred::leader_test

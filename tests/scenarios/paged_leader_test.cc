// Requests on paged collections whose pages are not in memory.

#include <gtest/gtest.h>

#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

class ColdKeys : public TransactionCluster {
 protected:
  using What = calls::What;
  static constexpr int kFields = 300;

  ColdKeys() {
    run(1, put_fields(0, kFields));
    run(1, put_fields(0, kFields, kRemote));
    pass_ms(1000);
    for (auto& peer : world_.peers) {
      peer->are_pages_cold = true;
      peer->page_cache().set_capacity(0);
    }
  }

  Operation put_fields(int first, int count, size_t key = 0) const {
    std::deque<std::string> names;
    calls::TypedCall request{.what = What::kPut};
    for (int number = first; number < first + count; ++number) {
      request.arguments.push_back(names.emplace_back(std::to_string(number)));
      request.arguments.push_back("old");
    }
    return typed(request, key);
  }
  Operation find_field(std::string_view name, size_t key = 0) const {
    return typed({.what = What::kFind, .arguments = {name}}, key);
  }
  static bool shows(const Outcome& found, std::string_view value) {
    return found.code == OutcomeCode::kOk && found.value.bytes().ends_with(value);
  }
  void expect_replicas_with(size_t fields) {
    pass_ms(1000);
    const State first = stored(1);
    EXPECT_EQ(first.siblings.size(), fields);
    for (const NodeId node : {2U, 3U}) {
      EXPECT_TRUE(stored(node) == first) << node;
    }
  }
  void stall_all() {
    for (auto& peer : world_.peers) {
      peer->stalls_page_work = true;
    }
  }
};

TEST_F(ColdKeys, AWaitForTheDiskDelaysOnlyItsKeyAndItsConnection) {
  for (const Operation& cold : {set_field("a", "1"), procedure({set_field("b", "1")})}) {
    const uint64_t elections = total(&core::ShardMetrics::leader_elections);
    world_.peer(1).page_cache().set_capacity(0);
    world_.peer(1).stalls_page_work = true;
    const ClientToken first = submit(2, cold, /*connection=*/1);
    const ClientToken behind = submit(2, increment(kOther), /*connection=*/1);
    pass_ms(10);
    const ClientToken same_key = submit(3, cold);
    const int64_t counter = run(3, increment(kOther)).integer;
    pass_ms(3000);
    EXPECT_FALSE(is_answered(first) || is_answered(behind) || is_answered(same_key));

    world_.peer(1).resume_page_work();
    EXPECT_EQ(await(first).integer, 1);
    EXPECT_EQ(await(behind).integer, counter + 1);
    EXPECT_EQ(await(same_key).code, OutcomeCode::kOk);
    EXPECT_EQ(await(same_key).integer, 0);
    EXPECT_EQ(total(&core::ShardMetrics::leader_elections), elections);
    pass_ms(1000);
  }
  expect_replicas_with(kFields + 2);
}

TEST_F(ColdKeys, TheLeaderStoresItsOwnResult) {
  // Once the entry is sent, the leader cannot read any page, so it could not repeat the change.
  world_.observe = [this](NodeId, const Message& message) {
    const auto* sent = std::get_if<LeaderMessage>(&message);
    const auto* append = sent != nullptr ? std::get_if<AppendRequest>(sent->body) : nullptr;
    world_.peer(1).fails_page_reads |= append != nullptr && !append->entries.empty();
  };
  EXPECT_EQ(run(1, set_field("7", "new")).integer, 0);
  EXPECT_TRUE(world_.peer(1).fails_page_reads);
  expect_replicas_with(kFields);
}

TEST_F(ColdKeys, ASetDuringABackgroundWriteIsOrderedAfterIt) {
  world_.peer(1).stalls_page_work = true;
  const ClientToken field = submit(1, set_field("a", "1"));
  pass_ms(10);
  const ClientToken replacement = submit(1, set("text"));
  pass_ms(10);
  world_.peer(1).resume_page_work();
  EXPECT_EQ(await(field).integer, 1);
  EXPECT_EQ(await(replacement).code, OutcomeCode::kOk);
  EXPECT_EQ(read(3), "text");
  expect_replicas_with(1);
}

TEST_F(ColdKeys, ADeposedLeaderDiscardsItsBackgroundWrite) {
  world_.peer(1).stalls_page_work = true;
  const ClientToken field = submit(2, set_field("a", "1"));
  pass_ms(10);
  take_down(1);
  EXPECT_EQ(await(field).integer, 1);
  world_.peer(1).resume_page_work();
  heal();
  expect_replicas_with(kFields + 1);
}

TEST_F(ColdKeys, ASlowQuorumReadKeepsItsSnapshotAndDoesNotTimeOut) {
  world_.peer(3).stalls_page_work = true;
  const ClientToken slow = submit(3, find_field("7"));
  pass_ms(10);
  run(1, set("text"));
  pass_ms(3000);
  EXPECT_FALSE(is_answered(slow));
  world_.peer(3).resume_page_work();
  EXPECT_TRUE(shows(await(slow), "old"));
}

TEST_F(ColdKeys, AFollowerAppliesOtherKeysWhileOneWaitsForTheDisk) {
  world_.peer(3).stalls_page_work = true;
  run(1, set_field("7", "first"));
  run(1, increment(kOther));
  run(1, set_field("7", "second"));
  pass_ms(10);
  EXPECT_EQ(shown(stored(3, kOther)), "1");
  world_.peer(3).resume_page_work();
  expect_replicas_with(kFields);
  EXPECT_EQ(total(&core::ShardMetrics::catch_ups), 0U);
}

TEST_F(ColdKeys, AFollowerRepeatsAnEntryAfterAReadError) {
  world_.peer(3).fails_page_reads = true;
  run(1, set_field("7", "first"));
  run(1, set_field("8", "second"));
  pass_ms(200);
  EXPECT_TRUE(shows(run(3, find_field("7", kRemote)), "old")) << "another replica answers";
  world_.peer(3).fails_page_reads = false;
  expect_replicas_with(kFields);
}

TEST_F(ColdKeys, AReadErrorAtAParticipantAbortsTheTransaction) {
  const Operation both = procedure({set_field("a", "1"), set_field("a", "1", kRemote)});
  world_.peer(4).fails_page_reads = true;
  EXPECT_EQ(await(submit(2, both)).code, OutcomeCode::kNoQuorumRead);
  expect_replicas_with(kFields);
  world_.peer(4).fails_page_reads = false;
  EXPECT_EQ(run(2, both).integer, 1);
  expect_replicas_with(kFields + 1);
}

TEST_F(ColdKeys, WaitDoesNotSendTheCollection) {
  world_.observe = [](NodeId, const Message& message) {
    EXPECT_FALSE(std::holds_alternative<Replicate>(message));
  };
  Operation wait = get();
  wait.kind = OpKind::kWaitForReplicas;
  wait.replicas_wanted = 2;
  EXPECT_EQ(run(2, wait).integer, 2);
}

TEST_F(ColdKeys, SetAndDeleteReadNoPages) {
  stall_all();
  run(2, set("text"));
  EXPECT_EQ(run(2, modify(Modification::kDelete, {}, kRemote)).integer, 1);
  expect_replicas_with(1);
}

TEST_F(ColdKeys, AVersionedDeleteOfEverythingReadsNoPages) {
  Operation removal = get();
  removal.kind = OpKind::kRemove;
  removal.context = context_of_read(stored(1));
  stall_all();
  run(2, removal);
  expect_replicas_with(0);
}

TEST_F(ColdKeys, AnEffectAboveTheWorkLimitIsAppliedInTheBackground) {
  core::ShardConfig config;
  config.loop_work_max = 100;
  configure(config);
  EXPECT_EQ(run(2, put_fields(kFields - 100, 500)).integer, 400);
  expect_replicas_with(kFields + 400);
  run(2, modify(Modification::kDelete));
  EXPECT_EQ(run(2, put_fields(0, 500)).integer, 500);
  expect_replicas_with(500);
}

TEST_F(ColdKeys, WritesContinuePastTheLimitOnUnsavedPages) {
  const std::string value(100'000, 'v');
  world_.peer(1).are_pages_cold = false;
  std::vector<ClientToken> writes;
  for (int number = 0; number < 40; ++number) {
    writes.push_back(submit(1, set_field("new" + std::to_string(number), value)));
  }
  for (const ClientToken write : writes) {
    EXPECT_EQ(await(write).integer, 1);
  }
  expect_replicas_with(kFields + 40);
}

TEST_F(ColdKeys, LeaderlessWritesReachTheOtherReplicasAsDeltas) {
  core::ShardConfig config;
  config.hinted_changes_min = 100;
  config.quorum.sloppy = SloppyQuorum::kYes;
  configure(config);
  take_down(2);
  take_down(3);
  size_t largest = 0;
  world_.observe = [&](NodeId, const Message& message) {
    if (const auto* write = std::get_if<Replicate>(&message)) {
      largest = std::max(largest, write->record.size());
    }
  };
  const ClientToken writes[] = {submit(1, set_field("7", "new")), submit(1, set_field("a", "1")),
                                submit(1, set_field("a", "2"))};
  for (const ClientToken write : writes) {
    EXPECT_EQ(await(write).code, OutcomeCode::kOk);
    EXPECT_EQ(await(write).integer, write == writes[1] ? 1 : 0);
  }
  EXPECT_LT(largest, 200U);
  heal();
  pass_ms(3000);
  take_down(1);
  EXPECT_TRUE(shows(run(2, find_field("7")), "new"));
  EXPECT_TRUE(shows(run(2, find_field("a")), "2"));
}

TEST_F(ColdKeys, ASlowEntryDelaysNeitherLaterEntriesNorReadsOfTheirKeys) {
  const ClientToken slow = submit(1, put_fields(0, kFields));
  while (!is_answered(slow) && hop()) {
    world_.peer(2).stalls_page_work = world_.peer(3).stalls_page_work = true;
  }
  // The followers cannot apply that entry. They hold more entries than a backlog may have.
  for (int number = 1; number <= 600; ++number) {
    const uint64_t began_us = world_.now.mono_us;
    ASSERT_EQ(run(2, increment(kOther)).integer, number);
    ASSERT_EQ(read(3, kOther), std::to_string(number));
    ASSERT_EQ(world_.now.mono_us, began_us);
  }
  world_.peer(2).resume_page_work();
  world_.peer(3).resume_page_work();
  expect_replicas_with(kFields);
}

class LargeWrites : public LeaderCluster {
 protected:
  LargeWrites() {
    core::ShardConfig config;
    config.fragment_bytes = 100;
    configure(config);
  }

  /// Submits APPEND, which must not be applied twice.
  ClientToken append(NodeId node) { return submit(node, modify(StringCall::kAppend, value_)); }

  const std::string value_ = std::string(500, 'a') + std::string(500, 'b');
};

TEST_F(LargeWrites, DelayOnlyTheirOwnKey) {
  const ClientToken large = append(2);
  hop();
  const ClientToken same_key = submit(3, modify(StringCall::kAppend, "c"));
  EXPECT_EQ(run(3, increment(kOther)).integer, 1);
  EXPECT_FALSE(is_answered(large));
  EXPECT_EQ(read(3), "nil");
  EXPECT_EQ(await(same_key).integer, 1001);
  pass_ms(1000);
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_EQ(shown(stored(node)), value_ + "c");
  }
}

TEST_F(LargeWrites, AreAtomicWithTheRestOfTheirTransaction) {
  const ClientToken both = submit(2, procedure({set(value_), increment(kOther)}));
  while (!is_answered(both)) {
    const bool is_counted = read(3, kOther) == "1";
    EXPECT_TRUE(!is_counted || read(3) == value_);
  }
  EXPECT_EQ(read(2) + read(2, kOther), value_ + "1");
}

TEST_F(LargeWrites, AreAppliedOnceIfTheirLeaderFailsAtAnyPoint) {
  for (int hops = 1; hops <= 30; ++hops) {
    run(2, modify(Modification::kDelete));
    const ClientToken large = append(2);
    for (int count = 0; count < hops; ++count) {
      hop();
    }
    take_down(1);
    EXPECT_EQ(await(large).integer, 1000) << hops;
    heal();
    pass_ms(5000);
    EXPECT_EQ(shown(stored(1)), value_) << hops;
  }
}

TEST_F(LargeWrites, SurviveARestartOfAllReplicasAtAnyPoint) {
  bool was_answered = false;
  for (int hops = 1; !was_answered; ++hops) {
    ASSERT_LT(hops, 100);
    run(4, modify(Modification::kDelete));
    const ClientToken large = append(4);
    for (int count = 0; count < hops; ++count) {
      hop();
    }
    was_answered = is_answered(large);
    for (NodeId node = 1; node <= 3; ++node) {
      world_.restart(node);
    }
    core::ShardConfig config;
    config.fragment_bytes = 100;
    configure(config);
    const bool is_acknowledged = await(large).code == OutcomeCode::kOk;
    const std::string found = read(4);
    EXPECT_TRUE(found == value_ || (found == "nil" && !is_acknowledged)) << hops;
    pass_ms(5000);
  }
}

}  // namespace
}  // namespace kindred::leader_test

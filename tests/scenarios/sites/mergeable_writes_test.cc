// Tests the mergeable writes of keys with local quorums (docs/design/requests.md).

#include <random>

#include "replication/types/collections/elements.h"
#include "replication/types/hll/hyperloglog.h"
#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

class MergeableWrites : public SiteCluster {
 protected:
  using What = calls::What;
  using Fields = std::map<std::string, std::string>;

  Operation elements(What what, std::vector<std::string_view> arguments,
                     uint8_t type = kTypeHash) const {
    return typed({.what = what, .type = type, .arguments = std::move(arguments)});
  }
  Operation remove_field(std::string_view name) const { return elements(What::kRemove, {name}); }
  Operation del() const { return modify(Modification::kDelete); }
  Operation expire_in(uint64_t ms) const {
    Operation operation = modify(StringCall::kExpire);
    operation.expire_at_ms = world_.now.cluster_ms + ms;
    return operation;
  }
  Operation transaction(std::vector<Operation> operations) {
    Operation operation = procedure(std::move(operations));
    operation.flags = op_flag::kMergeable;
    return operation;
  }

  /// Gives every replica the fields "0", "1" and so on.
  void fill(size_t count) {
    std::vector<std::string> words;
    for (size_t i = 0; i < count; ++i) {
      words.insert(words.end(), {std::to_string(i), "old"});
    }
    run(1, elements(What::kPut, {words.begin(), words.end()}));
    pass_ms(200);
  }
  Fields fields(NodeId node) {
    const State state = stored(node);
    Fields found;
    for (const auto& field : types::newest_elements(state, kTypeHash, world_.now.cluster_ms)) {
      found.emplace(field.name, field.value);
    }
    return found;
  }
  void converge() {
    heal();
    for (int cycles = 0; cycles < 10 && !replicas_agree(); ++cycles) {
      start_anti_entropy();
      pass_ms(2000);
    }
    ASSERT_TRUE(replicas_agree());
  }
  void drop_writes_to(NodeId node) {
    drops_ = [node](NodeId, NodeId to, const Message& message) {
      return to == node && std::holds_alternative<Replicate>(message);
    };
  }
};

TEST_F(MergeableWrites, AWriteOverASloppyReadIsReportedAsSloppy) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start({.replicas = {2, 2}});
  fill(2);
  EXPECT_TRUE(run(1, remove_field("0")).strict);
  // The delete first reads the key. Node 2 is down then, so a fallback node answers in its place.
  // Node 2 is up again when the delete is written.
  shard(1).set_alive(2, false, world_.now);
  const ClientToken token = submit(1, remove_field("1"));
  world_.end_turns();
  shard(1).set_alive(2, true, world_.now);
  const Outcome outcome = await(token);
  EXPECT_EQ(outcome.code, OutcomeCode::kOk);
  EXPECT_FALSE(outcome.strict);
  EXPECT_TRUE(fields(2).empty());
}

/// The parameter is the number of fields, which makes the hash packed or paged.
class MergeableHashes : public MergeableWrites, public testing::WithParamInterface<size_t> {
 protected:
  void start_filled(const Shape& shape = {}) {
    start(shape);
    fill(GetParam());
  }
};
INSTANTIATE_TEST_SUITE_P(Sizes, MergeableHashes, testing::Values(30, 600));

TEST_F(MergeableWrites, RepliesAreExactWithinASite) {
  start();
  black_hole();
  for (const Operation& operation : {set_field("f", "v"), del()}) {
    std::vector<ClientToken> tokens;
    for (NodeId i = 0; i < 30; ++i) {
      tokens.push_back(submit(4 + i % 3, operation));
    }
    int64_t changes = 0;
    for (const ClientToken token : tokens) {
      EXPECT_EQ(await(token).code, OutcomeCode::kOk);
      changes += await(token).integer;
    }
    EXPECT_EQ(changes, 1);
  }
}

TEST_F(MergeableWrites, ForwardedPipelineIsBatchedInOrder) {
  start();
  const uint64_t began_ms = now_ms();
  ClientToken last = 0;
  for (int i = 0; i <= 200; ++i) {
    last = submit(2, set_field("f", std::to_string(i)), /*connection=*/7);
  }
  await(last);
  EXPECT_LT(now_ms() - began_ms, 5U);
  EXPECT_EQ(fields(1), (Fields{{"f", "200"}}));
}

TEST_F(MergeableWrites, FieldTtlDoesNotArriveWithoutItsField) {
  start({.nodes = {1, 1, 1}});
  for (const size_t size : {30, 600}) {
    fill(size);
    drop_writes_to(3);
    run(1, set_field("token", "value"));
    pass_ms(200);
    drops_ = [](NodeId from, NodeId to, const Message& message) {
      return to == 3 && from == 1 && std::holds_alternative<Replicate>(message);
    };
    const auto at_ms = static_cast<int64_t>(world_.now.cluster_ms + 600'000);
    const Operation expire =
        typed({.what = What::kExpireFields, .integer = at_ms, .arguments = {"token"}});
    const Dot ttl = run(2, expire).dot;
    ASSERT_TRUE(run_until([&] { return stored(3).context.covers(ttl); }));
    run(3, remove_field("token"));
    converge();
    EXPECT_FALSE(fields(1).contains("token")) << size;
  }
}

TEST_F(MergeableWrites, RemovalWaitsForTheOverwriteThatAReplicaMissed) {
  start({.nodes = {3, 1}});
  fill(30);
  drop_writes_to(3);
  run(1, set_field("0", "new"));
  drop_writes_to(2);
  run(1, remove_field("0"));
  EXPECT_FALSE(fields(3).contains("0"));
}

TEST_F(MergeableWrites, SuspendedTransactionDoesNotHideAWriteOfItsNode) {
  start();
  procedure_ending_ = Procedure::Status::kSuspended;
  const ClientToken token = submit(1, transaction({set_field("f", "v")}));
  pass_ms(20);
  run(1, set("string"));
  procedure_ending_ = Procedure::Status::kCommit;
  EXPECT_EQ(await(token).code, OutcomeCode::kWrongType);
  EXPECT_EQ(read(2), "string");
}

TEST_F(MergeableWrites, SuspendedTransactionDoesNotHoldUpTheWritesBeforeIt) {
  start();
  procedure_ending_ = Procedure::Status::kSuspended;
  submit(1, set_field("a", "v"));
  const ClientToken before = submit(1, set_field("b", "v"));
  submit(1, transaction({set_field("c", "v")}));
  const ClientToken after = submit(1, set_field("d", "v"));
  EXPECT_EQ(await(before).code, OutcomeCode::kOk);
  procedure_ending_ = Procedure::Status::kCommit;
  EXPECT_EQ(await(after).code, OutcomeCode::kOk);
  EXPECT_EQ(fields(2).size(), 4U);
}

TEST_F(MergeableWrites, AdditionDoesNotRestoreADeletedHyperLogLog) {
  start();
  const auto add = [&](int from, int to) {
    for (int i = from; i < to; ++i) {
      run(1, elements(What::kAddHashed, {std::to_string(i)}, kTypeHyperLogLog));
    }
  };
  add(0, 5);
  pass_ms(200);
  cut_off();
  EXPECT_EQ(run(4, del()).integer, 1);
  add(100, 130);
  EXPECT_LT(stored(1).siblings.size(), 10U);
  converge();
  EXPECT_EQ(types::count_of_hyperloglog(
                types::merged_hyperloglog(stored(4), world_.now.cluster_ms).bytes()),
            30);
}

TEST_F(MergeableWrites, DeletingAnExpiredStringBeatsAnUnseenRenewal) {
  start();
  run(1, set("v"));
  run(1, expire_in(1000));
  pass_ms(200);
  cut_off();
  run(1, expire_in(100'000));
  pass_ms(1000);
  EXPECT_EQ(run(4, del()).integer, 0);
  converge();
  EXPECT_EQ(read(1), "nil");
}

TEST_P(MergeableHashes, OnlyTheChangeIsSent) {
  start_filled({.nodes = {1, 1}});
  size_t bytes = 0;
  drops_ = [&](NodeId, NodeId, const Message& message) {
    const auto* write = std::get_if<Replicate>(&message);
    bytes += write != nullptr ? write->record.size() : 0;
    return false;
  };
  run(1, set_field("0", "new"));
  run(2, remove_field("1"));
  pass_ms(100);
  EXPECT_TRUE(replicas_agree());
  EXPECT_LT(bytes, 200U);
  EXPECT_EQ(total(&core::ShardMetrics::catch_ups), 0U);
}

TEST_P(MergeableHashes, OneFetchClosesAGapUnderContinuousWrites) {
  start_filled({.nodes = {1, 1}});
  drop_writes_to(2);
  run(1, set_field("missed", "v"));
  drops_ = nullptr;
  for (int i = 0; i < 60; ++i) {
    run(1, set_field("f", std::to_string(i)));
    pass_ms(10);
    EXPECT_TRUE(stored(2).context.dots().empty());
  }
  pass_ms(50);
  EXPECT_TRUE(replicas_agree());
  EXPECT_EQ(total(&core::ShardMetrics::catch_ups), 1U);
}

TEST_P(MergeableHashes, SitesConvergeAfterRandomLoss) {
  start_filled();
  std::minstd_rand random(1);
  drops_ = [&](NodeId from, NodeId to, const Message&) {
    return site_of(from) != site_of(to) && random() % 10 == 0;
  };
  Fields expected = fields(1);
  for (int i = 0; i < 200; ++i) {
    const NodeId node = 1 + random() % 6;
    const std::string name = std::to_string(random() % 8 * 2 + site_of(node));
    const bool removes = random() % 3 == 0;
    EXPECT_LT(elapsed_ms(node, removes ? remove_field(name) : set_field(name, std::to_string(i))),
              15U);
    expected[name] = std::to_string(i);
    if (removes) {
      expected.erase(name);
    }
    pass_ms(random() % 4);
  }
  converge();
  EXPECT_EQ(fields(5), expected);
  EXPECT_TRUE(stored(5).context.dots().empty());
}

TEST_P(MergeableHashes, TransactionMergesWithWritesThatArriveWhileItRuns) {
  start_filled();
  procedure_ending_ = Procedure::Status::kSuspended;
  const ClientToken token = submit(1, transaction({del(), set_field("east", "v")}));
  run(4, set_field("west", "v"));
  pass_ms(100);
  procedure_ending_ = Procedure::Status::kCommit;
  EXPECT_EQ(await(token).code, OutcomeCode::kOk);
  pass_ms(100);
  EXPECT_TRUE(replicas_agree());
  EXPECT_EQ(fields(4), (Fields{{"east", "v"}, {"west", "v"}}));
}

TEST_P(MergeableHashes, DeletionRemovesExactlyWhatItSaw) {
  start_filled();
  cut_off();
  run(4, set_field("unseen", "v"));
  pass_ms(10);
  EXPECT_EQ(run(1, del()).integer, 1);
  converge();
  EXPECT_EQ(fields(1), (Fields{{"unseen", "v"}}));
}

TEST_P(MergeableHashes, NewKeyDoesNotInheritTheTtlOfADeletedOne) {
  start_filled();
  run(1, del());
  run(4, expire_in(1000));
  pass_ms(100);
  run(1, set_field("f", "v"));
  pass_ms(1000);
  EXPECT_EQ(fields(4), (Fields{{"f", "v"}}));
}

TEST_P(MergeableHashes, SlidingTtlOutlivesTheOtherSitesExpiry) {
  start_filled();
  cut_off();
  run(4, expire_in(1000));
  for (int i = 0; i < 6; ++i) {
    run(1, expire_in(1000));
    pass_ms(500);
  }
  run(1, expire_in(100'000));
  EXPECT_EQ(run(4, set_field("west", "v")).integer, 1);
  EXPECT_EQ(run(4, remove_field("0")).integer, 0);
  EXPECT_EQ(fields(4).size(), 1U);
  converge();
  run(4, expire_in(100'000));
  EXPECT_EQ(fields(4).size(), GetParam());
  EXPECT_FALSE(fields(4).contains("0"));
}

TEST_P(MergeableHashes, LaterPersistBeatsAConcurrentExpire) {
  start_filled();
  run(1, expire_in(1000));
  pass_ms(100);
  run(4, expire_in(1000));
  pass_ms(10);
  EXPECT_EQ(run(1, modify(StringCall::kPersist)).integer, 1);
  pass_ms(2000);
  EXPECT_TRUE(replicas_agree());
  EXPECT_EQ(fields(4).size(), GetParam());
}

TEST_P(MergeableHashes, DeletingAnExpiredKeyBeatsAnUnseenRenewal) {
  start_filled();
  run(1, expire_in(1000));
  pass_ms(100);
  cut_off();
  run(1, expire_in(100'000));
  pass_ms(1000);
  EXPECT_EQ(run(4, del()).integer, 0);
  converge();
  EXPECT_EQ(fields(1), Fields());
}

TEST_P(MergeableHashes, ExpiredElementsArePurged) {
  start_filled();
  run(1, expire_in(100));
  pass_ms(3000);
  for (const char* name : {"a", "b"}) {
    run(1, set_field(name, "v"));
    pass_ms(1000);
  }
  EXPECT_TRUE(replicas_agree());
  EXPECT_EQ(stored(4).siblings.size(), 2U);
}

TEST_P(MergeableHashes, PurgeWaitsForEverySite) {
  start_filled();
  run(1, expire_in(1000));
  pass_ms(100);
  black_hole();
  run(4, modify(StringCall::kPersist));
  pass_ms(4000);
  run(1, set_field("new", "v"));
  pass_ms(8000);
  converge();
  EXPECT_EQ(fields(1).size(), GetParam() + 1);
}

}  // namespace
}  // namespace kindred::site_test

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/node/node.h"

// Atomic commands on one node. tests/scenarios/leader_scenarios_test.cc covers several replicas.

namespace kindred {
namespace {

using namespace node_test;

Operation increment(int64_t by = 1) {
  return Node::modify(StringCall::kIncrement, by);
}

Operation set_if_absent(std::string_view value) {
  Operation operation = Node::modify(Modification::kSet, 0, value);
  operation.flags = op_flag::kIfAbsent;
  return operation;
}

State number(const Node& node, std::string_view value) {
  return register_state({stamp_ms_from(node.now, -5), 9}, value);
}

TEST(ReadModifyWrite, SingleNodeRepliesInTheSameIteration) {
  Node node({1});
  EXPECT_EQ(node.outcome(node.submit(increment(5))).integer, 5);
  EXPECT_EQ(node.outcome(node.submit(increment(-2))).integer, 3);
  EXPECT_EQ(text(node.ports.held("k").siblings[0].value), "3");
}

TEST(ReadModifyWrite, AQueueThatFailsAtOnceNeedsNoDeepStack) {
  Node node;
  constexpr int kQueued = 10'000;
  std::vector<ClientToken> tokens;
  for (int i = 0; i < kQueued; ++i) {
    tokens.push_back(node.submit(increment()));
  }
  EXPECT_EQ(node.shard().operations_in_flight(), static_cast<size_t>(kQueued));
  node.shard().set_alive(2, false, node.now);
  node.shard().set_alive(3, false, node.now);
  node.pass_ms(shard::Shard::kTickMs);
  for (ClientToken token : tokens) {
    ASSERT_TRUE(node.replied(token));
    ASSERT_NE(node.outcome(token).code, OutcomeCode::kOk);
  }
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(ReadModifyWrite, AQueueThatSucceedsAtOnceNeedsNoDeepStack) {
  Node node({1});
  node.ports.load_status = LoadStatus::kPending;
  constexpr int kQueued = 10'000;
  ClientToken last = 0;
  for (int i = 0; i < kQueued; ++i) {
    last = node.submit(Node::modify(Modification::kDelete));  // of a missing key
  }
  ASSERT_EQ(node.ports.loads.size(), 1U);
  node.ports.load_status = LoadStatus::kLoaded;
  node.shard().loaded(node.ports.loads[0].token, LoadStatus::kLoaded, State{}, node.now);
  node.run_leaders();
  EXPECT_TRUE(node.replied(last));
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(ReadModifyWrite, ExpiryKeepsEverySibling) {
  Node node({1});
  State both = put_state({stamp_ms_from(node.now, -9), 8}, "a");
  both = merge(both, register_state({stamp_ms_from(node.now, -5), 9}, "b"));
  node.ports.hold("k", both);
  Operation expire = Node::modify(StringCall::kExpire);
  expire.expire_at_ms = node.now.cluster_ms + 60'000;
  EXPECT_EQ(node.outcome(node.submit(expire)).integer, 1);
  const State state = node.ports.held("k");
  ASSERT_EQ(state.siblings.size(), 2U);
  for (const Sibling& sibling : state.siblings) {
    EXPECT_GT(sibling.dot, both.highest_dot());
    EXPECT_EQ(sibling.expire_at_ms, expire.expire_at_ms);
  }
}

TEST(ReadModifyWrite, ExpiryStopsWhenNoTimestampsAreLeft) {
  Node node({1});
  constexpr Stamp kLast = UINT64_MAX;
  node.ports.hold("k", merge(put_state({kLast - 3, 8}, "a"), put_state({kLast - 2, 9}, "b")));
  Operation expire = Node::modify(StringCall::kExpire);
  expire.expire_at_ms = node.now.cluster_ms + 60'000;
  EXPECT_EQ(node.outcome(node.submit(expire)).code, OutcomeCode::kStorageFailed);
  EXPECT_EQ(node.ports.held("k").highest_stamp(), kLast - 2);
}

TEST(ReadModifyWrite, RefusalsChangeNothing) {
  Node node({1});
  node.ports.hold("k", number(node, "no number"));
  EXPECT_EQ(node.outcome(node.submit(increment())).code, OutcomeCode::kNotAnInteger);
  EXPECT_EQ(node.ports.held("k"), number(node, "no number"));
}

TEST(ReadModifyWrite, LockIsFreeOnceExpired) {
  Node node({1});
  Operation take = set_if_absent("mine");
  take.expire_at_ms = node.now.cluster_ms + 100;
  EXPECT_TRUE(node.outcome(node.submit(take)).applied);
  const Operation other = set_if_absent("other");
  node.now.cluster_ms += 99;
  EXPECT_FALSE(node.outcome(node.submit(other)).applied);
  node.now.cluster_ms += 1;
  EXPECT_TRUE(node.outcome(node.submit(other)).applied);
}

TEST(ReadModifyWrite, AKeyThatAReadSawExpiredStaysExpiredWhenTheClockGoesBack) {
  Node node({1});
  Operation take = set_if_absent("mine");
  take.expire_at_ms = node.now.cluster_ms + 100;
  EXPECT_TRUE(node.outcome(node.submit(take)).applied);
  Operation read;
  read.key = take.key;
  const auto is_found = [&] {
    const Outcome outcome = node.outcome(node.submit(read));
    return outcome.state.has_live_sibling(outcome.read_ms);
  };
  EXPECT_TRUE(is_found());
  node.now.cluster_ms += 100;
  EXPECT_FALSE(is_found());
  node.now.cluster_ms -= 90;
  EXPECT_FALSE(is_found());
  EXPECT_TRUE(node.outcome(node.submit(set_if_absent("other"))).applied);
}

// A version of the expired counter on a replica that was not read must not reappear.
TEST(ReadModifyWrite, RecreatedCounterSupersedesAnUnacknowledgedPersist) {
  Node node({1});
  State held = number(node, "41");
  held.siblings[0].expire_at_ms = node.now.cluster_ms + 10;
  node.ports.hold("k", held);
  const State persisted = register_state({stamp_ms_from(node.now, 9), 8}, "41");
  node.pass_ms(10);
  EXPECT_EQ(node.outcome(node.submit(increment())).integer, 1);
  const State merged = merge(node.ports.held("k"), persisted);
  ASSERT_EQ(merged.siblings.size(), 1U);
  EXPECT_EQ(text(merged.siblings[0].value), "1");
}

}  // namespace
}  // namespace kindred

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/node/node.h"

// Read-modify-writes at their coordinator; look_test.cc has what copies do.

namespace kindred {
namespace {

using namespace node_test;

Operation increment(int64_t by = 1) {
  return Node::modify(Modification::kIncrement, by);
}

Operation set_if_absent(std::string_view value) {
  Operation operation = Node::modify(Modification::kSet, 0, value);
  operation.flags = op_flag::kIfAbsent;
  return operation;
}

State number(const Node& node, std::string_view value) {
  return register_state({stamp_ms_from(node.now, -5), 9}, value);
}

TEST(Modify, ASingleNodeComputesWithinTheStep) {
  Node node({1});
  EXPECT_EQ(node.outcome(node.submit(increment(5))).integer, 5);
  EXPECT_EQ(node.outcome(node.submit(increment(-2))).integer, 3);
  EXPECT_EQ(text(node.ports.held("k").siblings[0].value), "3");
}

TEST(Modify, LooksAtAQuorumAndWritesWithTheDotThatItTold) {
  Node node;
  const ClientToken token = node.submit(increment());
  EXPECT_TRUE(node.ports.stores.empty());
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  node.answer_look(looks[0], {number(node, "41")});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(text(node.state_in(writes[0]).siblings[0].value), "42");
  EXPECT_EQ(node.state_in(writes[0]).siblings[0].dot, looks[0].as<Look>()->dot);
  EXPECT_EQ(writes[0].as<LookedWrite>()->dot, looks[0].as<Look>()->dot);
  node.ack_looked(writes[1]);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).integer, 42);
}

// Node 1 was cut off while W=2 of the others acknowledged: all three have to store the sum, but
// that does not make what they hold known here.
TEST(Modify, ALargerWriteQuorumOfItsOwnReadsNoFewerCopies) {
  ShardConfig config = Node::default_config();
  config.quorum = {1, 2, 0};
  Node node({1, 2, 3}, config);
  Operation operation = increment();
  operation.quorum.w = 3;
  node.submit(operation);
  EXPECT_TRUE(node.ports.stores.empty());
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  node.answer_look(looks[0], {number(node, "41")});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(text(node.state_in(writes[0]).siblings[0].value), "42");
}

TEST(Modify, ThoseThatWaitForTheKeyLeaveAsOneWrite) {
  Node node;
  const ClientToken first = node.submit(increment());
  std::vector<ClientToken> others;
  for (int i = 0; i < 3; ++i) {
    others.push_back(node.submit(increment(10)));
  }
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  ASSERT_TRUE(node.replied(first));
  EXPECT_EQ(node.outcome(first).integer, 1);
  EXPECT_FALSE(node.replied(others[0])) << "it came after the first look";
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  node.answer_look(looks[0], {node.ports.held("k")});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U);
  EXPECT_EQ(text(node.state_in(writes[0]).siblings[0].value), "31");
  node.ack_looked(writes[0]);
  for (size_t i = 0; i < others.size(); ++i) {
    ASSERT_TRUE(node.replied(others[i]));
    EXPECT_EQ(node.outcome(others[i]).integer, 11 + 10 * static_cast<int64_t>(i));
  }
}

TEST(Modify, ThoseThatShareAWriteShareItsFate) {
  Node node;
  node.submit(increment());
  const std::vector<ClientToken> sharers = {node.submit(increment()), node.submit(increment())};
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  node.answer_look(node.ports.take<Look>().at(0), {node.ports.held("k")});
  node.pass_ms(1100);
  EXPECT_EQ(text(node.ports.held("k").siblings.at(0).value), "3");
  for (const ClientToken token : sharers) {
    ASSERT_TRUE(node.replied(token));
    EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
  }
}

// Its look could pass the write on the way to a copy, which would then refuse that.
TEST(Modify, TheNextBatchWaitsUntilTheWriteIsAcknowledged) {
  Node node;
  node.submit(increment());
  node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  EXPECT_TRUE(node.ports.take<Look>().empty());
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  EXPECT_EQ(node.ports.take<Look>().size(), 1U);
}

// W=2 of three were the member that is gone and node 2.
TEST(Modify, AListThatLostAMemberIsLookedAtAsItWas) {
  ShardConfig config = Node::default_config();
  config.quorum = {1, 2, 0};
  Node node({1, 2}, config);
  const ClientToken token = node.submit(increment());
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  node.answer_look(looks[0], {number(node, "41")});
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).integer, 42);
}

// Its own copy has been counted for W, and may not hold the write any more.
TEST(Modify, AWriteIsUnknownOnceItsActorHasEnded) {
  Node node;
  const ClientToken token = node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  node.shard().found_corrupt(Node::key("k"));
  node.ack_looked(writes.at(0));
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
}

TEST(Modify, AQueueThatFailsAtOnceNeedsNoDeepStack) {
  Node node;
  constexpr int kQueued = 10'000;
  std::vector<ClientToken> tokens;
  for (int i = 0; i < kQueued; ++i) {
    tokens.push_back(node.submit(increment()));
  }
  EXPECT_EQ(node.shard().operations_in_flight(), static_cast<size_t>(kQueued));
  node.shard().set_alive(2, false, node.now);
  node.shard().set_alive(3, false, node.now);
  for (ClientToken token : tokens) {
    ASSERT_TRUE(node.replied(token));
    ASSERT_NE(node.outcome(token).code, OutcomeCode::kOk);
  }
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(Modify, AQueueThatSucceedsAtOnceNeedsNoDeepStack) {
  Node node({1});
  node.ports.load_status = LoadStatus::kPending;
  constexpr int kQueued = 10'000;
  ClientToken last = 0;
  for (int i = 0; i < kQueued; ++i) {
    Operation removal = Node::modify(Modification::kDelete);  // of a missing key
    removal.quorum.w = 1;                                     // a number of its own: it goes alone
    last = node.submit(removal);
  }
  ASSERT_EQ(node.ports.loads.size(), 1U);
  node.ports.load_status = LoadStatus::kLoaded;
  node.shard().loaded(node.ports.loads[0].token, LoadStatus::kLoaded, State{}, node.now);
  EXPECT_TRUE(node.replied(last));
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(Modify, ATimedOutOneLetsTheNextRun) {
  Node node;
  Operation impatient = increment();
  impatient.quorum.timeout_ms = 50;
  const ClientToken first = node.submit(impatient);
  const ClientToken second = node.submit(increment());
  node.ports.take<Look>();
  node.pass_ms(60);
  ASSERT_TRUE(node.replied(first));
  EXPECT_EQ(node.outcome(first).code, OutcomeCode::kNoQuorumRead);
  EXPECT_FALSE(node.replied(second));
  EXPECT_FALSE(node.ports.take<Look>().empty());
}

TEST(Modify, LooksAgainAboveAHigherDot) {
  Node node;
  const ClientToken token = node.submit(increment());
  const Dot higher{stamp_ms_from(node.now, 400), 77};
  node.refuse_look(node.ports.take<Look>().at(0), higher);
  EXPECT_TRUE(node.ports.stores.empty());
  const std::vector<Sent> again = node.ports.take<Look>();
  ASSERT_EQ(again.size(), 1U);
  EXPECT_GT(again[0].as<Look>()->dot, higher);
  node.answer_look(again[0], {number(node, "1")});
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).integer, 2);
}

// Another look is above this one's at both: what it computed may be built on, or written over.
TEST(Modify, WhatMostRefuseIsUnknownAndNotComputedAgain) {
  Node node;
  const ClientToken token = node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U);
  const Dot higher{stamp_ms_from(node.now, 400), 77};
  node.ack_looked(writes[0], AckStatus::kOutrun, higher);
  EXPECT_FALSE(node.replied(token));
  node.ack_looked(writes[1], AckStatus::kOutrun, higher);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_TRUE(node.ports.take<Look>().empty());
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(Modify, AnOwnerThatIsDownGetsAHint) {
  Node node;
  node.shard().set_alive(3, false, node.now);
  const ClientToken token = node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 1U);
  EXPECT_EQ(text(node.ports.held("3<k").siblings.at(0).value), "1");
  EXPECT_FALSE(node.replied(token)) << "a hint does not count";
  node.ack_looked(writes[0]);
  EXPECT_TRUE(node.replied(token));
}

TEST(Modify, AnOwnerThatStaysSilentGetsAHintAfterTheAnswer) {
  Node node;
  const ClientToken token = node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {State{}});
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  EXPECT_TRUE(node.replied(token));
  EXPECT_TRUE(node.ports.held("3<k").never_written());
  node.pass_ms(1100);
  EXPECT_EQ(text(node.ports.held("3<k").siblings.at(0).value), "1");
}

TEST(Modify, ExpiryKeepsEverySibling) {
  Node node({1});
  State both = put_state({stamp_ms_from(node.now, -9), 8}, "a");
  both = merge(both, register_state({stamp_ms_from(node.now, -5), 9}, "b"));
  node.ports.hold("k", both);
  Operation expire = Node::modify(Modification::kExpire);
  expire.expire_at_ms = node.now.cluster_ms + 60'000;
  EXPECT_EQ(node.outcome(node.submit(expire)).integer, 1);
  const State state = node.ports.held("k");
  ASSERT_EQ(state.siblings.size(), 2U);
  for (const Sibling& sibling : state.siblings) {
    EXPECT_EQ(sibling.dot.actor, node.actor());
    EXPECT_EQ(sibling.expire_at_ms, expire.expire_at_ms);
  }
}

TEST(Modify, ExpiryStopsWhereNoStampsAreLeft) {
  Node node({1});
  constexpr Stamp kLast = UINT64_MAX;
  node.ports.hold("k", merge(put_state({kLast - 3, 8}, "a"), put_state({kLast - 2, 9}, "b")));
  Operation expire = Node::modify(Modification::kExpire);
  expire.expire_at_ms = node.now.cluster_ms + 60'000;
  EXPECT_EQ(node.outcome(node.submit(expire)).code, OutcomeCode::kStorageFailed);
  EXPECT_TRUE(node.ports.stores.empty());
}

TEST(Modify, OneThatWritesNothingRepairsWhatItReadAfterItsAnswer) {
  Node node;
  const State elsewhere = number(node, "text");
  const ClientToken token = node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {elsewhere});
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.ports.held("k"), elsewhere);
  EXPECT_EQ(node.shard().metrics().read_repairs, 1U);
  const State newer = register_state({stamp_ms_from(node.now, -4), 9}, "newer");
  node.ports.hold("k", newer);
  node.submit(increment());
  node.answer_look(node.ports.take<Look>().at(0), {elsewhere});
  const std::vector<Sent> repairs = node.ports.take<Replicate>();
  ASSERT_EQ(repairs.size(), 1U);
  EXPECT_EQ(repairs[0].replies_before, 2U);
  EXPECT_EQ(node.state_in(repairs[0]), newer);
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(Modify, RefusalsWriteNothing) {
  Node node({1});
  node.ports.hold("k", number(node, "no number"));
  EXPECT_EQ(node.outcome(node.submit(increment())).code, OutcomeCode::kNotAnInteger);
  EXPECT_TRUE(node.ports.stores.empty());
}

// Clocks are off by 10 ms at most, so two differ by 20: until then somebody may hold the lock.
TEST(Modify, ALockIsFreeOnceItIsSoByEveryClock) {
  Node node({1});
  Operation take = set_if_absent("mine");
  take.expire_at_ms = node.now.cluster_ms + 100;
  EXPECT_TRUE(node.outcome(node.submit(take)).applied);
  const Operation other = set_if_absent("other");
  node.now.cluster_ms += 115;
  EXPECT_FALSE(node.outcome(node.submit(other)).applied);
  node.now.cluster_ms += 10;
  EXPECT_TRUE(node.outcome(node.submit(other)).applied);
}

TEST(Modify, ALockWaitsForClocksThatWereFoundToBeOff) {
  Node node({1});
  node.shard().set_measured_clock_error(400);
  Operation take = set_if_absent("mine");
  take.expire_at_ms = node.now.cluster_ms + 100;
  EXPECT_TRUE(node.outcome(node.submit(take)).applied);
  const Operation other = set_if_absent("other");
  node.now.cluster_ms += 895;
  EXPECT_FALSE(node.outcome(node.submit(other)).applied);
  node.now.cluster_ms += 10;
  EXPECT_TRUE(node.outcome(node.submit(other)).applied);
}

// By this node's clock the key lives in both cases. A dot past its end says that somebody with a
// faster clock may have been told that it is gone.
TEST(Modify, ACounterGoesOnUpToItsEndByTheDot) {
  for (const int64_t told_ms : {5, 15}) {
    Node node;
    State held = number(node, "41");
    held.siblings[0].expire_at_ms = node.now.cluster_ms + 10;
    node.ports.hold("k", held);
    const ClientToken token = node.submit(increment());
    node.refuse_look(node.ports.take<Look>().at(0), {stamp_ms_from(node.now, told_ms), 77});
    node.answer_look(node.ports.take<Look>().at(0), {held});
    node.ack_looked(node.ports.take<LookedWrite>().at(0));
    ASSERT_TRUE(node.replied(token));
    EXPECT_EQ(node.outcome(token).integer, told_ms < 10 ? 42 : 1);
  }
}

// What the copies that were not looked at hold of the life that is over must not come back.
TEST(Modify, ACounterThatBeginsAnewHidesAPersistOfUnknownOutcome) {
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

TEST(Modify, AnEndThatIsMovedAfterItHasComeIsUnknown) {
  Node node;
  State held = number(node, "v");
  held.siblings[0].expire_at_ms = node.now.cluster_ms + 50;
  node.ports.hold("k", held);
  Operation expire = Node::modify(Modification::kExpire);
  expire.expire_at_ms = node.now.cluster_ms + 60'000;
  for (const uint64_t late_ms : {0, 100}) {
    const ClientToken token = node.submit(expire);
    node.answer_look(node.ports.take<Look>().at(0), {node.ports.held("k")});
    node.now.cluster_ms += late_ms;
    node.ack_looked(node.ports.take<LookedWrite>().at(0));
    ASSERT_TRUE(node.replied(token));
    EXPECT_EQ(node.outcome(token).code,
              late_ms == 0 ? OutcomeCode::kOk : OutcomeCode::kNoQuorumWrite);
    node.ports.hold("k", held);
  }
}

// The first still waits for a told dot that has been dropped; the second writes within one step.
TEST(Modify, OneThatTimesOutWhileItWaitsForItsTurnEndsOnce) {
  ShardConfig config = Node::default_config();
  config.quorum = {1, 3, 0};
  config.told_keys_max = 8;
  Node node({1, 2, 3}, config);
  const LookedKey key{Node::key("k"), 0};
  node.shard().receive(2, Look{7, kEpoch, {stamp_ms_from(node.now, 0), 77}, {&key, 1}}, node.now);
  Operation impatient = Node::modify(Modification::kIncrement, 1);
  impatient.quorum.timeout_ms = 10;
  node.submit(impatient);
  const ClientToken second = node.submit(Node::modify(Modification::kIncrement, 1));
  for (int i = 0; i < 8; ++i) {
    const std::string name = "other" + std::to_string(i);
    const LookedKey other{Node::key(name), 0};
    node.shard().receive(2, Look{8, kEpoch, {stamp_ms_from(node.now, 1), 77}, {&other, 1}},
                         node.now);
  }
  node.pass_ms(30);
  for (const Sent& write : node.ports.take<LookedWrite>()) {
    node.ack_looked(write);
  }
  ASSERT_TRUE(node.replied(second));
  EXPECT_EQ(node.outcome(second).integer, 1);
  node.shard().set_alive(3, false, node.now);  // walks the table of batches
}

}  // namespace
}  // namespace kindred

#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "tests/unit/node/node.h"

// Strings of many megabytes at their coordinator: changed on another thread, waited for as long as
// they move, refused where they don't fit.

namespace kindred {
namespace {

using namespace node_test;

class LargeString : public ::testing::Test {
 protected:
  static constexpr int64_t kBytes = 5 << 20;

  void hold_large() {
    node_.ports.hold("k",
                     register_state({stamp_ms_from(node_.now, -5), 9}, std::string(kBytes, 'v')));
  }
  ClientToken append() { return node_.submit(Node::modify(Modification::kAppend, 0, "!")); }
  void answer_looks() {
    for (const Sent& look : node_.ports.take<Look>()) {
      node_.answer_look(look, {node_.ports.held("k")});
    }
  }
  /// What the other thread and the driver do.
  void finish_aside() {
    ASSERT_EQ(node_.ports.asides.size(), 1U);
    const LargeRecordPorts::Aside work = std::exchange(node_.ports.asides, {}).front();
    work.compute([this](uint64_t, const State& state) {
      return Value::copied(node_.ports.records.add(state));
    });
    work.then(node_.now);
  }
  void ack_writes() {
    for (const Sent& write : node_.ports.take<LookedWrite>()) {
      node_.ack_looked(write);
    }
  }

  Node node_;
};

TEST_F(LargeString, IsChangedAsideAndWrittenWithTheDotThatWasTold) {
  hold_large();
  const ClientToken token = append();
  const Sent look = node_.ports.take<Look>().at(0);
  node_.answer_look(look, {node_.ports.held("k")});
  EXPECT_TRUE(node_.ports.stores.empty());
  finish_aside();
  ack_writes();
  EXPECT_EQ(node_.outcome(token).integer, kBytes + 1);
  const State held = node_.ports.held("k");
  EXPECT_EQ(held.siblings.at(0).dot, look.as<Look>()->dot);
  EXPECT_TRUE(held.siblings.at(0).value.bytes().ends_with("v!"));
}

TEST_F(LargeString, WhatWasComputedOnAValueThatHasBeenReplacedIsNotWritten) {
  hold_large();
  const ClientToken token = append();
  answer_looks();
  node_.submit(Node::set("small"));
  finish_aside();
  answer_looks();
  ack_writes();
  EXPECT_EQ(node_.outcome(token).integer, 6);
  EXPECT_EQ(text(node_.ports.held("k").siblings.at(0).value), "small!");
}

TEST_F(LargeString, IsComputedAgainWhereAnOlderWriteOfAnotherNodeTurnedUp) {
  hold_large();
  const ClientToken token = append();
  answer_looks();
  node_.ports.hold("k",
                   register_state({stamp_ms_from(node_.now, -3), 8}, std::string(kBytes + 7, 'w')));
  finish_aside();
  EXPECT_TRUE(node_.ports.stores.empty());
  finish_aside();
  ack_writes();
  EXPECT_EQ(node_.outcome(token).integer, kBytes + 8);
}

TEST_F(LargeString, ARequestThatMakesOneWaitsForABatchOfItsOwn) {
  const ClientToken first = append();
  const ClientToken second = append();
  const ClientToken grows = node_.submit(Node::modify(Modification::kSetRange, kBytes, "x"));
  for (const ClientToken token : {first, second}) {
    answer_looks();
    ack_writes();
    EXPECT_TRUE(node_.replied(token));
  }
  EXPECT_FALSE(node_.replied(grows));
  answer_looks();
  finish_aside();
  ack_writes();
  EXPECT_EQ(node_.outcome(grows).integer, kBytes + 1);
}

TEST_F(LargeString, OneThatIsOutrunAgainAndAgainIsRefusedWithNothingApplied) {
  hold_large();
  const ClientToken token = append();
  for (int tries = 0; tries < 3; ++tries) {
    answer_looks();
    node_.pass_ms(25);
    const LookedKey key{Node::key("k"), 0};
    node_.shard().receive(3, Look{7, kEpoch, {stamp_ms_from(node_.now, 1), 77}, {&key, 1}},
                          node_.now);
    node_.pass_ms(25);
    finish_aside();
  }
  answer_looks();
  EXPECT_EQ(node_.outcome(token).code, OutcomeCode::kOverloaded);
  EXPECT_TRUE(node_.ports.stores.empty());
}

TEST_F(LargeString, RequestsWaitForAsLongAsTheirKeyMovesAtAnyNode) {
  const ClientToken read = node_.submit(Node::read());
  const ClientToken changed = append();
  for (int tenth = 0; tenth < 50; ++tenth) {
    node_.ports.moved[Node::key("k").hash] = node_.now.mono_us;
    node_.pass_ms(100);
  }
  EXPECT_FALSE(node_.replied(read));
  EXPECT_FALSE(node_.replied(changed));
  node_.pass_ms(3100);
  EXPECT_EQ(node_.outcome(read).code, OutcomeCode::kNoQuorumRead);
  EXPECT_EQ(node_.outcome(changed).code, OutcomeCode::kNoQuorumRead);
}

TEST_F(LargeString, ARequestThatWasLostEndsThoughOthersKeepItsKeyMoving) {
  const ClientToken read = node_.submit(Node::read());
  const ClientToken changed = append();
  node_.shard().submit_scan(99, ScanRequest{}, node_.now);
  for (int half = 0; half < 2 * 65; ++half) {
    node_.ports.moved[Node::key("k").hash] = node_.now.mono_us;
    node_.ports.moved[LargeRecordPorts::kAnyKey] = node_.now.mono_us;
    node_.pass_ms(500);
  }
  EXPECT_TRUE(node_.replied(read));
  EXPECT_TRUE(node_.replied(changed));
  EXPECT_TRUE(node_.ports.scanned(99));
}

TEST_F(LargeString, ACopyWithoutRoomForOneKeepsItsActor) {
  node_.ports.room_bytes = 0;
  const ActorId actor = node_.actor();
  const std::string record = node_.ports.records.add(
      register_state({stamp_ms_from(node_.now, -5), 9}, std::string(kBytes, 'v')));
  node_.shard().receive(2, Replicate{5, kEpoch, {}, Node::key("k"), record}, node_.now);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kFailed);
  EXPECT_EQ(node_.actor(), actor);
}

TEST_F(LargeString, AScanWaitsForAsLongAsAnyKeyMoves) {
  constexpr ClientToken kToken = 99;
  node_.shard().submit_scan(kToken, ScanRequest{}, node_.now);
  for (int tenth = 0; tenth < 30; ++tenth) {
    node_.ports.moved[LargeRecordPorts::kAnyKey] = node_.now.mono_us;
    node_.pass_ms(100);
  }
  EXPECT_FALSE(node_.ports.scanned(kToken));
  node_.pass_ms(1100);
  EXPECT_FALSE(node_.ports.page(kToken).ok);
}

TEST_F(LargeString, IsRefusedBeforeAnythingIsStoredWhereTheDiskHasNoRoomForIt) {
  node_.ports.room_bytes = kBytes / 2;
  const std::string value(kBytes, 'v');
  EXPECT_EQ(node_.outcome(node_.submit(Node::set(value))).code, OutcomeCode::kNoRoomForRecord);
  const ClientToken conditional = node_.submit(Node::modify(Modification::kSet, 0, value));
  answer_looks();
  finish_aside();
  EXPECT_EQ(node_.outcome(conditional).code, OutcomeCode::kNoRoomForRecord);
  EXPECT_TRUE(node_.ports.stores.empty());
  EXPECT_TRUE(node_.ports.take<Replicate>().empty());
}

}  // namespace
}  // namespace kindred

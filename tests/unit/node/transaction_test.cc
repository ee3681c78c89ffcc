#include "replication/types/transaction.h"

#include <gtest/gtest.h>

#include "replication/types/draft.h"
#include "tests/unit/node/node.h"

// Transactions on several keys of a partition: "a" and "b".

namespace kindred {
namespace {

using namespace node_test;

TransactionProgram::Action add_one_to(size_t key) {
  return {key, Node::modify(Modification::kIncrement, 1)};
}

TransactionProgram::Key watched_key(const Node& node, std::string_view key, const State& seen) {
  return {Node::key(key), true, witness(seen, node.now.cluster_ms)};
}

/// Adds one to each of the keys.
Operation add_to(const std::vector<TransactionProgram::Key>& keys) {
  TransactionProgram program;
  program.keys.assign(keys.begin(), keys.end());
  for (size_t i = 0; i < keys.size(); ++i) {
    program.actions.push_back(add_one_to(i));
  }
  Operation operation = Node::operation(OpKind::kModify, encode_program(program));
  operation.modification = Modification::kTransaction;
  operation.key = keys.front().ref;
  return operation;
}

TransactionProgram::Key unwatched_key(std::string_view key) {
  return {Node::key(key), false, 0};
}

Operation add_to_both() {
  return add_to({unwatched_key("a"), unwatched_key("b")});
}

std::vector<int64_t> integers_of(const Outcome& outcome) {
  std::vector<Outcome> steps;
  EXPECT_TRUE(decode_action_outcomes(outcome.value.bytes(), &steps));
  std::vector<int64_t> integers;
  integers.reserve(steps.size());
  for (const Outcome& epoch : steps) {
    integers.push_back(epoch.integer);
  }
  return integers;
}

std::string value_held(const Node& node, std::string_view key) {
  const State state = node.ports.held(key);
  return state.siblings.empty() ? "" : text(state.siblings[0].value);
}

/// Node 2 votes for all that was proposed to it.
void agree(Node& node) {
  for (const Sent& sent : node.ports.take<Proposal>()) {
    const Proposal& proposal = *sent.as<Proposal>();
    if (sent.to == 2) {
      node.shard().receive(
          2, Votes{proposal.id, kPartition, proposal.dot, {.guards = 0b11, .ayes = 0b10}},
          node.now);
    }
  }
}

/// Answers each look with what the node itself holds of its keys, and agrees to what follows.
void answer_with_held(Node& node, const std::vector<Sent>& looks) {
  for (const Sent& look : looks) {
    std::vector<State> states;
    for (const LookedKey& looked : look.as<Look>()->keys) {
      states.push_back(node.ports.held(looked.key.key));
    }
    node.answer_look(look, states);
  }
  agree(node);
}

TEST(TransactionOfSeveralKeys, ASingleNodeCarriesItOutWithinTheStep) {
  Node node({1});
  node.ports.hold("a", register_state({stamp_ms_from(node.now, -5), 9}, "4"));
  const Outcome& outcome = node.outcome(node.submit(add_to_both()));
  EXPECT_TRUE(outcome.applied);
  EXPECT_EQ(integers_of(outcome), (std::vector<int64_t>{5, 1}));
  EXPECT_EQ(value_held(node, "a"), "5");
  EXPECT_EQ(value_held(node, "b"), "1");
  EXPECT_EQ(outcome.dot, node.ports.held("a").siblings[0].dot) << "of its own key";
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(TransactionOfSeveralKeys, AllAreReadAtOnceAndWrittenAsOne) {
  Node node;
  const ClientToken token = node.submit(add_to_both());
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  ASSERT_EQ(looks[0].as<Look>()->keys.size(), 2U);
  EXPECT_TRUE(node.ports.stores.empty());
  node.answer_look(looks[0], {register_state({stamp_ms_from(node.now, -5), 9}, "41"), State{}});
  EXPECT_TRUE(node.ports.stores.empty()) << "not before the vote";
  agree(node);
  EXPECT_EQ(node.ports.stores.size(), 2U) << "within one step";
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U) << "one to each owner";
  EXPECT_EQ(writes[0].as<LookedWrite>()->entries.size(), 2U);
  node.ack_looked(writes[0]);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(integers_of(node.outcome(token)), (std::vector<int64_t>{42, 1}));
}

/// The write of a transaction that only reads "a" and adds to "b". This node holds `own` for "a",
/// the other owner that is looked at `others`.
Sent write_after_reading(Node& node, const State& own, const State& others) {
  node.ports.hold("a", own);
  TransactionProgram program;
  program.keys = {watched_key(node, "a", own), unwatched_key("b")};
  program.actions.push_back(add_one_to(1));
  Operation operation = add_to_both();
  operation.value = Value::copied(encode_program(program));
  node.submit(operation);
  node.answer_look(node.ports.take<Look>().at(0), {others, State{}});
  agree(node);
  return node.ports.take<LookedWrite>().at(0);
}

// Else "a" could vanish, as no client was told of it, and "b" would stand on what never was.
TEST(TransactionOfSeveralKeys, WhatWasReadAndIsNotOnAQuorumIsWrittenToo) {
  for (const bool is_on_quorum : {true, false}) {
    Node node;
    const State read = some_state(node);
    const Sent write = write_after_reading(node, read, is_on_quorum ? read : State{});
    EXPECT_EQ(write.as<LookedWrite>()->entries.size(), is_on_quorum ? 1U : 2U);
    EXPECT_EQ(node.state_in(write) == read, !is_on_quorum);
  }
}

// W old owners hold "a". That says nothing of the new ones, who are read next.
TEST(TransactionOfSeveralKeys, WhatWasReadOfOldOwnersIsWrittenToo) {
  Node node;
  node.move(move_to({1, 2, 4}), kEpoch + 1);
  const State read = some_state(node);
  const Sent write = write_after_reading(node, read, read);
  EXPECT_EQ(write.as<LookedWrite>()->entries.size(), 2U);
  EXPECT_EQ(node.state_in(write), read);
}

TEST(TransactionOfSeveralKeys, NothingIsWrittenWhereAWatchedKeyHasMoved) {
  Node node;
  const State seen = register_state({stamp_ms_from(node.now, -9), 9}, "1");
  const State moved = merge(seen, register_state({stamp_ms_from(node.now, -5), 9}, "2"));
  node.ports.hold("a", seen);
  node.ports.hold("b", moved);
  const ClientToken token =
      node.submit(add_to({watched_key(node, "a", seen), watched_key(node, "b", seen)}));
  answer_with_held(node, node.ports.take<Look>());
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOk);
  EXPECT_FALSE(node.outcome(token).applied);
  EXPECT_TRUE(node.ports.stores.empty());
  const ClientToken again =
      node.submit(add_to({watched_key(node, "a", seen), watched_key(node, "b", moved)}));
  answer_with_held(node, node.ports.take<Look>());
  for (const Sent& write : node.ports.take<LookedWrite>()) {
    node.ack_looked(write);
  }
  ASSERT_TRUE(node.replied(again));
  EXPECT_EQ(integers_of(node.outcome(again)), (std::vector<int64_t>{2, 3}));
}

// The look is under way when another node's SET of "a" arrives, with a higher dot.
TEST(TransactionOfSeveralKeys, WhatComesWhileItLooksIsSeen) {
  Node node;
  const State seen = register_state({stamp_ms_from(node.now, -9), 9}, "1");
  node.ports.hold("a", seen);
  const ClientToken token = node.submit(add_to({watched_key(node, "a", seen), unwatched_key("b")}));
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  const State later = merge(seen, register_state({stamp_ms_from(node.now, 5), 9}, "7"));
  const std::string record = node.ports.records.add(later);
  Replicate set;
  set.id = 5;
  set.epoch = node.epoch();
  set.key = Node::key("a");
  set.record = record;
  node.shard().receive(2, set, node.now);
  node.answer_look(looks[0], {seen, State{}});
  const std::vector<Sent> again = node.ports.take<Look>();
  ASSERT_EQ(again.size(), 1U) << "above the SET";
  answer_with_held(node, again);
  ASSERT_TRUE(node.replied(token));
  EXPECT_FALSE(node.outcome(token).applied);
  EXPECT_EQ(value_held(node, "a"), "7");
  EXPECT_EQ(value_held(node, "b"), "");
}

TEST(TransactionOfSeveralKeys, ACopyStoresAllOfItOrNothing) {
  Node node;
  const Dot dot{stamp_ms_from(node.now, 0), 77};
  const LookedKey looked{Node::key("b"), 0};
  Look other;
  other.id = 4;
  other.epoch = node.epoch();
  other.dot = {stamp_ms_from(node.now, 1), 78};
  other.keys = {&looked, 1};
  node.shard().receive(3, other, node.now);
  const std::string a = node.ports.records.add(register_state(dot, "1"));
  const std::string b = node.ports.records.add(register_state(dot, "2"));
  const RangeEntry entries[] = {{Node::key("a"), a}, {Node::key("b"), b}};
  LookedWrite write;
  write.id = 5;
  write.epoch = node.epoch();
  write.dot = dot;
  write.entries = entries;
  node.shard().receive(2, write, node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kOutrun);
  EXPECT_EQ(value_held(node, "a"), "");
}

TEST(TransactionOfSeveralKeys, ItRunsAloneOnEachOfItsKeys) {
  Node node;
  Operation of_b = Node::modify(Modification::kIncrement, 1);
  of_b.key = Node::key("b");
  const ClientToken before = node.submit(of_b);
  const ClientToken whole = node.submit(add_to_both());
  const ClientToken after = node.submit(of_b);
  for (const ClientToken token : {before, whole, after}) {
    const std::vector<Sent> looks = node.ports.take<Look>();
    ASSERT_EQ(looks.size(), 1U) << "one at a time";
    EXPECT_FALSE(node.replied(token));
    answer_with_held(node, looks);
    node.ack_looked(node.ports.take<LookedWrite>().at(0));
    ASSERT_TRUE(node.replied(token));
  }
  EXPECT_EQ(integers_of(node.outcome(whole)), (std::vector<int64_t>{1, 2}));
  EXPECT_EQ(node.outcome(after).integer, 3);
}

TEST(TransactionOfSeveralKeys, TwoThatNameTheirKeysInAnotherOrderDontWaitForEachOther) {
  Node node;
  const ClientToken first = node.submit(add_to({unwatched_key("a"), unwatched_key("b")}));
  const ClientToken second = node.submit(add_to({unwatched_key("b"), unwatched_key("a")}));
  for (int round = 0; round < 2; ++round) {
    answer_with_held(node, node.ports.take<Look>());
    for (const Sent& write : node.ports.take<LookedWrite>()) {
      node.ack_looked(write);
    }
  }
  ASSERT_TRUE(node.replied(first));
  ASSERT_TRUE(node.replied(second));
  EXPECT_EQ(integers_of(node.outcome(second)), (std::vector<int64_t>{2, 2}));
}

TEST(TransactionOfSeveralKeys, WithoutAnswersNothingIsWritten) {
  Node node;
  const ClientToken token = node.submit(add_to_both());
  const ClientToken next = node.submit(add_to_both());
  node.pass_ms(1100);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumRead);
  EXPECT_TRUE(node.replied(next)) << "its time is over too";
  EXPECT_TRUE(node.ports.stores.empty());
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(TransactionOfSeveralKeys, AWriteWithoutItsQuorumIsUnknown) {
  Node node;
  const ClientToken token = node.submit(add_to_both());
  answer_with_held(node, node.ports.take<Look>());
  const std::vector<Sent> writes = node.ports.take<LookedWrite>();
  ASSERT_EQ(writes.size(), 2U);
  node.ack_looked(writes[0], AckStatus::kFailed);
  EXPECT_FALSE(node.replied(token));
  node.ack_looked(writes[1], AckStatus::kFailed);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
}

TEST(TransactionOfSeveralKeys, WithoutAVoteAndWithoutRoomNothingIsApplied) {
  Node node;
  node.shard().set_skills(3, {.proposals = false});
  node.ports.store_status = StoreStatus::kFailed;
  const ClientToken token = node.submit(add_to_both());
  answer_with_held(node, node.ports.take<Look>());
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kStorageFailed);
  EXPECT_TRUE(node.ports.take<LookedWrite>().empty());
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(TransactionOfSeveralKeys, ItRunsAtTheFirstHealthyPrimaryAndNowhereElse) {
  Node node({2, 1, 3});
  node.submit(add_to_both());
  const std::vector<Sent> passed = node.ports.take<PassOn>();
  ASSERT_EQ(passed.size(), 1U);
  EXPECT_EQ(passed[0].to, 2U);
  EXPECT_TRUE(node.ports.take<Look>().empty());

  ShardConfig config = Node::default_config();
  config.quorum.is_sloppy = true;
  Node stranger({2, 3, 4}, config);
  for (const NodeId owner : {2, 3, 4}) {
    stranger.shard().set_alive(owner, false, stranger.now);
  }
  const ClientToken token = stranger.submit(add_to_both());
  ASSERT_TRUE(stranger.replied(token));
  EXPECT_EQ(stranger.outcome(token).code, OutcomeCode::kNoReplicas);
}

TEST(TransactionOfSeveralKeys, ADamagedCopyPassesTheWholeOn) {
  Node node;
  node.ports.damaged.insert("b");
  const ClientToken token = node.submit(add_to_both());
  const std::vector<Sent> passed = node.ports.take<PassOn>();
  ASSERT_EQ(passed.size(), 1U);
  EXPECT_EQ(passed[0].to, 2U);
  EXPECT_EQ(passed[0].as<PassOn>()->operation->key.key, "a");
  EXPECT_FALSE(node.replied(token));
  ASSERT_EQ(node.ports.stores.size(), 1U);
  EXPECT_EQ(node.ports.stores[0].key.hint_for, kRoundMarks) << "the loss, and none of the writes";
}

TEST(TransactionOfSeveralKeys, OtherOwnersMakeItLookAgain) {
  Node node;
  const ClientToken token = node.submit(add_to_both());
  const std::vector<Sent> early = node.ports.take<Look>();
  ASSERT_EQ(early.size(), 1U);
  node.reown({1, 2, 4}, 2);
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_EQ(looks.size(), 1U);
  node.answer_look(early[0], {State{}, State{}});
  EXPECT_TRUE(node.ports.stores.empty());
  answer_with_held(node, looks);
  for (const Sent& write : node.ports.take<LookedWrite>()) {
    node.ack_looked(write);
  }
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(integers_of(node.outcome(token)), (std::vector<int64_t>{1, 1}));
}

TEST(TransactionOfSeveralKeys, ASlowEngineIsWaitedFor) {
  Node node({1});
  node.ports.load_status = LoadStatus::kPending;
  const ClientToken token = node.submit(add_to_both());
  for (size_t done = 0; done < node.ports.loads.size() && done < 20; ++done) {
    const Loading load = node.ports.loads[done];
    node.shard().loaded(load.token, LoadStatus::kLoaded, State{}, node.now);
  }
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(integers_of(node.outcome(token)), (std::vector<int64_t>{1, 1}));
}

TEST(TransactionOfSeveralKeys, KeysOfAnotherPartitionAreRefused) {
  Node node;
  TransactionProgram::Key elsewhere = unwatched_key("b");
  elsewhere.ref.slot = 0;
  const ClientToken token = node.submit(add_to({unwatched_key("a"), elsewhere}));
  ASSERT_TRUE(node.replied(token));
  EXPECT_NE(node.outcome(token).code, OutcomeCode::kOk);
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(TransactionOfSeveralKeys, WhatIsAgreedIsStoredOnceThereIsRoom) {
  Node node;
  node.ports.store_status = StoreStatus::kFailed;
  const ClientToken token = node.submit(add_to_both());
  answer_with_held(node, node.ports.take<Look>());
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
  node.ports.store_status = StoreStatus::kDone;
  node.pass_ms(500);
  EXPECT_EQ(value_held(node, "a") + value_held(node, "b"), "11");
  EXPECT_EQ(node.shard().operations_in_flight(), 0U);
}

TEST(TransactionOfSeveralKeys, OneThatWasVotedDownIsComputedAgain) {
  Node node;
  const ClientToken token = node.submit(add_to_both());
  node.answer_look(node.ports.take<Look>().at(0), {State{}, State{}});
  const Proposal first = *node.ports.take<Proposal>().at(0).as<Proposal>();
  node.shard().receive(2, Votes{first.id, kPartition, first.dot, {.declined = 0b110}}, node.now);
  EXPECT_TRUE(node.ports.stores.empty());
  answer_with_held(node, node.ports.take<Look>());
  node.ack_looked(node.ports.take<LookedWrite>().at(0));
  EXPECT_EQ(integers_of(node.outcome(token)), (std::vector<int64_t>{1, 1}));
}

TEST(TransactionOfSeveralKeys, APutDuringTheVoteStandsBesideIt) {
  Node node;
  node.submit(add_to_both());
  node.answer_look(node.ports.take<Look>().at(0), {State{}, State{}});
  Operation put = Node::operation(OpKind::kPut, "v");
  put.key = Node::key("a");
  node.submit(put);
  node.pass_ms(100);
  EXPECT_EQ(value_held(node, "a"), "v") << "it waits for no vote that is overdue";
  agree(node);
  EXPECT_EQ(node.ports.held("a").siblings.size(), 2U);
}

TEST(TransactionOfSeveralKeys, ItIsSentAgainWithoutKeysThatWereNeverWritten) {
  Node node;
  Operation request = add_to_both();
  request.value =
      Value::copied(encode_program({{unwatched_key("a"), unwatched_key("b")}, {add_one_to(0)}}));
  node.submit(request);
  answer_with_held(node, node.ports.take<Look>());
  node.ack_looked(node.ports.take<LookedWrite>().at(0), AckStatus::kBehind);
  node.pass_ms(30);
  EXPECT_EQ(node.ports.take<LookedWrite>().at(0).as<LookedWrite>()->entries.size(), 1U);
}

class Drafted : public ::testing::Test {
 protected:
  /// Reads "a" and "k" at that time, and does this to "a".
  Operation script(const Operation& step, uint64_t at_ms, bool has_lost = false) {
    draft_.begin(at_ms, /*clock_error_ms=*/0, /*value_bytes_max=*/100);
    for (const std::string_view name : {"a", "k"}) {
      Outcome read;
      read.state = node_.ports.held(name);
      draft_.add(Node::key(name), read, nullptr);
    }
    draft_.run({0, step});
    EXPECT_TRUE(draft_.end_command());
    return draft_.transaction(has_lost);
  }
  bool is_applied(const Operation& request) { return node_.outcome(node_.submit(request)).applied; }

  const Operation increment_ = Node::modify(Modification::kIncrement, 1);
  Node node_{{1}};
  Draft draft_;
};

TEST_F(Drafted, NothingIsWrittenWhereAKeyThatWasOnlyReadHasChanged) {
  const Operation request = script(increment_, node_.now.cluster_ms);
  node_.submit(increment_);
  EXPECT_FALSE(is_applied(request));
  EXPECT_TRUE(is_applied(script(increment_, node_.now.cluster_ms)));
}

TEST_F(Drafted, NothingIsWrittenWhereALockIsFreeByTheScriptsClockAlone) {
  State lock = register_state({stamp_ms_from(node_.now, -100), 9}, "other");
  lock.siblings.front().expire_at_ms = node_.now.cluster_ms - 1;
  node_.ports.hold("a", lock);
  Operation take = Node::modify(Modification::kSet, 0, "mine");
  take.flags = op_flag::kIfAbsent;
  EXPECT_FALSE(is_applied(script(take, node_.now.cluster_ms)));
}

TEST_F(Drafted, OneThatKeepsLosingIsWaitedForAMoment) {
  for (const bool comes_again : {true, false}) {
    const Operation request = script(increment_, node_.now.cluster_ms, /*has_lost=*/true);
    node_.submit(increment_);
    ASSERT_FALSE(is_applied(request));
    const ClientToken other = node_.submit(increment_);
    EXPECT_FALSE(node_.replied(other));
    if (comes_again) {
      EXPECT_TRUE(is_applied(script(increment_, node_.now.cluster_ms, /*has_lost=*/true)));
    } else {
      node_.pass_ms(30);
    }
    EXPECT_TRUE(node_.replied(other));
  }
}

}  // namespace
}  // namespace kindred

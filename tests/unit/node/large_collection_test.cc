#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/transaction.h"
#include "tests/unit/node/node.h"

// Of a collection of many elements what changes is sent and stored, and no more.

namespace kindred {
namespace {

using namespace node_test;

constexpr ActorId kWriter = 77;
constexpr size_t kElements = 300;

State many_elements(const Node& node) {
  State state;
  for (size_t i = 0; i < kElements; ++i) {
    Sibling element = new_element(kTypeSet, {"e" + std::to_string(i), {}});
    element.dot = {stamp_ms_from(node.now, -1000) + i, kWriter};
    state.siblings.push_back(element);
  }
  state.context.raise(kWriter, state.siblings.back().dot.stamp);
  return state;
}

Operation put(const std::string& name, std::string* bytes) {
  ElementRequest request;
  request.type = kTypeSet;
  request.what = ElementRequest::What::kPut;
  request.arguments = {name};
  *bytes = encode_request(request);
  return Node::modify(Modification::kElements, 0, *bytes);
}

Operation count_members() {
  ElementRequest request;
  request.type = kTypeSet;
  request.what = ElementRequest::What::kCount;
  Operation operation = Node::operation(OpKind::kRead, encode_request(request));
  operation.flags = op_flag::kWantAnswer;
  return operation;
}

/// Copies that differ fetch full states here, as beside nodes of the version before. Their
/// catch-ups take two shards: tests/scenarios/catch_up_scenarios_test.cc.
ShardConfig with_full_states() {
  ShardConfig config = Node::default_config();
  config.sends_differences = false;
  return config;
}

class LargeCollection : public ::testing::Test {
 protected:
  LargeCollection() : state_(many_elements(node_)) { node_.ports.hold("k", state_); }

  /// What the node sends to another one when a member is added.
  Sent write_sent(const std::string& name) {
    std::string bytes;
    token_ = node_.submit(put(name, &bytes));
    for (const Sent& look : node_.ports.take<Look>()) {
      node_.answer_look(look, {node_.ports.held("k")});
    }
    return node_.ports.take<LookedWrite>().at(0);
  }

  /// A change of the key by another node. `follows`: see LookedWrite.
  void receive_change(const Dot& dot, std::string_view name, Stamp follows,
                      std::span<const Basis> bases = {}) {
    State change;
    Sibling element = new_element(kTypeSet, {name, {}});
    element.dot = dot;
    change.siblings.push_back(element);
    change.context.add_dot(dot);
    const std::string record = node_.ports.records.add(change);
    const RangeEntry entry{Node::key("k"), record};
    LookedWrite message;
    message.id = 6;
    message.epoch = node_.epoch();
    message.dot = dot;
    message.entries = {&entry, 1};
    message.follows = {&follows, 1};
    message.bases = bases;
    node_.shard().receive(2, message, node_.now);
  }

  Node node_{{1, 2, 3}, with_full_states()};
  State state_;
  ClientToken token_ = 0;
};

TEST_F(LargeCollection, AChangeIsSentAlone) {
  const Sent write = write_sent("new");
  const auto& message = std::get<LookedWrite>(write.message);
  ASSERT_EQ(message.follows.size(), 1U);
  EXPECT_EQ(message.follows.front(), 1U);  // it has written the key never before
  const State change = node_.state_in(write);
  ASSERT_EQ(change.siblings.size(), 1U);
  EXPECT_EQ(element_of(change.siblings.front()).name, "new");
  EXPECT_TRUE(change.context.vector().empty());
  node_.ack_looked(write);
  EXPECT_EQ(node_.ports.outcome(token_).integer, 1);
  EXPECT_EQ(node_.ports.held("k").siblings.size(), kElements + 1);

  const Sent next = write_sent("next");
  EXPECT_EQ(std::get<LookedWrite>(next.message).follows.front(), message.dot.stamp + 1);
}

TEST_F(LargeCollection, NodesOfTheVersionBeforeGetAllOfIt) {
  PeerSkills skills;
  skills.changes = false;
  node_.shard().set_skills(3, skills);
  const Sent write = write_sent("new");
  EXPECT_TRUE(std::get<LookedWrite>(write.message).follows.empty());
  EXPECT_EQ(node_.state_in(write).siblings.size(), kElements + 1);
}

TEST_F(LargeCollection, AChangeBehindWhatIsHeldIsTakenIn) {
  const Dot dot{stamp_ms_from(node_.now, 0), kWriter};
  receive_change(dot, "new", state_.context.stamp_of(kWriter) + 1);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kStored);
  const State held = node_.ports.held("k");
  EXPECT_EQ(held.siblings.size(), kElements + 1);
  EXPECT_EQ(held.context.stamp_of(kWriter), dot.stamp);
  EXPECT_TRUE(held.context.dots().empty());
}

TEST_F(LargeCollection, AChangeOfWhatIsMissingWaitsForTheState) {
  // Another element was written between.
  State whole = state_;
  Sibling missed = new_element(kTypeSet, {"missed", {}});
  missed.dot = {stamp_ms_from(node_.now, -10), kWriter};
  whole.siblings.push_back(missed);
  whole.context.raise(kWriter, missed.dot.stamp);
  const Dot dot{stamp_ms_from(node_.now, 0), kWriter};
  receive_change(dot, "new", missed.dot.stamp + 1);
  EXPECT_TRUE(node_.ports.take<ReplicateAck>().empty());
  const std::vector<Sent> asked = node_.ports.take<Fetch>();
  ASSERT_EQ(asked.size(), 1U);
  EXPECT_TRUE(asked.front().as<Fetch>()->full_state);

  node_.answer(asked.front(), whole);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kStored);
  EXPECT_EQ(node_.ports.held("k").siblings.size(), kElements + 2);
}

TEST_F(LargeCollection, AChangeWaitsForWhatOthersWroteBeforeIt) {
  EXPECT_EQ(write_sent("own").as<LookedWrite>()->bases.front().dot, state_.siblings.back().dot);
  const Basis missed{0, {stamp_ms_from(node_.now, -10), kWriter}};
  receive_change({stamp_ms_from(node_.now, 5), 78}, "new", 1, {&missed, 1});
  EXPECT_TRUE(node_.ports.take<ReplicateAck>().empty());
  EXPECT_EQ(node_.ports.take<Fetch>().size(), 1U);
}

TEST_F(LargeCollection, WhatCannotWaitIsAskedForAsAWhole) {
  const Dot dot{stamp_ms_from(node_.now, 0), kWriter};
  receive_change(dot, "new", dot.stamp);
  node_.answer(node_.ports.take<Fetch>().at(0), State{}, FetchStatus::kFailed);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kBehind);
  EXPECT_EQ(node_.ports.held("k"), state_);
}

TEST_F(LargeCollection, WhatItsSenderHasNoMoreIsNotAskedForAgain) {
  const Dot dot{stamp_ms_from(node_.now, 0), kWriter};
  receive_change(dot, "new", dot.stamp);
  node_.answer(node_.ports.take<Fetch>().at(0), State{});
  EXPECT_TRUE(node_.ports.take<Fetch>().empty());
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kBehind);
}

TEST_F(LargeCollection, ARemovalHoldsAtACopyThatMissedAnotherWritersVersion) {
  receive_change({stamp_ms_from(node_.now, -10), kWriter}, "e0", 1);
  State ahead = node_.ports.held("k");
  ahead.siblings.erase(ahead.siblings.begin());  // the version that it replaced
  Node node({1, 2, 3}, with_full_states());
  node.ports.hold("k", ahead);
  ElementRequest request;
  request.type = kTypeSet;
  request.what = ElementRequest::What::kRemove;
  request.arguments = {"e0"};
  node.submit(Node::modify(Modification::kElements, 0, encode_request(request)));
  node.answer_look(node.ports.take<Look>().at(0), {state_});
  const State there = merge(state_, node.state_in(node.ports.take<LookedWrite>().at(0)));
  EXPECT_FALSE(Elements(there, kTypeSet, node.now.cluster_ms).find("e0").has_value());
}

TEST_F(LargeCollection, WhatIsOnlyReadIsLoadedOnce) {
  for (int i = 0; i < 2; ++i) {
    token_ = node_.submit(count_members());
    node_.answer(node_.ports.take<Fetch>().at(0), state_);
    EXPECT_EQ(node_.outcome(token_).integer, int64_t{kElements});
    node_.ports.load_status = LoadStatus::kPending;
  }
}

TEST_F(LargeCollection, WhatOthersOnlyReadIsLoadedOnce) {
  Fetch fetch;
  fetch.id = 6;
  fetch.epoch = node_.epoch();
  fetch.key = Node::key("k");
  for (int i = 0; i < 2; ++i) {
    node_.shard().receive(2, fetch, node_.now);
    EXPECT_EQ(node_.ports.take<FetchReply>().at(0).as<FetchReply>()->digest, digest(state_));
    node_.ports.load_status = LoadStatus::kPending;
  }
}

TEST_F(LargeCollection, AReadDoesNotShowWhatWasSentBehindIt) {
  node_.ack_looked(write_sent("new"));
  token_ = node_.submit(count_members());
  node_.submit(Node::set("text"));
  while (!node_.replied(token_)) {
    node_.answer(node_.ports.take<Fetch>().at(0), node_.ports.held("k"));
  }
  EXPECT_EQ(node_.outcome(token_).code, OutcomeCode::kOk);
  EXPECT_EQ(node_.outcome(token_).integer, int64_t{kElements + 1});
}

TEST_F(LargeCollection, ItIsNotLoadedAgainWithAnotherKey) {
  node_.ack_looked(write_sent("new"));
  node_.ports.load_status = LoadStatus::kPending;
  TransactionProgram program;
  program.keys = {{Node::key("k")}, {Node::key("other")}};
  node_.submit(Node::modify(Modification::kTransaction, 0, encode_program(program)));
  EXPECT_EQ(node_.ports.loads.at(0).key.key, "other");
}

TEST_F(LargeCollection, AnIdleCopyAsksForTheTickThatBoundsItsMemory) {
  node_.pass_ms(100);
  ASSERT_FALSE(node_.shard().needs_tick());
  receive_change({stamp_ms_from(node_.now, 0), kWriter}, "new", 1);
  EXPECT_TRUE(node_.shard().needs_tick());
  node_.pass_ms(100);
  EXPECT_FALSE(node_.shard().needs_tick());
}

TEST_F(LargeCollection, OtherOwnersServeItWhileTheFirstLoadsIt) {
  node_.ports.load_status = LoadStatus::kPending;
  std::string bytes;
  node_.submit(put("new", &bytes));
  node_.submit(count_members());
  node_.shard().set_long_load(Node::key("k").hash, true, node_.now);
  node_.submit(count_members());
  EXPECT_EQ(node_.ports.take<PassOn>().size(), 3U);
  node_.shard().set_long_load(Node::key("k").hash, false, node_.now);
  node_.submit(count_members());
  EXPECT_TRUE(node_.ports.take<PassOn>().empty());
}

TEST_F(LargeCollection, AStoreThatFailsIsNotSeen) {
  node_.ports.store_status = StoreStatus::kPending;
  write_sent("new");
  const StoreToken token = node_.ports.stores.back().token;
  node_.ports.hold("k", state_);  // the engine refused
  node_.shard().stored(token, false, node_.now);
  node_.ports.store_status = StoreStatus::kDone;
  write_sent("next");
  EXPECT_EQ(node_.ports.held("k").siblings.size(), kElements + 1);
}

TEST_F(LargeCollection, DeletedItGoesAsOneState) {
  token_ = node_.submit(Node::modify(Modification::kDelete));
  for (const Sent& look : node_.ports.take<Look>()) {
    node_.answer_look(look, {state_});
  }
  const Sent write = node_.ports.take<LookedWrite>().at(0);
  EXPECT_TRUE(std::get<LookedWrite>(write.message).follows.empty());
  EXPECT_TRUE(node_.state_in(write).siblings.empty());
  EXPECT_EQ(node_.state_in(write).context.stamp_of(kWriter), state_.context.stamp_of(kWriter));
}

TEST(BusyOwner, IsFollowedByWritesOfThatKeyForAWhile) {
  Node node({2, 1, 3}, Node::without_loans());
  std::string bytes;
  for (int i = 0; i < 2; ++i) {
    node.submit(put("a", &bytes));
    EXPECT_EQ(node.ports.take<PassOn>().size(), 1U);
    node.pass_ms(300);
  }
  node.submit(put("a", &bytes));
  EXPECT_TRUE(node.ports.take<PassOn>().empty());
  EXPECT_EQ(node.ports.take<Look>().size(), 1U);
}

/// The other owners are down, and three members are added at once, one of them twice.
class LargeCollectionInACut : public ::testing::Test {
 protected:
  LargeCollectionInACut() {
    node_.ports.hold("k", many_elements(node_));
    node_.shard().set_alive(2, false, node_.now);
    node_.shard().set_alive(3, false, node_.now);
    for (const char* name : {"a", "b", "c", "b"}) {
      std::string bytes;
      tokens_.push_back(node_.submit(put(name, &bytes)));
    }
  }

  static ShardConfig sloppy() {
    ShardConfig config = Node::default_config();
    config.quorum.is_sloppy = true;
    return config;
  }

  /// The fallback is read once, and answers the write so.
  void serve_turn(AckStatus status) {
    const std::vector<Sent> asked = node_.ports.take<Fetch>();
    ASSERT_EQ(asked.size(), 1U);
    node_.answer(asked.front(), State{}, FetchStatus::kNoHint);
    EXPECT_FALSE(node_.replied(tokens_.back()));
    for (const Sent& hint : node_.ports.take<Replicate>()) {
      node_.ack(hint, status);
    }
    node_.pass_ms(Shard::kTickMs);
  }

  Node node_{{1, 2, 3}, sloppy()};
  std::vector<ClientToken> tokens_;
};

TEST_F(LargeCollectionInACut, WritesThatWaitedLeaveAsOne) {
  serve_turn(AckStatus::kStored);
  serve_turn(AckStatus::kStored);
  for (const ClientToken token : tokens_) {
    EXPECT_EQ(node_.outcome(token).code, OutcomeCode::kOk);
    EXPECT_EQ(node_.outcome(token).integer, token == tokens_.back() ? 0 : 1);
  }
  EXPECT_EQ(node_.ports.held("k").siblings.size(), kElements + 3);
}

TEST_F(LargeCollectionInACut, TheyHaveOneFate) {
  serve_turn(AckStatus::kStored);
  serve_turn(AckStatus::kFailed);
  node_.pass_ms(2000);
  for (size_t i = 1; i < tokens_.size(); ++i) {
    EXPECT_EQ(node_.outcome(tokens_[i]).code, OutcomeCode::kNoQuorumWrite);
  }
}

TEST_F(LargeCollectionInACut, TheyWaitNoLongerOnceAnOwnerIsBack) {
  node_.shard().set_alive(2, true, node_.now);
  EXPECT_EQ(node_.ports.take<Look>().size(), 1U);
}

}  // namespace
}  // namespace kindred

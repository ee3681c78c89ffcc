// Tests how keyspace settings affect requests.
#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

namespace kindred {
namespace {

using namespace node_test;

Keyspace keyspace_of_k() {
  Keyspace keyspace;
  keyspace.pattern = "k*";
  return keyspace;
}

Keyspace resolved_by(const std::string& resolver) {
  Keyspace keyspace = keyspace_of_k();
  keyspace.resolver = resolver;
  return keyspace;
}

Keyspace without_registers() {
  Keyspace keyspace = keyspace_of_k();
  keyspace.has_registers = false;
  return keyspace;
}

/// The leader would execute a strict SET.
Keyspace sloppy_without_registers() {
  Keyspace keyspace = without_registers();
  keyspace.sloppy = true;
  return keyspace;
}

/// A single node whose key "k" has two siblings: "a" and the newer "b".
class SingleNode {
 public:
  explicit SingleNode(const Keyspace& keyspace) : node({1}) {
    node.set_keyspaces({keyspace});
    const State a = put_state({stamp_ms_from(node.now, -5), 9}, "a");
    const State b = put_state({stamp_ms_from(node.now, -4), 8}, "b");
    node.ports.hold("k", merge(a, b));
  }
  Outcome run(const Operation& operation) { return node.outcome(node.submit(operation)); }
  Outcome read(OpFlags flags = 0) {
    Operation operation = Node::read();
    operation.flags = flags;
    return run(operation);
  }
  std::vector<std::string> held() {
    std::vector<std::string> values;
    for (const Sibling& sibling : node.ports.held("k").siblings) {
      values.push_back(text(sibling.value));
    }
    return values;
  }

  Node node;
};

using Values = std::vector<std::string>;

TEST(Keyspaces, PlainReadReturnsTheResolvedValue) {
  SingleNode single(resolved_by("join"));
  const Outcome outcome = single.read();
  ASSERT_EQ(outcome.state.siblings.size(), 1U);
  EXPECT_EQ(text(outcome.state.siblings[0].value), "a+b");
  EXPECT_EQ(single.held(), (Values{"a", "b"})) << "reading writes nothing";
  EXPECT_EQ(single.node.shard().metrics().conflicts_hidden, 1U);
}

TEST(Keyspaces, StateReadReturnsAllSiblings) {
  SingleNode single(resolved_by("join"));
  EXPECT_EQ(single.read(op_flag::kWantState).state.siblings.size(), 2U);
  EXPECT_EQ(single.node.shard().metrics().conflicts_hidden, 0U);
  const Outcome both = single.read(op_flag::kWantState | op_flag::kWantResolved);
  EXPECT_EQ(both.state.siblings.size(), 2U);
  EXPECT_EQ(text(both.value), "a+b");
}

TEST(Keyspaces, OtherKeysAreLeftAlone) {
  Keyspace other = resolved_by("join");
  other.pattern = "x*";
  SingleNode single(other);
  EXPECT_EQ(single.read().state.siblings.size(), 2U);
}

TEST(Keyspaces, ReadModifyWriteUsesTheResolvedValue) {
  SingleNode single(resolved_by("join"));
  EXPECT_EQ(single.run(Node::modify(StringCall::kAppend, 0, "!")).integer, 4);
  EXPECT_EQ(single.held(), Values{"a+b!"});
}

TEST(Keyspaces, EqualValuesAreNoConflict) {
  SingleNode single(resolved_by(std::string(kResolverSiblings)));
  const State a = put_state({stamp_ms_from(single.node.now, -5), 9}, "same");
  const State b = put_state({stamp_ms_from(single.node.now, -4), 8}, "same");
  single.node.ports.hold("k", merge(a, b));
  EXPECT_EQ(single.run(Node::modify(StringCall::kAppend, 0, "!")).integer, 5);
}

TEST(Keyspaces, UnresolvedSiblingsFailReadModifyWrite) {
  for (const std::string resolver : {"siblings", "one that is not loaded here"}) {
    SingleNode single(resolved_by(resolver));
    EXPECT_EQ(single.read().state.siblings.size(), 2U) << "the newest is what a GET shows";
    const Outcome refused = single.run(Node::modify(StringCall::kAppend, 0, "!"));
    EXPECT_EQ(refused.code, OutcomeCode::kConflict);
    EXPECT_EQ(refused.seen, 2);
    EXPECT_EQ(single.run(Node::modify(StringCall::kGetDelete)).code, OutcomeCode::kConflict);
    EXPECT_EQ(single.held(), (Values{"a", "b"}));
    EXPECT_EQ(single.run(Node::modify(StringCall::kExpire)).code, OutcomeCode::kOk);
    EXPECT_EQ(single.run(Node::set("c")).code, OutcomeCode::kOk) << "an order to replace them";
    EXPECT_EQ(single.held(), Values{"c"});
  }
}

TEST(Keyspaces, AppliesTheDefaultTtl) {
  Keyspace keyspace = keyspace_of_k();
  keyspace.ttl_ms = 60'000;
  SingleNode single(keyspace);
  const uint64_t expires_ms = single.node.now.cluster_ms + 60'000;
  const auto held_expiry = [&] { return single.node.ports.held("k").siblings[0].expire_at_ms; };
  single.run(Node::set("c"));
  EXPECT_EQ(held_expiry(), expires_ms);
  single.run(Node::modify(StringCall::kPersist));
  EXPECT_EQ(held_expiry(), 0U) << "PERSIST means it";
  single.run(Node::modify(StringCall::kAppend, 0, "!"));
  EXPECT_EQ(held_expiry(), 0U) << "it is the same value's life";
  single.run(Node::modify(Modification::kDelete));
  single.run(Node::modify(StringCall::kIncrement, 1));
  EXPECT_EQ(held_expiry(), expires_ms) << "a new one";
  Operation own = Node::set("d");
  own.expire_at_ms = expires_ms + 5;
  single.run(own);
  EXPECT_EQ(held_expiry(), expires_ms + 5);
}

TEST(Keyspaces, OverrideTheDefaultQuorums) {
  Keyspace keyspace = keyspace_of_k();
  keyspace.read = 1;
  keyspace.write = 3;
  Node node;
  node.set_keyspaces({keyspace});
  EXPECT_TRUE(node.replied(node.submit(Node::read()))) << "R=1";
  const ClientToken write = node.submit(Node::put("v"));
  const std::vector<Sent> sent = node.ports.take<Replicate>();
  node.ack(sent[0]);
  EXPECT_FALSE(node.replied(write)) << "W=3";
  node.ack(sent[1]);
  EXPECT_TRUE(node.replied(write));
}

TEST(Keyspaces, ASetWithoutRegistersReplacesWhatAReadShows) {
  Node node;
  node.set_keyspaces({sloppy_without_registers()});
  const State elsewhere = put_state({stamp_ms_from(node.now, -5), 9}, "before");
  const ClientToken token = node.submit(Node::set("after"));
  EXPECT_TRUE(node.ports.stores.empty()) << "it reads first";
  node.answer(node.ports.take<Fetch>()[0], elsewhere);
  node.answer(node.ports.take<Fetch>()[0], elsewhere);
  const std::vector<Sent> sent = node.ports.take<Replicate>();
  ASSERT_EQ(sent.size(), 2U);
  node.ack(sent[0]);
  EXPECT_TRUE(node.replied(token));
  const State written = node.state_in(sent[0]);
  EXPECT_TRUE(written.floor.is_zero());
  ASSERT_EQ(written.siblings.size(), 1U);
  EXPECT_FALSE(written.siblings[0].is_register);
  EXPECT_EQ(merge(elsewhere, written).siblings.size(), 1U) << "what it read is replaced";
  const State meanwhile = put_state({stamp_ms_from(node.now, 5), 7}, "at once");
  EXPECT_EQ(merge(meanwhile, written).siblings.size(), 2U) << "what it did not is kept";
}

// A version that arrives between the SET's read and its write must survive as a sibling.
TEST(Keyspaces, ASetWithoutRegistersKeepsWhatCameAfterItsRead) {
  Node node;
  node.set_keyspaces({sloppy_without_registers()});
  node.submit(Node::set("first"));
  node.submit(Node::set("second"));
  const std::vector<Sent> reads = node.ports.take<Fetch>();
  ASSERT_EQ(reads.size(), 2U);
  node.answer(reads[0], State{});
  node.answer(reads[1], State{});
  EXPECT_EQ(node.ports.held("k").siblings.size(), 2U);
}

TEST(Keyspaces, ASetThatCanNotReadIsRefusedAndNotApplied) {
  Node node;
  node.set_keyspaces({sloppy_without_registers()});
  const ClientToken token = node.submit(Node::set("v"));
  for (int i = 0; i < 3; ++i) {
    for (const Sent& fetch : node.ports.take<Fetch>()) {
      node.answer(fetch, State{}, FetchStatus::kFailed);
    }
  }
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumRead);
  EXPECT_TRUE(node.ports.stores.empty());
}

TEST(Keyspaces, DelWithoutRegistersRemovesWhatItRead) {
  SingleNode single(without_registers());
  EXPECT_EQ(single.run(Node::modify(Modification::kDelete)).integer, 1);
  const State held = single.node.ports.held("k");
  EXPECT_TRUE(held.siblings.empty());
  EXPECT_TRUE(held.floor.is_zero());
}

// With W=1 a write may exist on only one replica, so bootstrap must read from all the others.
TEST(Keyspaces, AReplicaIsBootstrappedForTheLowestW) {
  core::ShardConfig config = Node::default_config();
  config.quorum.write = 3;
  Keyspace keyspace = keyspace_of_k();
  Node node({1, 2, 3, 4}, config);
  keyspace.write = 1;
  node.set_keyspaces({keyspace});
  node.shard().found_corrupt(Node::key("lost"));
  node.pass_ms(200);
  for (int source = 0; source < 2; ++source) {
    answer_range(node, range_requests(node).at(0), {}, true);
    node.pass_ms(200);
    EXPECT_EQ(node.replica_state(), core::ReplicaState::kBootstrapping);
  }
  answer_range(node, range_requests(node).at(0), {}, true);
  node.pass_ms(200);
  EXPECT_EQ(node.replica_state(), core::ReplicaState::kBootstrapped);
}

}  // namespace
}  // namespace kindred

// A node whose engine takes no writes.
#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

namespace kindred {
namespace {

using namespace node_test;

void answer_forward(Node& node, const Sent& passed, ForwardStatus status) {
  node.shard().receive(passed.to, ForwardReply{passed.as<Forward>()->id, status, nullptr},
                       node.now);
}

ForwardReply reply_to_forwarded(Node& node, const Operation& operation) {
  Forward message;
  message.id = 77;
  message.epoch = kEpoch;
  message.operation = &operation;
  node.shard().receive(2, message, node.now);
  const std::vector<Sent> replies = node.ports.take<ForwardReply>();
  return replies.empty() ? ForwardReply{} : *replies[0].as<ForwardReply>();
}

TEST(StorageFault, NothingIsAcknowledged) {
  Node node;
  node.shard().set_storage(StorageFault::kFull);
  const ActorId before = node.actor();
  const State state = register_state({stamp_ms_from(node.now, -5), 9}, "v");
  node.shard().receive(
      2,
      Replicate{5, kEpoch, {}, Node::key("k"), node.ports.records.add(state), Durability::kLogged},
      node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>()[0].as<ReplicateAck>()->status, AckStatus::kFailed);
  EXPECT_TRUE(node.ports.stores.empty());
  EXPECT_EQ(node.actor(), before) << "it has lost nothing";
  EXPECT_EQ(node.replica_state(), core::ReplicaState::kBootstrapped);
}

TEST(StorageFault, WritesGoToOthersAndReadsAreAnswered) {
  Node node;
  node.ports.hold("k", register_state({stamp_ms_from(node.now, -5), 9}, "v"));
  node.shard().set_storage(StorageFault::kReadOnly);
  Operation small_set = Node::set("w");
  small_set.quorum.w = 1;
  for (const Operation& write : {small_set, Node::put("w")}) {
    const ClientToken token = node.submit(write);
    for (const NodeId expected : {NodeId{2}, NodeId{3}}) {
      const std::vector<Sent> passed = node.ports.take<Forward>();
      ASSERT_EQ(passed.size(), 1U);
      EXPECT_EQ(passed[0].to, expected);
      answer_forward(node, passed[0], ForwardStatus::kRefused);
    }
    ASSERT_TRUE(node.replied(token));
    EXPECT_EQ(node.outcome(token).code, OutcomeCode::kStorageReadOnly);
  }
  const ClientToken read = node.submit(Node::read(1));
  ASSERT_TRUE(node.replied(read));
  EXPECT_EQ(text(node.outcome(read).state.siblings[0].value), "v");
}

TEST(StorageFault, ForwardedWritesAreRefused) {
  Node node;
  node.shard().set_storage(StorageFault::kFailing);
  EXPECT_EQ(reply_to_forwarded(node, Node::put("w")).status, ForwardStatus::kRefused);
}

TEST(StorageFault, SoleReplicaReturnsTheErrorUntilRecovery) {
  Node node({1});
  node.shard().set_storage(StorageFault::kFull);
  const auto result_of = [&node](const Operation& write) {
    const ClientToken token = node.submit(write);
    node.pass_ms(50);
    return node.outcome(token).code;
  };
  EXPECT_EQ(result_of(Node::set("v")), OutcomeCode::kStorageFull);
  EXPECT_EQ(result_of(Node::put("v")), OutcomeCode::kStorageFull);
  EXPECT_TRUE(node.ports.stores.empty());
  node.shard().set_storage(StorageFault::kNone);
  EXPECT_EQ(result_of(Node::set("v")), OutcomeCode::kOk);
  EXPECT_EQ(text(node.ports.held("k").siblings[0].value), "v");
}

TEST(StorageFault, FailedLocalReadIsForwarded) {
  Node node;
  node.ports.load_status = LoadStatus::kPending;
  const ClientToken token = node.submit(Node::read(1));
  ASSERT_EQ(node.ports.loads.size(), 1U);
  node.shard().loaded(node.ports.loads[0].token, LoadStatus::kFailed, State{}, node.now);
  const std::vector<Sent> passed = node.ports.take<Forward>();
  ASSERT_EQ(passed.size(), 1U);
  EXPECT_EQ(node.replica_state(), core::ReplicaState::kBootstrapped);
  answer_forward(node, passed[0], ForwardStatus::kRefused);
  answer_forward(node, node.ports.take<Forward>().at(0), ForwardStatus::kRefused);
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kStorageFailed);
}

}  // namespace
}  // namespace kindred

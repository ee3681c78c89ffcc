#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

namespace kindred {
namespace {

using namespace node_test;

void answer_forward(Node& node, const Sent& passed, ForwardStatus status, const Outcome* outcome) {
  node.shard().receive(passed.to, ForwardReply{passed.as<Forward>()->id, status, outcome},
                       node.now);
}

TEST(Forward, ANodeWithoutAReplicaAsksAnOwner) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::put("v"));
  const std::vector<Sent> passed = node.ports.take<Forward>();
  ASSERT_EQ(passed.size(), 1U);
  EXPECT_EQ(passed[0].to, 2U);
  EXPECT_EQ(text(passed[0].as<Forward>()->operation->value), "v");
  EXPECT_TRUE(node.ports.stores.empty());
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_forward(node, passed[0], ForwardStatus::kDone, &outcome);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).integer, 7);
}

TEST(Forward, TriesTheNextReplicaAfterARefusal) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::put("v"));
  for (NodeId expected : {NodeId{2}, NodeId{3}, NodeId{4}}) {
    const std::vector<Sent> passed = node.ports.take<Forward>();
    ASSERT_EQ(passed.size(), 1U);
    EXPECT_EQ(passed[0].to, expected);
    answer_forward(node, passed[0], ForwardStatus::kRefused, nullptr);
  }
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoReplicas);
}

// The client's next write must be ordered after its forwarded write.
TEST(Forward, LocalWriteIsNewerThanAnEarlierForwardedWrite) {
  Node node;
  node.shard().set_storage(StorageFault::kReadOnly);
  node.submit(Node::put("forwarded"));
  node.shard().set_storage(StorageFault::kNone);
  Outcome outcome;
  outcome.applied = true;
  outcome.dot = {stamp_at_ms(node.now.cluster_ms + 5000), 77};
  answer_forward(node, node.ports.take<Forward>().at(0), ForwardStatus::kDone, &outcome);
  const ClientToken token = node.submit(Node::put("v"));
  node.ack(node.ports.take<Replicate>().at(0));
  ASSERT_TRUE(node.replied(token));
  EXPECT_GT(node.outcome(token).dot.stamp, outcome.dot.stamp);
}

TEST(Forward, ANodeThatYieldsCoordinatesOnlyWhatNobodyElseCan) {
  Node node({1, 2, 3});
  node.shard().yield();
  const ClientToken token = node.submit(Node::put("v"));
  for (NodeId expected : {NodeId{2}, NodeId{3}}) {
    const std::vector<Sent> passed = node.ports.take<Forward>();
    ASSERT_EQ(passed.size(), 1U);
    EXPECT_EQ(passed[0].to, expected);
    EXPECT_TRUE(node.ports.stores.empty());
    answer_forward(node, passed[0], ForwardStatus::kRefused, nullptr);
  }
  EXPECT_EQ(node.ports.stores.size(), 1U) << "both refused";
  const std::vector<Sent> writes = node.ports.take<Replicate>();
  ASSERT_EQ(writes.size(), 2U) << "it is a replica still";
  node.ack(writes[0]);
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOk);
  const Operation operation = Node::put("v");
  node.shard().receive(4, Forward{99, kEpoch, &operation}, node.now);
  const std::vector<Sent> replies = node.ports.take<ForwardReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].as<ForwardReply>()->status, ForwardStatus::kRefused);
}

// A replica that has just joined may not yet see the peers that the forwarding node sees.
TEST(Forward, IsRefusedByAReplicaWithoutAQuorum) {
  Node node;
  node.shard().set_alive(2, false, node.now);
  node.shard().set_alive(3, false, node.now);
  for (const bool modifies : {false, true}) {
    const Operation operation = modifies ? Node::modify(Modification::kDelete) : Node::set("v");
    node.shard().receive(4, Forward{99, kEpoch, &operation}, node.now);
    const std::vector<Sent> replies = node.ports.take<ForwardReply>();
    ASSERT_EQ(replies.size(), 1U);
    EXPECT_EQ(replies[0].as<ForwardReply>()->status, ForwardStatus::kRefused);
  }
  EXPECT_TRUE(node.ports.stores.empty());
}

// Pipelined SETs are forwarded together only if W is below a majority.
TEST(Forward, RefusedSetIsNotRetriedAfterItsSuccessorRan) {
  Node node({2, 3, 4});
  Operation set = Node::set("v");
  set.quorum.w = 1;
  const ClientToken first = node.submit(set, 1);
  node.submit(set, 1);
  const std::vector<Sent> passed = node.ports.take<Forward>();
  ASSERT_EQ(passed.size(), 2U);
  Outcome outcome;
  outcome.applied = true;
  answer_forward(node, passed[0], ForwardStatus::kRefused, nullptr);
  answer_forward(node, passed[1], ForwardStatus::kDone, &outcome);
  node.shard().wake_clients(node.now);
  EXPECT_TRUE(node.ports.take<Forward>().empty());
  EXPECT_NE(node.outcome(first).code, OutcomeCode::kOk);
}

TEST(Forward, IsNeverForwardedAgain) {
  Node node({2, 3, 4});
  const Operation operation = Node::put("v");
  node.shard().receive(4, Forward{99, kEpoch, &operation}, node.now);
  EXPECT_TRUE(node.ports.take<Forward>().empty());
  const std::vector<Sent> replies = node.ports.take<ForwardReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].to, 4U);
  EXPECT_EQ(replies[0].as<ForwardReply>()->id, 99U);
  EXPECT_EQ(replies[0].as<ForwardReply>()->status, ForwardStatus::kRefused);
}

TEST(Forward, AnOwnerRunsItAndAnswersTheForwarder) {
  Node node;
  const Operation operation = Node::put("v");
  node.shard().receive(4, Forward{99, kEpoch, &operation}, node.now);
  node.ack(node.ports.take<Replicate>()[0]);
  const std::vector<Sent> replies = node.ports.take<ForwardReply>();
  ASSERT_EQ(replies.size(), 1U);
  ASSERT_NE(replies[0].as<ForwardReply>()->outcome, nullptr);
  EXPECT_EQ(replies[0].as<ForwardReply>()->outcome->code, OutcomeCode::kOk);
}

TEST(Forward, CoordinatorFailureFailsWritesAndRetriesReads) {
  Node node({2, 3, 4});
  const ClientToken write = node.submit(Node::operation(OpKind::kPut, "v"));
  const ClientToken read = node.submit(Node::read());
  node.ports.take<Forward>();
  node.shard().set_alive(2, false, node.now);
  EXPECT_EQ(node.outcome(write).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_FALSE(node.replied(read));
  const std::vector<Sent> moved = node.ports.take<Forward>();
  ASSERT_EQ(moved.size(), 1U);
  EXPECT_EQ(moved[0].to, 3U);
}

/// This node holds no replica and forwards its requests. The first replica, node 2, hangs.
class UnresponsivePeerTest : public ::testing::Test {
 protected:
  static constexpr uint64_t kTimeoutMs = core::Peers::kUnresponsiveUs / 1000;

  UnresponsivePeerTest() { first_ = pass(Node::operation(OpKind::kPut, "v")); }

  /// Submits the operation and returns the message that forwards it.
  Sent pass(const Operation& operation) {
    token_ = node_.submit(operation);
    return node_.ports.take<Forward>().at(0);
  }

  Node node_{{2, 3, 4}};
  ClientToken token_ = 0;
  Sent first_;
};

TEST_F(UnresponsivePeerTest, IsAskedLastOnceARequestWaitsForItTooLong) {
  node_.pass_ms(kTimeoutMs / 2);
  EXPECT_EQ(pass(Node::put("w")).to, 2U) << "slow yet";
  node_.pass_ms(kTimeoutMs / 2 + 2 * shard::Shard::kTickMs);
  EXPECT_EQ(pass(Node::put("x")).to, 3U);
  EXPECT_EQ(pass(Node::read()).to, 3U);
  node_.shard().set_alive(3, false, node_.now);
  node_.shard().set_alive(4, false, node_.now);
  node_.ports.take<Forward>();  // Discard the retry of the read.
  EXPECT_EQ(pass(Node::put("y")).to, 2U) << "nobody else is left";
}

TEST_F(UnresponsivePeerTest, IsAskedAsBeforeOnceItAnswersAnything) {
  node_.pass_ms(kTimeoutMs + 2 * shard::Shard::kTickMs);
  ASSERT_EQ(pass(Node::put("w")).to, 3U);
  const Outcome outcome;
  answer_forward(node_, first_, ForwardStatus::kDone, &outcome);
  Operation set = Node::set("x");  // Unlike a DPUT, it does not avoid a replica that was slow.
  set.quorum.w = 1;
  EXPECT_EQ(pass(set).to, 2U);
}

TEST_F(UnresponsivePeerTest, IsAskedAgainAfterAWhile) {
  node_.pass_ms(kTimeoutMs + 2 * shard::Shard::kTickMs);
  ASSERT_EQ(pass(Node::put("w")).to, 3U);
  node_.pass_ms(4000);
  EXPECT_EQ(pass(Node::put("x")).to, 2U);
}

TEST_F(UnresponsivePeerTest, OnlyReadsAreRetriedElsewhere) {
  const ClientToken write = token_;
  EXPECT_EQ(pass(Node::read()).to, 2U);
  node_.pass_ms(kTimeoutMs + 2 * shard::Shard::kTickMs);
  const std::vector<Sent> moved = node_.ports.take<Forward>();
  ASSERT_EQ(moved.size(), 1U) << "the write may be under way there";
  EXPECT_EQ(moved[0].to, 3U);
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_forward(node_, moved[0], ForwardStatus::kDone, &outcome);
  ASSERT_TRUE(node_.replied(token_));
  EXPECT_EQ(node_.outcome(token_).integer, 7);
  EXPECT_FALSE(node_.replied(write));
  answer_forward(node_, first_, ForwardStatus::kDone, &outcome);
  EXPECT_TRUE(node_.replied(write));
}

TEST_F(UnresponsivePeerTest, LateReplyCompletesARetriedRead) {
  const Sent read = pass(Node::read());
  node_.pass_ms(kTimeoutMs + 2 * shard::Shard::kTickMs);
  const std::vector<Sent> moved = node_.ports.take<Forward>();
  ASSERT_EQ(moved.size(), 1U);
  Outcome failed;
  failed.code = OutcomeCode::kNoQuorumRead;
  answer_forward(node_, read, ForwardStatus::kDone, &failed);
  answer_forward(node_, read, ForwardStatus::kRefused, nullptr);
  EXPECT_FALSE(node_.replied(token_)) << "the next one may know better";
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_forward(node_, read, ForwardStatus::kDone, &outcome);
  ASSERT_TRUE(node_.replied(token_));
  EXPECT_EQ(node_.outcome(token_).integer, 7);
  answer_forward(node_, moved[0], ForwardStatus::kDone, &outcome);
  EXPECT_TRUE(node_.ports.take<Forward>().empty());
}

TEST(Forward, SlowRefusalDoesNotPenalizeTheNextReplica) {
  Node node({2, 3, 4});
  node.submit(Node::put("v"));
  node.pass_ms(core::Peers::kUnresponsiveUs / 1000 - 2 * shard::Shard::kTickMs);
  answer_forward(node, node.ports.take<Forward>()[0], ForwardStatus::kRefused, nullptr);
  node.pass_ms(4 * shard::Shard::kTickMs);
  answer_forward(node, node.ports.take<Forward>()[0], ForwardStatus::kRefused, nullptr);
  node.ports.take<Forward>();
  for (NodeId expected : {NodeId{2}, NodeId{3}}) {
    node.submit(Node::put("w"));
    const Sent passed = node.ports.take<Forward>().at(0);
    EXPECT_EQ(passed.to, expected);
    node.shard().set_alive(expected, false, node.now);
    node.ports.take<Forward>();
  }
}

TEST(Forward, IgnoresAReplyFromTheWrongNode) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::put("v"));
  const std::vector<Sent> passed = node.ports.take<Forward>();
  const Outcome outcome;
  node.shard().receive(3, ForwardReply{passed[0].as<Forward>()->id, ForwardStatus::kDone, &outcome},
                       node.now);
  EXPECT_FALSE(node.replied(token));
}

TEST(Drain, RefusesNewRequestsAndEndsRunningOnes) {
  Node node;
  const ClientToken running = node.submit(Node::put("v"));
  node.shard().drain();
  EXPECT_EQ(node.outcome(node.submit(Node::put("w"))).code, OutcomeCode::kOverloaded);
  const Operation operation = Node::put("x");
  node.shard().receive(4, Forward{99, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.take<ForwardReply>()[0].as<ForwardReply>()->status, ForwardStatus::kRefused);
  node.ack(node.ports.take<Replicate>()[0]);
  EXPECT_EQ(node.outcome(running).code, OutcomeCode::kOk);
}

TEST(Overload, IsRefusedPromptly) {
  core::ShardConfig config = Node::default_config();
  config.operations_max = 2;
  Node node({1, 2, 3}, config);
  node.submit(Node::set("a"));
  node.submit(Node::set("b"));
  const ClientToken token = node.submit(Node::set("c"));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOverloaded);
  EXPECT_EQ(node.shard().metrics().overload_refusals, 1U);
}

// Without the cluster time, the node would compute expiry times from its own clock.
TEST(Forward, IsRefusedUntilTheClockIsSynchronized) {
  core::ShardConfig sloppy = Node::default_config();
  sloppy.quorum.sloppy = SloppyQuorum::kYes;
  Node node({1, 2, 3}, sloppy);
  node.shard().set_knows_time(false);
  Operation operation = Node::set("v");
  node.shard().receive(2, Forward{99, kEpoch, &operation}, node.now);
  const std::vector<Sent> replies = node.ports.take<ForwardReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].as<ForwardReply>()->status, ForwardStatus::kRefused);
  EXPECT_TRUE(node.ports.stores.empty());
  node.shard().set_knows_time(true);
  node.shard().receive(2, Forward{100, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.stores.size(), 1U);
}

TEST(Forward, StrictQuorumAsksForARetryUntilTheClockIsSynchronized) {
  Node node;
  node.shard().set_knows_time(false);
  Operation operation = Node::set("v");
  node.shard().receive(2, Forward{99, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.take<ForwardReply>().at(0).as<ForwardReply>()->status,
            ForwardStatus::kBehind);
  EXPECT_TRUE(node.ports.stores.empty());
}

}  // namespace
}  // namespace kindred

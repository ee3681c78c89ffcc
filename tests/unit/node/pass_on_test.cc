#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

namespace kindred {
namespace {

using namespace node_test;

void answer_pass_on(Node& node, const Sent& passed, PassOnStatus status, const Outcome* outcome) {
  node.shard().receive(passed.to, PassOnReply{passed.as<PassOn>()->id, status, outcome}, node.now);
}

TEST(PassOn, ANodeWithoutAReplicaAsksAnOwner) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::set("v"));
  const std::vector<Sent> passed = node.ports.take<PassOn>();
  ASSERT_EQ(passed.size(), 1U);
  EXPECT_EQ(passed[0].to, 2U);
  EXPECT_EQ(text(passed[0].as<PassOn>()->operation->value), "v");
  EXPECT_TRUE(node.ports.stores.empty());
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_pass_on(node, passed[0], PassOnStatus::kDone, &outcome);
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).integer, 7);
}

TEST(PassOn, TriesTheNextReplicaAfterARefusal) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::set("v"));
  for (NodeId expected : {NodeId{2}, NodeId{3}, NodeId{4}}) {
    const std::vector<Sent> passed = node.ports.take<PassOn>();
    ASSERT_EQ(passed.size(), 1U);
    EXPECT_EQ(passed[0].to, expected);
    answer_pass_on(node, passed[0], PassOnStatus::kRefused, nullptr);
  }
  ASSERT_TRUE(node.replied(token));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoReplicas);
}

// The client's next write must be ordered after its forwarded write.
TEST(PassOn, LocalWriteIsNewerThanAnEarlierForwardedWrite) {
  Node node;
  node.shard().set_storage(StorageTrouble::kReadOnly);
  node.submit(Node::set("forwarded"));
  node.shard().set_storage(StorageTrouble::kNone);
  Outcome outcome;
  outcome.applied = true;
  outcome.dot = {stamp_at_ms(node.now.cluster_ms + 5000), 77};
  answer_pass_on(node, node.ports.take<PassOn>().at(0), PassOnStatus::kDone, &outcome);
  const ClientToken token = node.submit(Node::set("v"));
  node.ack(node.ports.take<Replicate>().at(0));
  ASSERT_TRUE(node.replied(token));
  EXPECT_GT(node.outcome(token).dot.stamp, outcome.dot.stamp);
}

TEST(PassOn, ANodeThatYieldsCoordinatesOnlyWhatNobodyElseCan) {
  Node node({1, 2, 3});
  node.shard().yield();
  const ClientToken token = node.submit(Node::set("v"));
  for (NodeId expected : {NodeId{2}, NodeId{3}}) {
    const std::vector<Sent> passed = node.ports.take<PassOn>();
    ASSERT_EQ(passed.size(), 1U);
    EXPECT_EQ(passed[0].to, expected);
    EXPECT_TRUE(node.ports.stores.empty());
    answer_pass_on(node, passed[0], PassOnStatus::kRefused, nullptr);
  }
  EXPECT_EQ(node.ports.stores.size(), 1U) << "both refused";
  const std::vector<Sent> writes = node.ports.take<Replicate>();
  ASSERT_EQ(writes.size(), 2U) << "it is a replica still";
  node.ack(writes[0]);
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOk);
  const Operation operation = Node::set("v");
  node.shard().receive(4, PassOn{99, kEpoch, &operation}, node.now);
  const std::vector<Sent> replies = node.ports.take<PassOnReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].as<PassOnReply>()->status, PassOnStatus::kRefused);
}

// A replica that has just joined may not yet see the peers that the forwarding node sees.
TEST(PassOn, IsRefusedByAReplicaWithoutAQuorum) {
  Node node;
  node.shard().set_alive(2, false, node.now);
  node.shard().set_alive(3, false, node.now);
  for (const bool modifies : {false, true}) {
    const Operation operation = modifies ? Node::modify(Modification::kDelete) : Node::set("v");
    node.shard().receive(4, PassOn{99, kEpoch, &operation}, node.now);
    const std::vector<Sent> replies = node.ports.take<PassOnReply>();
    ASSERT_EQ(replies.size(), 1U);
    EXPECT_EQ(replies[0].as<PassOnReply>()->status, PassOnStatus::kRefused);
  }
  EXPECT_TRUE(node.ports.stores.empty());
}

// Pipelined SETs are forwarded together only if W is below a majority.
TEST(PassOn, RefusedSetIsNotRetriedAfterItsSuccessorRan) {
  Node node({2, 3, 4});
  Operation set = Node::set("v");
  set.quorum.w = 1;
  const ClientToken first = node.submit(set, 1);
  node.submit(set, 1);
  const std::vector<Sent> passed = node.ports.take<PassOn>();
  ASSERT_EQ(passed.size(), 2U);
  Outcome outcome;
  outcome.applied = true;
  answer_pass_on(node, passed[0], PassOnStatus::kRefused, nullptr);
  answer_pass_on(node, passed[1], PassOnStatus::kDone, &outcome);
  node.shard().wake_clients(node.now);
  EXPECT_TRUE(node.ports.take<PassOn>().empty());
  EXPECT_NE(node.outcome(first).code, OutcomeCode::kOk);
}

TEST(PassOn, IsNeverForwardedAgain) {
  Node node({2, 3, 4});
  const Operation operation = Node::set("v");
  node.shard().receive(4, PassOn{99, kEpoch, &operation}, node.now);
  EXPECT_TRUE(node.ports.take<PassOn>().empty());
  const std::vector<Sent> replies = node.ports.take<PassOnReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].to, 4U);
  EXPECT_EQ(replies[0].as<PassOnReply>()->id, 99U);
  EXPECT_EQ(replies[0].as<PassOnReply>()->status, PassOnStatus::kRefused);
}

TEST(PassOn, AnOwnerRunsItAndAnswersTheForwarder) {
  Node node;
  const Operation operation = Node::set("v");
  node.shard().receive(4, PassOn{99, kEpoch, &operation}, node.now);
  node.ack(node.ports.take<Replicate>()[0]);
  const std::vector<Sent> replies = node.ports.take<PassOnReply>();
  ASSERT_EQ(replies.size(), 1U);
  ASSERT_NE(replies[0].as<PassOnReply>()->outcome, nullptr);
  EXPECT_EQ(replies[0].as<PassOnReply>()->outcome->code, OutcomeCode::kOk);
}

TEST(PassOn, CoordinatorFailureFailsWritesAndRetriesReads) {
  Node node({2, 3, 4});
  const ClientToken write = node.submit(Node::operation(OpKind::kPut, "v"));
  const ClientToken read = node.submit(Node::read());
  node.ports.take<PassOn>();
  node.shard().set_alive(2, false, node.now);
  EXPECT_EQ(node.outcome(write).code, OutcomeCode::kNoQuorumWrite);
  EXPECT_FALSE(node.replied(read));
  const std::vector<Sent> moved = node.ports.take<PassOn>();
  ASSERT_EQ(moved.size(), 1U);
  EXPECT_EQ(moved[0].to, 3U);
}

/// This node holds no replica and forwards its requests. The first replica, node 2, hangs.
class SilentPeer : public ::testing::Test {
 protected:
  static constexpr uint64_t kPatienceMs = SilentPeers::kPatienceUs / 1000;

  SilentPeer() { first_ = pass(Node::operation(OpKind::kPut, "v")); }

  /// Submits the operation and returns the message that forwards it.
  Sent pass(const Operation& operation) {
    token_ = node_.submit(operation);
    return node_.ports.take<PassOn>().at(0);
  }

  Node node_{{2, 3, 4}};
  ClientToken token_ = 0;
  Sent first_;
};

TEST_F(SilentPeer, IsAskedLastOnceARequestWaitsForItTooLong) {
  node_.pass_ms(kPatienceMs / 2);
  EXPECT_EQ(pass(Node::set("w")).to, 2U) << "slow yet";
  node_.pass_ms(kPatienceMs / 2 + 2 * Shard::kTickMs);
  EXPECT_EQ(pass(Node::set("x")).to, 3U);
  EXPECT_EQ(pass(Node::read()).to, 3U);
  node_.shard().set_alive(3, false, node_.now);
  node_.shard().set_alive(4, false, node_.now);
  node_.ports.take<PassOn>();  // Discard the retry of the read.
  EXPECT_EQ(pass(Node::set("y")).to, 2U) << "nobody else is left";
}

TEST_F(SilentPeer, IsAskedAsBeforeOnceItAnswersAnything) {
  node_.pass_ms(kPatienceMs + 2 * Shard::kTickMs);
  ASSERT_EQ(pass(Node::set("w")).to, 3U);
  const Outcome outcome;
  answer_pass_on(node_, first_, PassOnStatus::kDone, &outcome);
  EXPECT_EQ(pass(Node::set("x")).to, 2U);
}

TEST_F(SilentPeer, IsAskedAgainAfterAWhile) {
  node_.pass_ms(kPatienceMs + 2 * Shard::kTickMs);
  ASSERT_EQ(pass(Node::set("w")).to, 3U);
  node_.pass_ms(4000);
  EXPECT_EQ(pass(Node::set("x")).to, 2U);
}

TEST_F(SilentPeer, OnlyReadsAreRetriedElsewhere) {
  const ClientToken write = token_;
  EXPECT_EQ(pass(Node::read()).to, 2U);
  node_.pass_ms(kPatienceMs + 2 * Shard::kTickMs);
  const std::vector<Sent> moved = node_.ports.take<PassOn>();
  ASSERT_EQ(moved.size(), 1U) << "the write may be under way there";
  EXPECT_EQ(moved[0].to, 3U);
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_pass_on(node_, moved[0], PassOnStatus::kDone, &outcome);
  ASSERT_TRUE(node_.replied(token_));
  EXPECT_EQ(node_.outcome(token_).integer, 7);
  EXPECT_FALSE(node_.replied(write));
  answer_pass_on(node_, first_, PassOnStatus::kDone, &outcome);
  EXPECT_TRUE(node_.replied(write));
}

TEST_F(SilentPeer, LateReplyCompletesARetriedRead) {
  const Sent read = pass(Node::read());
  node_.pass_ms(kPatienceMs + 2 * Shard::kTickMs);
  const std::vector<Sent> moved = node_.ports.take<PassOn>();
  ASSERT_EQ(moved.size(), 1U);
  Outcome failed;
  failed.code = OutcomeCode::kNoQuorumRead;
  answer_pass_on(node_, read, PassOnStatus::kDone, &failed);
  answer_pass_on(node_, read, PassOnStatus::kRefused, nullptr);
  EXPECT_FALSE(node_.replied(token_)) << "the next one may know better";
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = 7;
  answer_pass_on(node_, read, PassOnStatus::kDone, &outcome);
  ASSERT_TRUE(node_.replied(token_));
  EXPECT_EQ(node_.outcome(token_).integer, 7);
  answer_pass_on(node_, moved[0], PassOnStatus::kDone, &outcome);
  EXPECT_TRUE(node_.ports.take<PassOn>().empty());
}

TEST(PassOn, SlowRefusalDoesNotPenalizeTheNextReplica) {
  Node node({2, 3, 4});
  node.submit(Node::set("v"));
  node.pass_ms(SilentPeers::kPatienceUs / 1000 - 2 * Shard::kTickMs);
  answer_pass_on(node, node.ports.take<PassOn>()[0], PassOnStatus::kRefused, nullptr);
  node.pass_ms(4 * Shard::kTickMs);
  answer_pass_on(node, node.ports.take<PassOn>()[0], PassOnStatus::kRefused, nullptr);
  node.ports.take<PassOn>();
  for (NodeId expected : {NodeId{2}, NodeId{3}}) {
    node.submit(Node::set("w"));
    const Sent passed = node.ports.take<PassOn>().at(0);
    EXPECT_EQ(passed.to, expected);
    node.shard().set_alive(expected, false, node.now);
    node.ports.take<PassOn>();
  }
}

TEST(PassOn, IgnoresAReplyFromTheWrongNode) {
  Node node({2, 3, 4});
  const ClientToken token = node.submit(Node::set("v"));
  const std::vector<Sent> passed = node.ports.take<PassOn>();
  const Outcome outcome;
  node.shard().receive(3, PassOnReply{passed[0].as<PassOn>()->id, PassOnStatus::kDone, &outcome},
                       node.now);
  EXPECT_FALSE(node.replied(token));
}

TEST(Drain, RefusesNewRequestsAndEndsRunningOnes) {
  Node node;
  const ClientToken running = node.submit(Node::set("v"));
  node.shard().drain();
  EXPECT_EQ(node.outcome(node.submit(Node::set("w"))).code, OutcomeCode::kOverloaded);
  const Operation operation = Node::set("x");
  node.shard().receive(4, PassOn{99, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.take<PassOnReply>()[0].as<PassOnReply>()->status, PassOnStatus::kRefused);
  node.ack(node.ports.take<Replicate>()[0]);
  EXPECT_EQ(node.outcome(running).code, OutcomeCode::kOk);
}

TEST(Overload, IsRefusedPromptly) {
  ShardConfig config = Node::default_config();
  config.operations_max = 2;
  Node node({1, 2, 3}, config);
  node.submit(Node::set("a"));
  node.submit(Node::set("b"));
  const ClientToken token = node.submit(Node::set("c"));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOverloaded);
  EXPECT_EQ(node.shard().metrics().overload_refusals, 1U);
}

// Without the cluster time, the node would compute expiry times from its own clock.
TEST(PassOn, IsRefusedUntilTheClockIsSynchronized) {
  ShardConfig sloppy = Node::default_config();
  sloppy.quorum.is_sloppy = true;
  Node node({1, 2, 3}, sloppy);
  node.shard().set_knows_time(false);
  Operation operation = Node::set("v");
  node.shard().receive(2, PassOn{99, kEpoch, &operation}, node.now);
  const std::vector<Sent> replies = node.ports.take<PassOnReply>();
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].as<PassOnReply>()->status, PassOnStatus::kRefused);
  EXPECT_TRUE(node.ports.stores.empty());
  node.shard().set_knows_time(true);
  node.shard().receive(2, PassOn{100, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.stores.size(), 1U);
}

TEST(PassOn, StrictQuorumAsksForARetryUntilTheClockIsSynchronized) {
  Node node;
  node.shard().set_knows_time(false);
  Operation operation = Node::set("v");
  node.shard().receive(2, PassOn{99, kEpoch, &operation}, node.now);
  EXPECT_EQ(node.ports.take<PassOnReply>().at(0).as<PassOnReply>()->status, PassOnStatus::kBehind);
  EXPECT_TRUE(node.ports.stores.empty());
}

}  // namespace
}  // namespace kindred

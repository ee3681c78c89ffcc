#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/element_request.h"
#include "tests/unit/node/node.h"

// What copies answer to looks of other coordinators, and to the writes that follow them.

namespace kindred {
namespace {

using namespace node_test;

constexpr NodeId kAsker = 2;
constexpr NodeId kOther = 3;

Dot dot_at(const Node& node, int64_t ms, ActorId actor = 77) {
  return {stamp_ms_from(node.now, ms), actor};
}

void look(Node& node, NodeId from, const Dot& dot, MessageId id = 5, Stamp gap = 0) {
  const LookedKey key{Node::key("k"), 0};
  Look message;
  message.id = id;
  message.epoch = node.epoch();
  message.dot = dot;
  message.keys = {&key, 1};
  message.gap = gap;
  node.shard().receive(from, message, node.now);
}

/// The last answer to a look; null where none came.
const LookReply* answer(std::vector<Sent>& kept, Node& node) {
  kept = node.ports.take<LookReply>();
  return kept.empty() ? nullptr : kept.back().as<LookReply>();
}

AckStatus write(Node& node, NodeId from, const Dot& dot, std::string_view value) {
  const std::string record = node.ports.records.add(register_state(dot, value));
  const RangeEntry entry{Node::key("k"), record};
  LookedWrite message;
  message.id = 6;
  message.epoch = node.epoch();
  message.dot = dot;
  message.entries = {&entry, 1};
  node.shard().receive(from, message, node.now);
  return node.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status;
}

class LookAtACopy : public ::testing::Test {
 protected:
  Node node_;
  std::vector<Sent> kept_;
};

TEST_F(LookAtACopy, TellsWhatItHoldsAndKeepsTheDotInMind) {
  const State held = some_state(node_);
  node_.ports.hold("k", held);
  look(node_, kAsker, dot_at(node_, 0));
  const LookReply* reply = answer(kept_, node_);
  ASSERT_NE(reply, nullptr);
  EXPECT_TRUE(reply->is_told);
  EXPECT_TRUE(reply->higher.is_zero());
  State told;
  ASSERT_TRUE(node_.ports.records.read(reply->held[0].record, &told));
  EXPECT_EQ(told, held);
  EXPECT_EQ(write(node_, kAsker, dot_at(node_, 0), "w"), AckStatus::kStored);
}

TEST_F(LookAtACopy, IsRefusedBelowWhatTheCopyHoldsOrWasTold) {
  node_.ports.hold("k", some_state(node_));
  look(node_, kAsker, dot_at(node_, -50));
  EXPECT_EQ(answer(kept_, node_)->higher, some_state(node_).highest_dot());
  look(node_, kAsker, dot_at(node_, 10));
  EXPECT_TRUE(answer(kept_, node_)->higher.is_zero());
  node_.pass_ms(30);
  look(node_, kOther, dot_at(node_, -22));
  EXPECT_EQ(answer(kept_, node_)->higher, dot_at(node_, 10 - 30));
}

TEST_F(LookAtACopy, IsRefusedWhereAnotherDotLiesAmongItsElements) {
  const Dot told = dot_at(node_, 10);
  look(node_, kAsker, told);
  EXPECT_TRUE(answer(kept_, node_)->higher.is_zero());
  node_.pass_ms(30);
  const Dot above{told.stamp + 5, told.actor + 1};
  look(node_, kOther, above, 6, 5);
  EXPECT_EQ(answer(kept_, node_)->higher, told);
  look(node_, kOther, above, 7, 4);
  EXPECT_TRUE(answer(kept_, node_)->higher.is_zero());
}

TEST(LookForElements, AsksForAStampForEach) {
  Node node({1, 2, 3});
  ElementRequest request;
  request.what = ElementRequest::What::kPut;
  request.arguments = {"a", "1", "b", "2"};
  node.submit(Node::modify(Modification::kElements, 0, encode_request(request)));
  const std::vector<Sent> looks = node.ports.take<Look>();
  ASSERT_FALSE(looks.empty());
  EXPECT_GE(looks[0].as<Look>()->gap, 2U);
}

TEST_F(LookAtACopy, OutrunsTheWritesOfEarlierLooks) {
  look(node_, kAsker, dot_at(node_, 0));
  node_.pass_ms(30);
  look(node_, kOther, dot_at(node_, 0));
  const Dot earlier = dot_at(node_, -30);
  EXPECT_EQ(write(node_, kAsker, earlier, "early"), AckStatus::kOutrun);
  EXPECT_TRUE(node_.ports.held("k").never_written());
  EXPECT_EQ(write(node_, kOther, dot_at(node_, 0), "late"), AckStatus::kStored);
  EXPECT_EQ(write(node_, kOther, dot_at(node_, 0), "late"), AckStatus::kStored) << "once more";
}

TEST_F(LookAtACopy, WaitsForTheWriteOfAnother) {
  look(node_, kAsker, dot_at(node_, 0));
  ASSERT_NE(answer(kept_, node_), nullptr);
  look(node_, kOther, dot_at(node_, 1));
  EXPECT_EQ(answer(kept_, node_), nullptr);
  EXPECT_EQ(write(node_, kAsker, dot_at(node_, 0), "w"), AckStatus::kStored);
  const LookReply* reply = answer(kept_, node_);
  ASSERT_NE(reply, nullptr);
  State told;
  ASSERT_TRUE(node_.ports.records.read(reply->held[0].record, &told));
  EXPECT_EQ(text(told.siblings.at(0).value), "w");
  look(node_, kAsker, dot_at(node_, 2));
  EXPECT_EQ(answer(kept_, node_), nullptr);
  node_.pass_ms(30);
  EXPECT_NE(answer(kept_, node_), nullptr) << "it may never come";
}

// The SET is acknowledged, and then the computed value comes with a higher dot: it would be hidden.
TEST_F(LookAtACopy, IsToldToPlainWritesToo) {
  look(node_, kAsker, dot_at(node_, 5));
  const std::string record =
      node_.ports.records.add(register_state({stamp_ms_from(node_.now, -5), 9}, "set"));
  Replicate set;
  set.id = 8;
  set.epoch = node_.epoch();
  set.key = Node::key("k");
  set.record = record;
  node_.shard().receive(kOther, set, node_.now);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->highest, dot_at(node_, 5));
}

TEST_F(LookAtACopy, OutrunsThatNodesOwnLookToo) {
  node_.submit(Node::modify(Modification::kIncrement, 1));
  const std::vector<Sent> own = node_.ports.take<Look>();
  const Dot higher = dot_at(node_, 5);
  look(node_, kOther, higher);
  node_.pass_ms(30);
  ASSERT_NE(answer(kept_, node_), nullptr);
  node_.answer_look(own.at(0), {State{}});
  EXPECT_TRUE(node_.ports.stores.empty());
  node_.pass_ms(30);
  const std::vector<Sent> again = node_.ports.take<Look>();
  ASSERT_EQ(again.size(), 1U);
  EXPECT_GT(again[0].as<Look>()->dot, higher);
}

TEST(LookAtManyKeys, ADotThatIsDroppedStillOutrunsEarlierWrites) {
  ShardConfig config = Node::default_config();
  config.told_keys_max = 8;
  Node node({1, 2, 3}, config);
  look(node, kAsker, dot_at(node, 0));
  for (size_t i = 0; i < config.told_keys_max; ++i) {
    const std::string name = "other" + std::to_string(i);
    const LookedKey key{Node::key(name), 0};
    node.shard().receive(kAsker, Look{7, kEpoch, dot_at(node, 1), {&key, 1}}, node.now);
  }
  EXPECT_EQ(write(node, kOther, dot_at(node, -1), "early"), AckStatus::kOutrun);
}

TEST(LookAfterAStart, ReckonsWithDotsThatWereToldBefore) {
  ShardConfig config = Node::default_config();
  config.has_run_before = true;
  Node node({1, 2, 3}, config);
  std::vector<Sent> kept;
  look(node, kAsker, dot_at(node, 500));
  EXPECT_GT(answer(kept, node)->higher.stamp, stamp_ms_from(node.now, 500));
  node.pass_ms(1500);
  look(node, kAsker, dot_at(node, 0));
  EXPECT_TRUE(answer(kept, node)->higher.is_zero());
}

TEST(LookAfterAFill, ReckonsWithDotsThatItsSourcesWereTold) {
  Node node;
  std::vector<Sent> kept;
  look(node, kAsker, dot_at(node, 0));
  ASSERT_TRUE(answer(kept, node)->higher.is_zero());
  node.shard().found_corrupt(Node::key("other"));
  ASSERT_EQ(node.copy_state(), CopyState::kFilling);
  for (int pages = 0; pages < 3 && node.copy_state() != CopyState::kWhole; ++pages) {
    node.pass_ms(5);
    for (const Sent& asked : range_requests(node)) {
      answer_range(node, asked, {}, /*done=*/true);
    }
    node.pass_ms(5);
  }
  ASSERT_EQ(node.copy_state(), CopyState::kWhole);
  look(node, kAsker, dot_at(node, 0));
  EXPECT_GT(answer(kept, node)->higher.stamp, stamp_ms_from(node.now, 500));
}

}  // namespace
}  // namespace kindred

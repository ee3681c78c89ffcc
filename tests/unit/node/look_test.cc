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

void send_write(Node& node, NodeId from, const Dot& dot, std::string_view value) {
  const std::string record = node.ports.records.add(register_state(dot, value));
  const RangeEntry entry{Node::key("k"), record};
  LookedWrite message;
  message.id = 6;
  message.epoch = node.epoch();
  message.dot = dot;
  message.entries = {&entry, 1};
  node.shard().receive(from, message, node.now);
}

AckStatus write(Node& node, NodeId from, const Dot& dot, std::string_view value) {
  send_write(node, from, dot, value);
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

TEST_F(LookAtACopy, DoesNotRefuseAWriteThatItIsStoring) {
  node_.ports.store_status = StoreStatus::kPending;
  send_write(node_, kAsker, dot_at(node_, 0), "w");
  look(node_, kOther, dot_at(node_, 1));
  send_write(node_, kAsker, dot_at(node_, 0), "w");
  node_.shard().stored(node_.ports.stores.at(0).token, true, node_.now);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kStored);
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

/// What a copy answers to a low look after a start, if it was told a dot so far ahead before.
Stamp higher_after_a_start(int64_t ahead_ms, std::string_view other_key) {
  Node node;
  std::vector<Sent> kept;
  node.ports.store_status = StoreStatus::kPending;
  look(node, kAsker, dot_at(node, ahead_ms));
  node.pass_ms(5);
  EXPECT_EQ(answer(kept, node), nullptr) << "not before the ceiling is stored";
  for (const Stored& store : std::exchange(node.ports.stores, {})) {
    node.shard().stored(store.token, true, node.now);
  }
  node.pass_ms(5);
  const LookReply* reply = answer(kept, node);
  EXPECT_TRUE(reply != nullptr && reply->is_told);

  Node started;
  const KeyRef mark = KeyRef::round_mark(kPartition, KeyPartitions(kPartitions));
  started.shard().count_existing(mark, node.ports.held(RecordingPorts::name_of(mark)), started.now);
  const LookedKey key{Node::key(other_key), 0};
  started.shard().receive(
      kOther, Look{.id = 5, .epoch = kEpoch, .dot = dot_at(started, 0), .keys = {&key, 1}},
      started.now);
  return answer(kept, started)->higher.stamp;
}

TEST(LookAfterAStart, ReckonsWithDotsFarAheadOfTheClock) {
  constexpr int64_t kYearMs = 365LL * 24 * 3600 * 1000;
  const Node fresh;
  EXPECT_GE(higher_after_a_start(30'000, "k"), dot_at(fresh, 30'000).stamp);
  EXPECT_GE(higher_after_a_start(kYearMs, "k"), dot_at(fresh, kYearMs).stamp);
  EXPECT_EQ(higher_after_a_start(kYearMs, "other"), 0U) << "one key drags no other that far";
}

TEST(LookAfterAStart, WaitsForTheTimeOfTheCluster) {
  ShardConfig config = Node::default_config();
  config.has_run_before = true;
  Node node({1, 2, 3}, config, /*knows_time=*/false);
  std::vector<Sent> kept;
  constexpr int64_t kSetBackMs = 3'600'000;
  const Dot before_the_start = dot_at(node, kSetBackMs - 100);
  EXPECT_EQ(write(node, kAsker, before_the_start, "w"), AckStatus::kBehind);
  look(node, kAsker, before_the_start);
  node.pass_ms(5);
  EXPECT_EQ(answer(kept, node), nullptr);
  node.now.cluster_ms += kSetBackMs;
  node.shard().set_knows_time(true);
  node.pass_ms(5);
  const LookReply* reply = answer(kept, node);
  ASSERT_NE(reply, nullptr);
  EXPECT_GT(reply->higher, before_the_start);
}

TEST(FirstOwnerThatIsBehind, IsWaitedForAndGetsAKeysRequestsInTheirOrder) {
  Node node({2, 1, 3}, Node::without_loans());
  node.submit(Node::modify(Modification::kAppend, 0, "a"), /*connection=*/1);
  const Sent first = node.ports.take<PassOn>().at(0);
  node.shard().receive(2, PassOnReply{first.as<PassOn>()->id, PassOnStatus::kBehind}, node.now);
  node.pass_ms(1);
  node.submit(Node::modify(Modification::kAppend, 0, "b"), /*connection=*/1);
  for (int tick = 0; tick < 6; ++tick) {
    node.pass_ms(5);
    node.shard().wake_clients(node.now);
  }
  std::string order;
  for (const Sent& sent : node.ports.take<PassOn>()) {
    EXPECT_EQ(sent.to, 2U);
    order += sent.as<PassOn>()->operation->value.bytes();
  }
  EXPECT_EQ(order, "ab");
}

TEST(LookAfterAFill, TakesOverTheCeilingsOfItsSources) {
  Node source;
  look(source, kAsker, dot_at(source, 30'000));
  FetchRange asked;
  asked.id = counted_id(0, IdKind::kFill, 1);
  asked.epoch = kEpoch;
  asked.partition = kPartition;
  source.shard().receive(kOther, asked, source.now);
  source.shard().range_read(source.ports.range_reads.back().token, true, {}, true, source.now);
  FetchRangeReply page = *source.ports.take<FetchRangeReply>().at(0).as<FetchRangeReply>();

  Node node;
  node.shard().found_corrupt(Node::key("other"));
  for (int pages = 0; pages < 3 && node.copy_state() != CopyState::kWhole; ++pages) {
    node.pass_ms(5);
    for (const Sent& request : range_requests(node)) {
      page.id = request.as<FetchRange>()->id;
      node.shard().receive(request.to, page, node.now);
    }
    node.pass_ms(5);
  }
  ASSERT_EQ(node.copy_state(), CopyState::kWhole);
  std::vector<Sent> kept;
  look(node, kAsker, dot_at(node, 0));
  EXPECT_GE(answer(kept, node)->higher.stamp, dot_at(source, 30'000).stamp);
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

TEST(Modify, ALookNearTheEndMeetsEveryRead) {
  ShardConfig config = Node::default_config();
  config.quorum.read = 1;
  config.quorum.write = 3;
  Node node({1, 2, 3}, config);
  Operation set = Node::set("1");
  set.expire_at_ms = node.now.cluster_ms + 10;
  node.submit(set);
  node.submit(Node::modify(Modification::kIncrement, 1));
  EXPECT_EQ(node.ports.take<Look>().size(), 2U);
  node.pass_ms(10);
  EXPECT_FALSE(node.replied(node.submit(Node::read()))) << "a write from before the end is awaited";
}

/// Counts until a write is offered, and returns that. `last_look`: the one that opened the streak.
std::vector<Sent> count_until_offered(Node& node, ClientToken* token, Look* last_look) {
  State held;
  for (int count = 0; count < 5; ++count) {
    *token = node.submit(Node::modify(Modification::kIncrement, 1));
    for (const Sent& look : node.ports.take<Look>()) {
      *last_look = *look.as<Look>();
      node.answer_look(look, {held});
    }
    std::vector<Sent> writes = node.ports.take<LookedWrite>();
    if (writes.at(0).as<LookedWrite>()->is_offer) {
      return writes;
    }
    held = node.state_in(writes.front());
    node.ack_looked(writes.front());
    node.pass_ms(5);
  }
  return {};
}

TEST(Modify, AStreakTakesOnlyStampsThatItsLookHasTold) {
  Node node;
  ClientToken token = 0;
  Look look;
  const Stamp offered = node.state_in(count_until_offered(node, &token, &look).at(0)).floor.stamp;
  EXPECT_GT(offered, look.dot.stamp - look.gap);
  EXPECT_LE(offered, look.dot.stamp);
}

TEST(Modify, AnOfferThatWasTakenJustBeforeAFlushSucceeds) {
  Node node;
  ClientToken token = 0;
  Look look;
  const std::vector<Sent> offers = count_until_offered(node, &token, &look);
  node.install(CopyState::kWhole, stamp_ms_from(node.now, 1));
  node.ack_looked(offers.at(0));
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kOk);
}

TEST(Modify, AnOfferThatNobodyTookIsNotConfirmedBySendingItAgain) {
  Node node;
  ClientToken token = 0;
  Look look;
  const std::vector<Sent> offers = count_until_offered(node, &token, &look);
  node.ack_looked(offers.at(0), AckStatus::kBehind);
  node.ack_looked(offers.at(1), AckStatus::kFailed);
  node.pass_ms(50);
  for (const Sent& again : node.ports.take<LookedWrite>()) {
    node.ack_looked(again);
  }
  EXPECT_EQ(node.outcome(token).code, OutcomeCode::kNoQuorumWrite);
}

}  // namespace
}  // namespace kindred

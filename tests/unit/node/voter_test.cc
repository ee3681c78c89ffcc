#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

// Node 2 proposes a write of "a" and "b"; this is node 1.

namespace kindred {
namespace {

using namespace node_test;

class Voter : public ::testing::Test {
 protected:
  static constexpr VoterSet kThis = 1;
  static constexpr VoterSet kProposer = 2;
  static constexpr VoterSet kThird = 4;
  static constexpr NodeId kVoters[] = {1, 2, 3};

  explicit Voter(const ShardConfig& config = Node::default_config()) : node_({1, 2, 3}, config) {}

  LookedWrite write() const { return {5, kEpoch, {}, dot_, Durability::kLogged, entries_}; }
  /// Its answer.
  VoteCount propose() {
    node_.shard().receive(2, Proposal{write(), kVoters, {0b111, 2}, {0b111, 2}, {kProposer}},
                          node_.now);
    return node_.ports.take<Votes>().at(0).as<Votes>()->count;
  }
  void hear(NodeId from, const VoteCount& count) {
    node_.shard().receive(from, Votes{5, kPartition, dot_, count}, node_.now);
  }
  void commit() {
    LookedWrite agreed = write();
    agreed.is_agreed = true;
    node_.shard().receive(2, agreed, node_.now);
  }
  void look_later() {
    const LookedKey looked{Node::key("b"), 0};
    node_.shard().receive(
        3, Look{6, node_.epoch(), {stamp_ms_from(node_.now, 1), 78}, {&looked, 1}}, node_.now);
  }
  bool has_answered_look() { return !node_.ports.take<LookReply>().empty(); }
  bool is_idle() { return node_.shard().operations_in_flight() == 0; }

  Node node_;
  const Dot dot_{stamp_ms_from(node_.now, 0), 77};
  const std::string record_ = node_.ports.records.add(register_state(dot_, "1"));
  const std::vector<RangeEntry> entries_ = {{Node::key("a"), record_}, {Node::key("b"), record_}};
};

TEST_F(Voter, AnswersNoLookBeforeTheDecision) {
  EXPECT_EQ(propose(), (VoteCount{.guards = kThis | kProposer, .ayes = kThis}));
  look_later();
  node_.pass_ms(200);
  EXPECT_FALSE(has_answered_look());
  EXPECT_TRUE(node_.ports.stores.empty());
  commit();
  EXPECT_TRUE(has_answered_look());
  EXPECT_TRUE(is_idle());
}

TEST_F(Voter, GuardsUntilTheEngineHoldsTheWrite) {
  propose();
  node_.ports.store_status = StoreStatus::kPending;
  commit();
  for (const Stored& store : std::exchange(node_.ports.stores, {})) {
    node_.shard().stored(store.token, false, node_.now);
  }
  look_later();
  EXPECT_FALSE(has_answered_look());
  node_.ports.store_status = StoreStatus::kDone;
  node_.pass_ms(500);
  EXPECT_EQ(node_.ports.stores.size(), 2U);
  EXPECT_TRUE(has_answered_look());
}

TEST_F(Voter, ThatWasOutrunDeclinesAndDoesNotCount) {
  look_later();
  EXPECT_EQ(propose(), (VoteCount{.guards = kProposer, .declined = kThis}));
  commit();
  EXPECT_EQ(node_.ports.stores.size(), 2U);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kOutrun);
}

TEST_F(Voter, FinishesWithoutTheProposer) {
  propose();
  node_.pass_ms(60);
  EXPECT_EQ(node_.ports.take<Proposal>().at(0).to, 3U);
  hear(3, {.declined = kThird, .ayes = kThird});
  EXPECT_EQ(node_.ports.stores.size(), 2U);
  EXPECT_TRUE(is_idle());
}

TEST_F(Voter, RemembersWhatWasVotedDown) {
  propose();
  hear(2, {.decision = Decision::kAbort});
  node_.ports.take<Votes>();
  EXPECT_EQ(propose().decision, Decision::kAbort);
  EXPECT_TRUE(node_.ports.stores.empty());
}

TEST_F(Voter, GivesUpOnlyInCompany) {
  propose();
  node_.pass_ms(60'000);
  EXPECT_FALSE(is_idle());
  for (int i = 0; i < 100; ++i) {
    hear(3, {});
    node_.pass_ms(50);
  }
  EXPECT_TRUE(is_idle());
  EXPECT_TRUE(node_.ports.stores.empty());
}

TEST_F(Voter, WithAFullDiskKeepsNothing) {
  node_.shard().set_storage(StorageTrouble::kFull);
  EXPECT_EQ(propose().declined, kThis);
  hear(2, {.decision = Decision::kCommit});
  node_.pass_ms(100);
  EXPECT_TRUE(is_idle());
}

TEST_F(Voter, FillsNobodyWhileTheDecisionIsOverdue) {
  propose();
  node_.pass_ms(60);
  node_.ports.range_reads.clear();
  FetchRange fill;
  fill.id = counted_id(0, IdKind::kFill, 1);
  fill.epoch = kEpoch;
  fill.partition = kPartition;
  node_.shard().receive(3, fill, node_.now);
  EXPECT_TRUE(node_.ports.range_reads.empty());
  commit();
  node_.shard().receive(3, fill, node_.now);
  EXPECT_EQ(node_.ports.range_reads.size(), 1U);
}

TEST_F(Voter, VotesOnce) {
  VoteCount count{.guards = kThis | kProposer, .ayes = kProposer, .noes = kThis};
  vote(count, {{0b111, 2}, {0b111, 2}}, kThis, /*has_waited=*/true);
  EXPECT_EQ(count.ayes, kProposer);
}

class RestartedVoter : public Voter {
 protected:
  RestartedVoter() : Voter({.quorum = {}, .has_run_before = true}) {}
};

TEST_F(RestartedVoter, KeepsOutOfWhatItMayHaveVotedOn) {
  EXPECT_EQ(propose(), VoteCount{.guards = kProposer});
  hear(3, {.guards = kThird, .ayes = kThird});
  EXPECT_TRUE(node_.ports.stores.empty());
}

}  // namespace
}  // namespace kindred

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
  Proposal proposal(const VoteCount& count) const {
    return {write(), kVoters, {0b111, 2}, {0b111, 2}, count};
  }
  /// Its answer.
  VoteCount propose(const VoteCount& count = {.guards = kProposer}) {
    node_.shard().receive(2, proposal(count), node_.now);
    return said();
  }
  /// All that it has said since the last call.
  VoteCount said() {
    VoteCount all;
    for (const Sent& sent : node_.ports.take<Votes>()) {
      join(all, sent.as<Votes>()->count);
    }
    for (const Sent& sent : node_.ports.take<Proposal>()) {
      join(all, sent.as<Proposal>()->count);
    }
    return all;
  }
  void end_proposal_store(bool ok) {
    node_.shard().stored(node_.ports.proposal_stores.back().token, ok, node_.now);
  }
  /// They answer and bring no decision.
  void hear_for(uint64_t seconds, std::initializer_list<NodeId> nodes) {
    for (uint64_t i = 0; i < 10 * seconds; ++i) {
      for (const NodeId node : nodes) {
        hear(node, {.guards = kThis});
      }
      node_.pass_ms(100);
    }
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
  /// The others have deleted "a" after the write, and agree to let its tombstone go.
  void delete_and_reap() {
    State gone = register_state(dot_, "1");
    apply_register(gone, {dot_.stamp + kStampSpacing, 78}, nullptr);
    const std::string record = node_.ports.records.add(gone);
    node_.shard().receive(
        3, Replicate{.epoch = kEpoch, .rounds = {}, .key = Node::key("a"), .record = record},
        node_.now);
    const ReapItem item{Node::key("a"), digest(gone), true};
    const Round round = stamp_ms_from(node_.now, 2);
    for (const RoundPart part : {RoundPart::kPrepare, RoundPart::kCommit}) {
      node_.shard().receive(
          2,
          RoundCall{
              7, part, kEpoch, node_.shard().cluster().epoch, kPartition, round, 0, {}, {&item, 1}},
          node_.now);
      ASSERT_EQ(node_.ports.take<RoundReply>().at(0).as<RoundReply>()->status, RoundStatus::kOk);
    }
  }
  bool holds_a() {
    Operation read = Node::read(1);
    read.key = Node::key("a");
    return !node_.outcome(node_.submit(read)).state.siblings.empty();
  }
  bool has_answered_look() { return !node_.ports.take<LookReply>().empty(); }
  bool is_idle() { return node_.shard().operations_in_flight() == 0; }

  Node node_;
  const Dot dot_{stamp_ms_from(node_.now, 0), 77};
  const std::string record_ = node_.ports.records.add(register_state(dot_, "1"));
  std::vector<RangeEntry> entries_ = {{Node::key("a"), record_}, {Node::key("b"), record_}};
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
  hear_for(100, {});
  EXPECT_FALSE(is_idle());
  hear_for(4, {2, 3});
  EXPECT_TRUE(is_idle());
  EXPECT_TRUE(node_.ports.stores.empty());
}

TEST_F(Voter, WaitsAMinuteForOneWhoMayHoldTheWrite) {
  propose();
  hear_for(50, {3});
  EXPECT_FALSE(is_idle());
  hear_for(20, {3});
  EXPECT_TRUE(is_idle());
}

TEST_F(Voter, ShowsTheWriteAgainToOneWhoHasForgottenIt) {
  propose();
  hear(2, {});
  node_.pass_ms(60);
  EXPECT_EQ(node_.ports.take<Proposal>().at(0).to, 2U);
}

TEST_F(Voter, IsAGuardOnceItsEngineHoldsTheProposal) {
  node_.ports.proposal_status = StoreStatus::kPending;
  EXPECT_EQ(propose(), VoteCount{});
  end_proposal_store(false);
  node_.pass_ms(60);
  EXPECT_EQ(said(), VoteCount{.guards = kProposer});
  ASSERT_EQ(node_.ports.proposal_stores.size(), 2U);
  end_proposal_store(true);
  EXPECT_EQ(said(), (VoteCount{.guards = kThis | kProposer, .ayes = kThis}));
  commit();
  EXPECT_EQ(node_.ports.proposal_stores.back().record, "");
}

TEST_F(Voter, AnswersNoRollCallWhileItMayStillBecomeAGuard) {
  node_.ports.proposal_status = StoreStatus::kFailed;
  EXPECT_EQ(propose(), VoteCount{});
  EXPECT_EQ(propose(), VoteCount{});
}

TEST_F(Voter, TakesNoQuestionForAnAnswer) {
  propose();
  for (int i = 0; i < 100; ++i) {
    node_.shard().receive(3, proposal({}), node_.now);
    hear(2, {.guards = kThis});
    node_.pass_ms(100);
  }
  EXPECT_FALSE(is_idle());
}

TEST_F(Voter, SaysNoOnceItsEngineHoldsThat) {
  propose({.declined = kThird});
  node_.ports.proposal_status = StoreStatus::kPending;
  node_.pass_ms(60);
  hear(2, {.guards = kProposer});
  const VoteCount meanwhile = said();
  EXPECT_EQ(meanwhile.noes | meanwhile.ayes, 0U);
  end_proposal_store(true);
  EXPECT_EQ(said().noes, kThis);
}

TEST_F(Voter, LeavesAWriteThatIsInTimeToItsCoordinator) {
  propose();
  hear(2, {.guards = kProposer, .ayes = kProposer});
  EXPECT_TRUE(node_.ports.stores.empty());
  node_.pass_ms(60);
  EXPECT_EQ(node_.ports.stores.size(), 2U);
}

TEST_F(Voter, StoresAWriteThoughWhatItOnlyReadWasFlushedSince) {
  const std::string old = node_.ports.records.add(some_state(node_));
  entries_.front().record = old;
  propose();
  node_.install(CopyState::kWhole, /*flush_stamp=*/dot_.stamp - 1);
  commit();
  EXPECT_TRUE(node_.ports.held("a").never_written());
  EXPECT_EQ(node_.ports.held("b").siblings.size(), 1U);
  EXPECT_TRUE(is_idle());
}

TEST_F(Voter, StoresAllOfAProposal) {
  const Stamp follows[] = {0, 9};
  const Basis basis{1, {8, 7}};
  Proposal given = proposal({.guards = 1, .declined = 2, .ayes = 3, .noes = 4});
  given.rounds = {11, 12};
  given.of_new = {0b110, 1};
  given.follows = follows;
  given.bases = {&basis, 1};
  State record = record_of(given);
  const auto kept = read_proposal(record);
  const Proposal& read = kept->message();
  EXPECT_EQ(std::tie(read.id, read.epoch, read.rounds, read.dot, read.durability, read.count),
            std::tie(given.id, given.epoch, given.rounds, dot_, given.durability, given.count));
  EXPECT_EQ(read.of_new.voters, 0b110U);
  EXPECT_EQ(read.of_old.needed, 2);
  EXPECT_TRUE(std::ranges::equal(read.voters, kVoters));
  EXPECT_TRUE(std::ranges::equal(read.follows, follows));
  EXPECT_EQ(read.bases[0].dot, basis.dot);
  EXPECT_EQ(read.entries[1].key.key, "b");
  EXPECT_EQ(read.entries[1].record, record_);
  const std::string bytes(record.siblings.front().value.bytes());
  for (size_t size = 0; size < bytes.size(); ++size) {
    record.siblings.front().value = Value::copied(bytes.substr(0, size));
    EXPECT_EQ(read_proposal(record), nullptr) << size;
  }
}

TEST(ProposalKeys, AreUsedAgain) {
  const KeyPartitions partitions(16);
  ProposalKeys keys;
  keys.note_taken(KeyRef::proposal(3, partitions, 1));
  const KeyRef first = keys.take(3, partitions);
  EXPECT_EQ(first.hash, 0U);
  EXPECT_EQ(keys.take(3, partitions).hash, 2U);
  EXPECT_EQ(keys.take(4, partitions).hash, 0U);
  keys.give_back(first);
  EXPECT_EQ(keys.take(3, partitions).hash, 0U);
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

TEST_F(Voter, HoldsUpARegroupingOfItsKeysAlone) {
  propose();
  for (const char* pattern : {"other*", "b*"}) {
    auto closing = std::make_shared<ClusterDocument>(node_.shard().cluster());
    closing->regrouping.phase = Regrouping::Phase::kClosing;
    Keyspace& wanted = closing->regrouping.other.emplace_back();
    wanted.pattern = pattern;
    wanted.together = 0;
    node_.shard().set_cluster(closing, CopyState::kWhole, node_.now);
    EXPECT_EQ(node_.shard().has_late_writes(), wanted.pattern == "b*");
  }
  commit();
  EXPECT_FALSE(node_.shard().has_late_writes());
}

TEST_F(Voter, LetsNoKeyBeReapedBeforeItHoldsTheWrite) {
  propose();
  delete_and_reap();
  node_.pass_ms(60);
  hear(2, {.decision = Decision::kCommit});
  EXPECT_TRUE(is_idle());
  EXPECT_FALSE(holds_a());
}

TEST_F(Voter, ThatDeclinedStoresNothingFromBeforeAReapRound) {
  look_later();
  propose();
  delete_and_reap();
  hear(2, {.decision = Decision::kCommit});
  node_.pass_ms(60);
  EXPECT_TRUE(is_idle());
  EXPECT_FALSE(holds_a());
}

TEST_F(Voter, VotesOnce) {
  VoteCount count{.guards = kThis | kProposer, .ayes = kProposer, .noes = kThis};
  vote(count, {{0b111, 2}, {0b111, 2}}, kThis, /*has_waited=*/true);
  EXPECT_EQ(count.ayes, kProposer);
}

class RestartedVoter : public Voter {
 protected:
  RestartedVoter() : Voter({.quorum = {}, .has_run_before = true, .difference_limits = {}}) {}

  void find_at_start(const VoteCount& count) {
    node_.shard().count_existing(
        KeyRef::proposal(kPartition, node_.shard().cluster().partitions(), 0),
        record_of(proposal(count)), node_.now);
  }
};

TEST_F(RestartedVoter, KeepsOutOfWhatItMayHaveVotedOn) {
  EXPECT_EQ(propose(), VoteCount{.guards = kProposer});
  hear(3, {.guards = kThird, .ayes = kThird});
  EXPECT_TRUE(node_.ports.stores.empty());
}

TEST_F(RestartedVoter, GuardsWhatItHadStored) {
  find_at_start({.guards = kThis});
  look_later();
  node_.pass_ms(100);
  EXPECT_FALSE(has_answered_look());
  hear(3, {.guards = kThird, .ayes = kThird});
  EXPECT_EQ(node_.ports.stores.size(), 2U);
  EXPECT_TRUE(has_answered_look());
}

TEST_F(RestartedVoter, NeverSaysNoAsItMayHaveSaidAye) {
  find_at_start({.guards = kThis});
  hear(3, {.declined = kThird});
  node_.pass_ms(200);
  EXPECT_EQ(said(), (VoteCount{.guards = kThis, .declined = kThird}));
}

TEST_F(RestartedVoter, StandsByItsNo) {
  find_at_start({.guards = kThis, .noes = kThis});
  node_.pass_ms(10);
  hear(3, {.guards = kThird});
  EXPECT_EQ(said().ayes, 0U);
}

TEST_F(RestartedVoter, TellsThatItHoldsTheWrite) {
  node_.ports.hold("a", register_state(dot_, "1"));
  node_.ports.hold("b", register_state(dot_, "1"));
  EXPECT_EQ(propose().decision, Decision::kCommit);
}

TEST_F(RestartedVoter, TakesAPartOfTheWriteForNoProof) {
  node_.ports.hold("a", register_state(dot_, "1"));
  EXPECT_EQ(propose().decision, Decision::kOpen);
}

}  // namespace
}  // namespace kindred

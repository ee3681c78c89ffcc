#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/node/node.h"

namespace kindred {

using namespace core;

namespace {

using namespace node_test;

constexpr Epoch kTransferEpoch = 2;

ReplicateAck replicate_during_transfer(Node& node, const State& state, Epoch epoch) {
  const std::string record = node.ports.records.add(state);
  node.shard().receive(
      2, Replicate{55, epoch, {}, Node::key("k"), record, Durability::kLogged, false}, node.now);
  return *node.ports.take<ReplicateAck>().at(0).as<ReplicateAck>();
}

// Node 1 becomes an owner of a partition for which it has no data.
class IncomingReplicaTest : public ::testing::Test {
 protected:
  IncomingReplicaTest() : node({2, 3, 4}) { node.move(move_to({1, 3, 4}), kTransferEpoch); }

  void bootstrap_from(NodeId source, FetchStatus status = FetchStatus::kOk) {
    const std::vector<Sent> asked = range_requests(node);
    ASSERT_EQ(asked.size(), 1U);
    EXPECT_EQ(asked[0].to, source);
    EXPECT_EQ(asked[0].as<FetchRange>()->epoch, kTransferEpoch);
    answer_range(node, asked[0], {{Node::key("k"), some_state(node)}}, true, status);
  }

  Node node;
};

TEST_F(IncomingReplicaTest, AcksWhatItStoresAndServesNothing) {
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  EXPECT_EQ(replicate_during_transfer(node, some_state(node), kTransferEpoch).status,
            AckStatus::kStored);
  node.shard().receive(2, Fetch{8, kTransferEpoch, Node::key("k"), true}, node.now);
  EXPECT_EQ(node.ports.take<FetchReply>()[0].as<FetchReply>()->status, FetchStatus::kBootstrapping);
  node.submit(Node::read());
  EXPECT_EQ(node.ports.take<Forward>().size(), 1U);
}

// The new replica must still answer range reads. Otherwise it would deadlock with bootstrapping
// owners, which wait for it while it waits for one of them to finish.
TEST(IncomingReplicaSetup, DefersWritesUntilItKnowsTheReapRounds) {
  Node node({2, 3, 4});
  node.tells_rounds = false;
  node.move(move_to({1, 3, 4}), kTransferEpoch);
  EXPECT_EQ(replicate_during_transfer(node, some_state(node), kTransferEpoch).status,
            AckStatus::kBehind);
  // The replica is still empty, so a newer reap round does not make it stale.
  const std::string record = node.ports.records.add(some_state(node));
  const Rounds rounds{stamp_at_ms(node.now.cluster_ms), 0};
  node.shard().receive(
      2, Replicate{56, kTransferEpoch, rounds, Node::key("k"), record, Durability::kLogged, false},
      node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kBehind);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  FetchRange range;
  range.id = 10;
  range.epoch = kTransferEpoch;
  range.partition = kPartition;
  node.shard().receive(3, range, node.now);
  ASSERT_EQ(node.ports.range_reads.size(), 1U);
  node.shard().range_read(node.ports.range_reads[0].token, true, {}, true, node.now);
  const std::vector<Sent> told = node.ports.take<FetchRangeReply>();
  ASSERT_EQ(told.size(), 1U);
  EXPECT_EQ(told[0].as<FetchRangeReply>()->status, FetchStatus::kBootstrapping);
  EXPECT_TRUE(told[0].as<FetchRangeReply>()->done);
  node.tell_rounds();
  EXPECT_EQ(replicate_during_transfer(node, some_state(node), kTransferEpoch).status,
            AckStatus::kStored);
}

// Data found at startup may since have been reaped elsewhere, even if a flush has reset the tree.
TEST(IncomingReplicaSetup, IsEmptiedWhenAFlushLeftItsTreeInDoubt) {
  Node node({2, 3, 4});
  node.tells_rounds = false;
  node.move(move_to({1, 3, 4}), kTransferEpoch);
  node.ports.take<RoundCall>();
  ASSERT_TRUE(node.shard().count_existing(Node::key("k"), some_state(node), node.now));
  node.install(ReplicaState::kBootstrapped, stamp_ms_from(node.now, -100));
  const std::vector<Sent> asked = node.ports.take<RoundCall>();
  ASSERT_FALSE(asked.empty());
  RoundReply reply;
  reply.id = asked.front().as<RoundCall>()->id;
  reply.rounds.committed = stamp_ms_from(node.now, -1);
  reply.rounds.clean = reply.rounds.committed;
  node.shard().receive(asked.front().to, reply, node.now);
  const LocalReplica& copy = node.shard().replicas().at(kPartition);
  EXPECT_EQ(copy.mark.round, 0U);
  EXPECT_EQ(copy.missed_round, reply.rounds.committed);
}

TEST_F(IncomingReplicaTest, IsBootstrappedAfterMergingFromEnoughOldOwners) {
  node.pass_ms(5);
  const std::vector<shard::Transfer> transfers = node.shard().transfers();
  ASSERT_EQ(transfers.size(), 1U);
  EXPECT_EQ(transfers[0].partition, kPartition);
  EXPECT_EQ(transfers[0].state, ReplicaState::kArriving);
  EXPECT_EQ(transfers[0].source, 2U);
  bootstrap_from(2);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving) << "W=2 of 3: N-W+1 is two";
  EXPECT_EQ(node.shard().transfers()[0].keys, 1U);
  node.ports.copy_changes = 0;
  bootstrap_from(3);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  EXPECT_EQ(node.ports.copy_changes, 1);
  EXPECT_TRUE(node.shard().transfers().empty());
  EXPECT_EQ(node.ports.held("k"), some_state(node));
  node.submit(Node::read());
  EXPECT_EQ(node.ports.take<Forward>().size(), 1U) << "whole, but the old owners serve";
  node.move(move_to({1, 3, 4}, membership::MovePhase::kReadNew), kTransferEpoch + 1);
  node.submit(Node::read());
  EXPECT_EQ(node.ports.take<Fetch>().size(), 1U);
}

// A write is visible before the engine has stored it, and the store may still fail.
TEST_F(IncomingReplicaTest, PendingStoreDoesNotCompleteBootstrap) {
  const State state = some_state(node);
  const auto fill = [&] {
    const std::vector<Sent> asked = range_requests(node);
    ASSERT_EQ(asked.size(), 1U);
    answer_range(node, asked[0], {{Node::key("k"), state}}, true);
  };
  node.ports.store_status = StoreStatus::kPending;
  const std::string record = node.ports.records.add(state);
  node.shard().receive(
      2, Replicate{55, kTransferEpoch, {}, Node::key("k"), record, Durability::kLogged, false},
      node.now);
  ASSERT_EQ(node.ports.stores.size(), 1U);
  node.ports.shows_unstored = true;
  node.pass_ms(5);
  fill();
  ASSERT_EQ(node.ports.stores.size(), 2U) << "stored again: it ends behind the write's";
  EXPECT_TRUE(range_requests(node).empty()) << "the page is not done before";
  node.shard().stored(node.ports.stores[0].token, false, node.now);
  node.shard().stored(node.ports.stores[1].token, false, node.now);
  node.ports.shows_unstored = false;
  node.ports.store_status = StoreStatus::kDone;
  node.pass_ms(5);
  for (int source = 0; source < 2; ++source) {
    EXPECT_EQ(node.replica_state(), ReplicaState::kArriving)
        << "what was merged before counts no more";
    fill();
  }
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

// A source may be bootstrapping because it lost a write that now exists only on the third replica.
TEST_F(IncomingReplicaTest, CountsNoSourceThatIsBootstrappingUnlessThereIsNoOther) {
  node.pass_ms(5);
  bootstrap_from(2);
  bootstrap_from(3, FetchStatus::kBootstrapping);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  bootstrap_from(4, FetchStatus::kBootstrapping);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped) << "nobody knows more";
}

TEST_F(IncomingReplicaTest, AsksASourceThatWasBootstrappingAgain) {
  node.shard().set_alive(4, false, node.now);
  node.pass_ms(5);
  bootstrap_from(2);
  bootstrap_from(3, FetchStatus::kBootstrapping);
  node.pass_ms(5);
  EXPECT_TRUE(range_requests(node).empty()) << "not at once";
  node.pass_ms(2'500);
  bootstrap_from(3);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

TEST_F(IncomingReplicaTest, PrefersSourcesInTheSameEpoch) {
  node.pass_ms(5);
  bootstrap_from(2, FetchStatus::kStale);
  EXPECT_EQ(node.ports.configs_wanted, (std::vector<NodeId>{2}));
  node.pass_ms(5);
  bootstrap_from(3);
  bootstrap_from(4);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

TEST_F(IncomingReplicaTest, RestartsInANewEpoch) {
  node.pass_ms(5);
  bootstrap_from(2);
  node.move(move_to({1, 2, 4}), kTransferEpoch + 1);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  node.pass_ms(5);
  const std::vector<Sent> asked = range_requests(node);
  EXPECT_EQ(asked.back().as<FetchRange>()->epoch, kTransferEpoch + 1);
  answer_range(node, asked.back(), {}, true);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving)
      << "what was merged before counts no more";
}

TEST_F(IncomingReplicaTest, IsBootstrappingOnceItLosesWhatItAcked) {
  const ActorId actor = node.actor();
  node.shard().found_corrupt(Node::key("k"));
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
  EXPECT_NE(node.actor(), actor);
  EXPECT_EQ(replicate_during_transfer(node, some_state(node), kTransferEpoch).status,
            AckStatus::kBootstrapping);
  // The replica must read from N-W+1 old owners for earlier writes, and from enough new owners to
  // recover the writes that it acknowledged.
  node.pass_ms(5);
  for (NodeId source : {2, 3, 4}) {
    EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
    bootstrap_from(source);
  }
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

TEST_F(IncomingReplicaTest, KeepsBootstrappingIfThePhaseAdvancesEarly) {
  node.move(move_to({1, 3, 4}, membership::MovePhase::kReadNew), kTransferEpoch + 1);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
}

TEST_F(IncomingReplicaTest, IgnoresStoresFromAnAbandonedBootstrap) {
  node.ports.store_status = StoreStatus::kPending;
  node.pass_ms(5);
  bootstrap_from(2);
  ASSERT_EQ(node.ports.stores.size(), 1U);
  node.ports.store_status = StoreStatus::kDone;
  node.set_owners({2, 3, 4}, kTransferEpoch + 1);
  node.move(move_to({1, 3, 4}), kTransferEpoch + 2);
  node.pass_ms(5);
  node.shard().stored(node.ports.stores[0].token, true, node.now);
  for (int source = 0; source < 2; ++source) {
    const std::vector<Sent> asked = range_requests(node);
    ASSERT_EQ(asked.size(), 1U);
    answer_range(node, asked[0], {{Node::key("k"), some_state(node)}}, true);
  }
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

TEST_F(IncomingReplicaTest, IsHandedOffWhenItsMoveIsRolledBack) {
  node.set_owners({2, 3, 4}, kTransferEpoch + 1);
  EXPECT_EQ(node.replica_state(), ReplicaState::kHandingOff);
  const ActorId actor = node.actor();
  node.move(move_to({1, 3, 4}), kTransferEpoch + 2);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  EXPECT_NE(node.actor(), actor) << "it may lack what the other one had met";
}

TEST(BootstrapConcurrency, LimitsConcurrentPartitions) {
  constexpr size_t kAtATime = 8;
  Node node;
  node.install(ReplicaState::kBootstrapped);
  for (uint16_t partition = 0; partition < kPartitions; ++partition) {
    KeyRef key = Node::key("k");
    key.partition = partition;
    key.hash += partition;
    node.shard().found_corrupt(key);
  }
  node.pass_ms(5);
  std::vector<Sent> asked = node.ports.take<FetchRange>();
  EXPECT_EQ(asked.size(), kAtATime);
  for (int source = 0; source < 2; ++source) {  // Each partition reads from N-W+1 sources.
    for (const Sent& one : asked) {
      answer_range(node, one, {}, /*done=*/true);
    }
    node.pass_ms(5);
    asked = node.ports.take<FetchRange>();
    EXPECT_EQ(asked.size(), kAtATime);
  }
  EXPECT_EQ(node.shard().transfers().size(), kPartitions - kAtATime);
}

TEST(RegainedPartition, ReturningReplicaBootstrapsAgain) {
  Node node;
  const ActorId actor = node.actor();
  node.reown_and_move({2, 3, 4}, move_to({1, 2, 3}), kTransferEpoch + 5);
  EXPECT_EQ(node.replica_state(), ReplicaState::kArriving);
  EXPECT_NE(node.actor(), actor);
}

// Nodes 2 and 3 may have acknowledged writes that node 1 has never seen.
TEST(RetainedReplica, AReplicaCatchesUpWhenItsListGetsShorterAndServesMeanwhile) {
  Node node;
  const ActorId actor = node.actor();
  node.move(move_to({1, 2}), kTransferEpoch);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  ASSERT_EQ(node.shard().transfers().size(), 1U);
  EXPECT_EQ(node.shard().transfers()[0].state, ReplicaState::kArriving);
  node.submit(Node::read());
  EXPECT_EQ(node.ports.take<Fetch>().size(), 1U);
  node.pass_ms(5);
  for (NodeId source : {2, 3}) {
    const std::vector<Sent> asked = range_requests(node);
    ASSERT_EQ(asked.size(), 1U);
    EXPECT_EQ(asked[0].to, source);
    answer_range(node, asked[0], {{Node::key("k"), some_state(node)}}, true);
  }
  EXPECT_TRUE(node.shard().transfers().empty());
  EXPECT_EQ(node.actor(), actor);
  EXPECT_EQ(node.ports.held("k"), some_state(node));
  node.move(move_to({1, 2, 4}), kTransferEpoch + 1);
  EXPECT_TRUE(node.shard().transfers().empty()) << "as long as before";
}

// Node 1 has lost the partition of all keys here to node 4.
class OutgoingReplicaTest : public ::testing::Test {
 protected:
  OutgoingReplicaTest() : held(some_state(node)) {
    node.ports.hold("k", held);
    node.set_owners({2, 3, 4}, kTransferEpoch);
  }

  /// Returns the requests for digests that the next tick has sent or found.
  std::vector<Sent> listings() {
    node.pass_ms(5);
    std::vector<Sent> asked = range_requests(node);
    for (const Sent& one : asked) {
      EXPECT_EQ(one.as<FetchRange>()->epoch, node.epoch());
      EXPECT_TRUE(one.as<FetchRange>()->digests_only);
    }
    return asked;
  }
  /// Answers a request for digests as a replica that holds `state` would.
  static void list(Node& asking, const Sent& asked, const State& state,
                   FetchStatus status = FetchStatus::kOk) {
    std::vector<RangeEntry> entries;
    if (!state.never_written()) {
      entries.push_back({Node::key("k"), {}, tree_digest(state)});
    }
    asking.shard().receive(
        asked.to,
        FetchRangeReply{
            asked.as<FetchRange>()->id, {}, status, kPartition, true, entries, {}, true},
        asking.now);
  }
  /// Answers the read of this node's own page, if one was asked for.
  bool give_page() {
    node.pass_ms(5);
    if (node.ports.range_reads.empty()) {
      return false;
    }
    const RangeRead read = node.ports.range_reads.back();
    node.ports.range_reads.clear();
    EXPECT_EQ(read.range.partition, kPartition);
    const std::string record = node.ports.records.add(held);
    const RangeEntry entries[] = {{Node::key("k"), record}};
    node.shard().range_read(read.token, true, entries, /*done=*/true, node.now);
    return true;
  }
  /// Lets the node compare its key with that of `owner`, and returns what it sends there.
  std::vector<Sent> compare_with(NodeId owner, const State& state,
                                 FetchStatus status = FetchStatus::kOk) {
    const Sent asked = listings().at(0);
    EXPECT_EQ(asked.to, owner);
    list(node, asked, state, status);
    EXPECT_TRUE(give_page());
    return node.ports.take<Replicate>();
  }
  bool is_erased() const { return node.ports.held("k").never_written(); }

  Node node;
  const State held;
};

TEST_F(OutgoingReplicaTest, ServesNoRequests) {
  EXPECT_EQ(node.replica_state(), ReplicaState::kHandingOff);
  EXPECT_EQ(replicate_during_transfer(node, held, kTransferEpoch).status, AckStatus::kNotOwner);
  node.shard().receive(2, Fetch{8, kTransferEpoch, Node::key("k"), true}, node.now);
  EXPECT_EQ(node.ports.take<FetchReply>()[0].as<FetchReply>()->status, FetchStatus::kNotOwner);
  node.submit(Node::put("w"));
  EXPECT_EQ(node.ports.take<Forward>().size(), 1U);
}

TEST_F(OutgoingReplicaTest, IsErasedOnceEveryOwnerHasItsData) {
  EXPECT_TRUE(compare_with(2, held).empty());
  const Sent missing = compare_with(3, State{}).at(0);
  EXPECT_EQ(node.state_in(missing), held);
  node.ack(missing);
  const Sent differing =
      compare_with(4, put_state({5, 7}, "other"), FetchStatus::kBootstrapping).at(0);
  EXPECT_TRUE(node.ports.take<Fetch>().empty()) << "a former replica takes nothing";
  EXPECT_FALSE(give_page());
  EXPECT_FALSE(is_erased());
  node.ack(differing, AckStatus::kBootstrapping);
  node.ports.copy_changes = 0;
  ASSERT_TRUE(give_page()) << "all owners have it: it is erased";
  EXPECT_TRUE(is_erased());
  node.pass_ms(5);
  EXPECT_EQ(node.replica_state(), ReplicaState::kNone);
  EXPECT_EQ(node.ports.copy_changes, 1);
  EXPECT_EQ(node.shard().metrics().handed_off_replicas, 1U);
  node.pass_ms(5);
  EXPECT_FALSE(node.shard().needs_tick());
}

TEST_F(OutgoingReplicaTest, IsErasedAgainIfADeleteFails) {
  for (const NodeId owner : {2, 3, 4}) {
    EXPECT_TRUE(compare_with(owner, held).empty());
  }
  node.ports.store_status = StoreStatus::kPending;
  ASSERT_TRUE(give_page());
  node.pass_ms(5);
  node.shard().stored(node.ports.stores.back().token, /*ok=*/false, node.now);
  node.ports.store_status = StoreStatus::kDone;
  ASSERT_TRUE(give_page());
  node.pass_ms(5);
  EXPECT_TRUE(is_erased());
  EXPECT_EQ(node.replica_state(), ReplicaState::kNone);
}

TEST_F(OutgoingReplicaTest, WaitsForOwnersThatAreDown) {
  node.shard().set_alive(4, false, node.now);
  EXPECT_TRUE(listings().empty());
  node.shard().set_alive(4, true, node.now);
  node.pass_ms(50);
  compare_with(2, held);
  compare_with(3, held);
  ASSERT_EQ(compare_with(4, State{}).size(), 1U);
  node.shard().set_alive(4, false, node.now);
  node.pass_ms(200);
  node.shard().set_alive(4, true, node.now);
  node.pass_ms(50);
  EXPECT_FALSE(give_page());
  EXPECT_EQ(compare_with(4, State{}).size(), 1U) << "the page once more";
  EXPECT_FALSE(is_erased());
}

TEST_F(OutgoingReplicaTest, RetriesAfterEpochMismatchOrRefusal) {
  for (const FetchStatus status :
       {FetchStatus::kBehind, FetchStatus::kStale, FetchStatus::kOverloaded}) {
    list(node, listings().at(0), State{}, status);
    EXPECT_TRUE(listings().empty());
    EXPECT_FALSE(give_page());
    node.pass_ms(100);
  }
  EXPECT_EQ(node.ports.configs_wanted, (std::vector<NodeId>{2}));
  node.ack(compare_with(2, State{}).at(0), AckStatus::kFailed);
  node.pass_ms(100);
  EXPECT_EQ(compare_with(2, State{}).size(), 1U);
  EXPECT_FALSE(is_erased());
}

TEST_F(OutgoingReplicaTest, HandsOffToTheCurrentOwners) {
  compare_with(2, held);
  compare_with(3, held);
  const Sent last = listings().at(0);
  node.move(move_to({3, 4}), kTransferEpoch + 1);
  list(node, last, held);
  node.pass_ms(100);
  EXPECT_FALSE(give_page());
  compare_with(2, held);
  EXPECT_FALSE(is_erased());
}

TEST_F(OutgoingReplicaTest, StopsErasingInANewEpoch) {
  for (const NodeId owner : {2, 3, 4}) {
    compare_with(owner, held);
  }
  node.pass_ms(5);
  node.move(move_to({3, 4}), kTransferEpoch + 1);
  ASSERT_TRUE(give_page()) << "the erasure had begun";
  EXPECT_FALSE(is_erased());
  compare_with(2, held);
}

TEST_F(OutgoingReplicaTest, IsNotErasedWhileAWriteMayHaveToBeSentAgain) {
  Node writer;
  const ClientToken token = writer.submit(Node::put("v"));
  writer.ports.take<Replicate>();
  writer.set_owners({2, 3, 4}, kTransferEpoch);
  const std::vector<Sent> writes = writer.ports.take<Replicate>();
  writer.pass_ms(5);
  for (int owner = 0; owner < 3; ++owner) {
    list(writer, range_requests(writer).at(0), State{});
    writer.shard().range_read(writer.ports.range_reads.back().token, true, {}, true, writer.now);
  }
  writer.ports.range_reads.clear();
  writer.pass_ms(50);
  EXPECT_TRUE(writer.ports.range_reads.empty());
  writer.ack(writes[0]);
  writer.ack(writes[1]);
  EXPECT_TRUE(writer.replied(token));
  writer.pass_ms(50);
  EXPECT_EQ(writer.ports.range_reads.size(), 1U);
}

TEST_F(OutgoingReplicaTest, IsFoundAgainAfterARestart) {
  Node restarted({2, 3, 4});
  restarted.pass_ms(5);
  EXPECT_FALSE(restarted.shard().needs_tick());
  EXPECT_TRUE(
      restarted.shard().count_existing(Node::key("k"), some_state(restarted), restarted.now));
  EXPECT_EQ(restarted.replica_state(), ReplicaState::kHandingOff);
  EXPECT_TRUE(restarted.shard().needs_tick());
  restarted.pass_ms(5);
  EXPECT_EQ(range_requests(restarted).size(), 1U);
}

}  // namespace
}  // namespace kindred

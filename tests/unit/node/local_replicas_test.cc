#include <gtest/gtest.h>

#include <utility>

#include "tests/unit/node/node.h"

namespace kindred {

using namespace core;

namespace {

using namespace node_test;

/// Delivers a write coordinated by a peer and returns the acknowledgement, if any.
ReplicateAck replicate(Node& node, const State& state, MessageId id = 55) {
  const std::string record = node.ports.records.add(state);
  node.shard().receive(
      2, Replicate{id, kEpoch, {}, Node::key("k"), record, Durability::kLogged, false}, node.now);
  const std::vector<Sent> acks = node.ports.take<ReplicateAck>();
  return acks.empty() ? ReplicateAck{} : *acks[0].as<ReplicateAck>();
}

TEST(Replica, MergesStoresAndReportsItsPreviousDot) {
  Node node;
  const State mine = put_state({stamp_ms_from(node.now, -9), 8}, "mine");
  node.ports.hold("k", mine);
  const ReplicateAck ack = replicate(node, some_state(node));
  EXPECT_EQ(ack.id, 55U);
  EXPECT_EQ(ack.status, AckStatus::kStored);
  EXPECT_EQ(ack.durability, Durability::kLogged);
  EXPECT_EQ(ack.highest, mine.siblings[0].dot);
  EXPECT_EQ(node.ports.held("k"), merge(mine, some_state(node)));
}

TEST(Replica, AcksOnlyWhenTheStoreIsDone) {
  Node node;
  node.ports.store_status = StoreStatus::kPending;
  EXPECT_EQ(replicate(node, some_state(node)).id, 0U);
  node.shard().stored(node.ports.stores[0].token, true, node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>()[0].as<ReplicateAck>()->status, AckStatus::kStored);
  EXPECT_EQ(replicate(node, some_state(node)).id, 0U) << "a duplicate is made as safe first";
  const ActorId before = node.actor();
  node.shard().stored(node.ports.stores[1].token, false, node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>()[0].as<ReplicateAck>()->status, AckStatus::kFailed);
  EXPECT_NE(node.actor(), before);
}

TEST(Replica, RefusesWhatItCannotReadOrDoesNotOwn) {
  Node node;
  node.shard().receive(
      2, Replicate{7, kEpoch, {}, Node::key("k"), "damaged", Durability::kLogged, false}, node.now);
  EXPECT_EQ(node.ports.take<ReplicateAck>()[0].as<ReplicateAck>()->status, AckStatus::kRefused);
  EXPECT_EQ(node.shard().metrics().damaged_records_received, 1U);
  Node stranger({2, 3, 4});
  EXPECT_EQ(replicate(stranger, some_state(node)).status, AckStatus::kNotOwner);
  EXPECT_TRUE(stranger.ports.stores.empty());
}

TEST(Replica, ServesDigestsAndStates) {
  Node node;
  node.ports.hold("k", some_state(node));
  node.shard().receive(2, Fetch{8, kEpoch, Node::key("k"), false}, node.now);
  FetchReply reply = *node.ports.take<FetchReply>()[0].as<FetchReply>();
  EXPECT_EQ(reply.digest, digest(some_state(node)));
  EXPECT_FALSE(reply.has_record);
  node.shard().receive(2, Fetch{9, kEpoch, Node::key("k"), true}, node.now);
  reply = *node.ports.take<FetchReply>()[0].as<FetchReply>();
  State state;
  ASSERT_TRUE(node.ports.records.read(reply.record, &state));
  EXPECT_EQ(state, some_state(node));
  EXPECT_EQ(reply.status, FetchStatus::kOk);
}

/// Lets a peer answer that it can read the key "k".
void confirm_good_copy(Node& node) {
  node.pass_ms(5);
  const Sent asked = node.ports.take<DifferenceFetch>().at(0);
  const std::string head(node.ports.encode(Node::key("k"), some_state(node)));
  node.shard().receive(
      asked.to, DifferenceReply{.id = asked.as<DifferenceFetch>()->id, .record = head}, node.now);
}

TEST(Quarantine, BootstrapsTheReplicaUnderANewActor) {
  Node node;
  const ActorId before = node.actor();
  node.ports.damaged.insert("k");
  const ClientToken token = node.submit(Node::read());
  EXPECT_FALSE(node.replied(token));
  EXPECT_EQ(node.ports.take<Forward>().size(), 1U) << "another replica runs it";
  EXPECT_TRUE(node.ports.quarantined.empty()) << "no good copy is known yet";
  confirm_good_copy(node);
  EXPECT_EQ(node.ports.quarantined, std::vector<std::string>{"k"});
  EXPECT_NE(node.actor(), before);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
  node.submit(Node::read());
  EXPECT_EQ(node.ports.take<Forward>().size(), 1U) << "a bootstrapping replica coordinates nothing";
  EXPECT_EQ(replicate(node, some_state(node)).status, AckStatus::kBootstrapping);
  EXPECT_EQ(node.ports.held("k"), some_state(node)) << "it stores what comes";
}

// The replica loses the key while requests are waiting for the storage engine.
TEST(Quarantine, StopsRequestsThatWaitedMeanwhile) {
  Node node;
  node.ports.load_status = LoadStatus::kPending;
  const ClientToken read = node.submit(Node::read(1));
  const ClientToken write = node.submit(Node::put("v"));
  ASSERT_EQ(node.ports.loads.size(), 2U);
  node.shard().found_corrupt(Node::key("k"));
  node.ports.load_status = LoadStatus::kLoaded;
  for (const Loading& load : std::vector<Loading>(node.ports.loads)) {
    node.shard().loaded(load.token, LoadStatus::kLoaded, State{}, node.now);
  }
  for (ClientToken token : {read, write}) {
    EXPECT_FALSE(node.replied(token));
  }
  EXPECT_EQ(node.ports.take<Forward>().size(), 2U) << "another replica runs them";
  ASSERT_EQ(node.ports.stores.size(), 1U);
  EXPECT_EQ(node.ports.stores[0].key.hint_for, kRoundMarks) << "the loss, and none of the writes";
}

/// Returns the replica's state after a restart that finds the stored round mark, with a node record
/// that still says that bootstrap is complete.
ReplicaState after_a_crash(const Node& crashed) {
  Node started;
  const KeyRef mark = KeyRef::round_mark(kPartition, KeyPartitions(kPartitions));
  started.shard().count_existing(mark, crashed.ports.held(RecordingPorts::name_of(mark)),
                                 started.now);
  return started.replica_state();
}

TEST(Quarantine, LeavesTheReplicaBootstrappingAfterACrash) {
  Node node;
  EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapped);
  node.shard().found_corrupt(Node::key("k"));
  EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapping);
}

TEST(Quarantine, CorruptMarkOrLogRecordForcesBootstrapAfterACrash) {
  for (const bool is_mark : {true, false}) {
    Node node;
    const KeyPartitions partitions(kPartitions);
    node.shard().found_corrupt(is_mark ? KeyRef::round_mark(kPartition, partitions)
                                       : KeyRef::log_record(kPartition, partitions, 1));
    EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapping) << is_mark;
  }
}

TEST(Quarantine, KeepsTheRecordIfTheLossCannotBeStored) {
  Node node;
  node.ports.store_status = StoreStatus::kFailed;
  node.ports.damaged.insert("k");
  node.shard().found_corrupt(Node::key("k"));
  confirm_good_copy(node);
  EXPECT_TRUE(node.ports.quarantined.empty());
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
}

TEST(Quarantine, IsForgottenOnceTheReplicaIsBootstrapped) {
  Node node;
  node.shard().found_corrupt(Node::key("k"));
  for (int source = 0; source < 2; ++source) {
    node.pass_ms(5);
    const std::vector<Sent> asked = range_requests(node);
    ASSERT_EQ(asked.size(), 1U);
    EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapping);
    answer_range(node, asked[0], {}, /*done=*/true);
  }
  node.pass_ms(5);
  ASSERT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapped);
}

TEST(ReplicaReset, LeavesTheReplicaBootstrappingAfterACrash) {
  Node node;
  const Round agreed = stamp_ms_from(node.now, -1000);
  const std::string record = node.ports.records.add(some_state(node));
  node.shard().receive(
      2, Replicate{1, kEpoch, {agreed, agreed}, Node::key("k"), record, Durability::kLogged, false},
      node.now);
  ASSERT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
  node.pass_ms(5);
  for (const auto& read : std::exchange(node.ports.range_reads, {})) {
    node.shard().range_read(read.token, true, {}, /*done=*/true, node.now);
  }
  EXPECT_EQ(after_a_crash(node), ReplicaState::kBootstrapping);
}

// A record that was kept for being newer than one round may be older than the next.
TEST(ReplicaReset, StartsAgainWhenItLearnsOfALaterRound) {
  Node node;
  node.ports.hold("k", some_state(node));
  const std::string record = node.ports.records.add(some_state(node));
  const RangeEntry entries[] = {{Node::key("k"), record}};
  RoundCall commit;
  commit.part = RoundStep::kCommit;
  commit.partition = kPartition;
  for (const Round round : {stamp_ms_from(node.now, -1000), stamp_ms_from(node.now, -1)}) {
    EXPECT_FALSE(node.ports.held("k").never_written());
    commit.round = round;
    node.shard().receive(2, commit, node.now);
    node.pass_ms(5);
    const RangeRead read = node.ports.range_reads.back();
    EXPECT_EQ(read.range.from_hash, 0U);
    node.shard().range_read(read.token, true, entries, /*done=*/false, node.now);
  }
  EXPECT_TRUE(node.ports.held("k").never_written());
}

TEST(Quarantine, SoleReplicaSkipsBootstrap) {
  Node node({1});
  node.ports.damaged.insert("k");
  node.shard().found_corrupt(Node::key("k"));
  node.pass_ms(5);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  EXPECT_EQ(node.outcome(node.submit(Node::read())).code, OutcomeCode::kDamaged);
}

TEST(ReplicaBootstrapTest, IsBootstrappedAfterMergingFromEnoughOthers) {
  Node node;
  node.shard().found_corrupt(Node::key("k"));
  node.pass_ms(5);
  std::vector<Sent> asked = range_requests(node);
  ASSERT_EQ(asked.size(), 1U);
  EXPECT_EQ(asked[0].to, 2U);
  const KeyRef first = Node::key("k");
  answer_range(node, asked[0], {{first, some_state(node)}}, /*done=*/false);
  EXPECT_EQ(node.ports.held("k"), some_state(node));
  asked = range_requests(node);
  ASSERT_EQ(asked.size(), 1U) << "the next page";
  EXPECT_EQ(asked[0].as<FetchRange>()->after_key, "k");
  EXPECT_EQ(asked[0].as<FetchRange>()->from_hash, first.hash);
  answer_range(node, asked[0], {}, /*done=*/true);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping)
      << "W=2 of 3: two sources are needed";
  asked = range_requests(node);
  ASSERT_EQ(asked.size(), 1U);
  EXPECT_EQ(asked[0].to, 3U);
  answer_range(node, asked[0], {{first, some_state(node)}}, /*done=*/true,
               FetchStatus::kBootstrapping);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  EXPECT_EQ(node.shard().metrics().bootstrapped_replicas, 1U);
}

TEST(ReplicaBootstrapTest, CountsAPageOnlyWhenItIsStored) {
  Node node;
  node.shard().found_corrupt(Node::key("k"));
  node.pass_ms(5);
  node.ports.store_status = StoreStatus::kPending;
  const std::vector<Sent> asked = range_requests(node);
  answer_range(node, asked[0], {{Node::key("k"), some_state(node)}}, /*done=*/true);
  EXPECT_TRUE(range_requests(node).empty());
  node.shard().stored(node.ports.stores.back().token, true, node.now);
  EXPECT_EQ(range_requests(node).size(), 1U);
}

TEST(ReplicaBootstrapTest, BeginsAgainWhenAStoreFails) {
  Node node;
  node.shard().found_corrupt(Node::key("k"));
  node.pass_ms(5);
  std::vector<Sent> asked = range_requests(node);
  answer_range(node, asked[0], {}, /*done=*/true);  // node 2 is merged
  asked = range_requests(node);
  node.ports.store_status = StoreStatus::kFailed;
  answer_range(node, asked[0], {{Node::key("k"), some_state(node)}}, /*done=*/true);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
  node.ports.store_status = StoreStatus::kDone;
  node.pass_ms(5);
  asked = range_requests(node);
  ASSERT_EQ(asked.size(), 1U);
  EXPECT_EQ(asked[0].to, 2U) << "the actor has ended: what was merged before does not count";
}

TEST(ReplicaBootstrapTest, ContinuesWithAnotherSourceWhenOneGoesDown) {
  Node node;
  node.shard().found_corrupt(Node::key("k"));
  node.pass_ms(5);
  EXPECT_EQ(range_requests(node)[0].to, 2U);
  node.shard().set_alive(2, false, node.now);
  node.pass_ms(5);
  const std::vector<Sent> asked = range_requests(node);
  ASSERT_EQ(asked.size(), 1U);
  EXPECT_EQ(asked[0].to, 3U);
}

TEST(ReplicaBootstrapTest, SoleReplicaFinishesImmediately) {
  Node node({1});
  node.shard().replicas().at(kPartition).state = ReplicaState::kBootstrapping;
  node.pass_ms(5);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
}

TEST(Count, FollowsWritesDeletesAndExpiry) {
  Node node({1});
  LiveCount& count = node.shard().replicas().at(kPartition).count.of(0);
  Operation set = Node::set("v");
  set.expire_at_ms = node.now.cluster_ms + 1000;
  node.submit(set);
  EXPECT_EQ(count.live(node.now.cluster_ms), 1U);
  EXPECT_EQ(count.expiring(node.now.cluster_ms), 1U);
  EXPECT_EQ(count.live(node.now.cluster_ms + 1000 + LiveCount::kTickMs), 0U);
  node.now.cluster_ms += 2000;
  node.submit(Node::set("w"));
  EXPECT_EQ(count.live(node.now.cluster_ms), 1U);
  EXPECT_EQ(count.expiring(node.now.cluster_ms), 0U);
  node.submit(Node::modify(Modification::kDelete));
  EXPECT_EQ(count.live(node.now.cluster_ms), 0U);
  EXPECT_TRUE(node.shard().count_existing(Node::key("old"), some_state(node), node.now));
  EXPECT_EQ(count.live(node.now.cluster_ms), 1U);
}

TEST(LocalReplicas, LostAcknowledgedWriteForcesANewActorAndBootstrap) {
  Node node;
  node.ports.store_status = StoreStatus::kDone;
  node.submit(Node::put("v"));
  const ActorId actor = node.actor();
  const State held = node.ports.held("k");
  const State nothing;
  ASSERT_EQ(node.shard().replicas().at(kPartition).count.live(node.now.cluster_ms), 1U);
  node.shard().lost(Node::key("k"), /*was_promised=*/true, held, &nothing, node.now);
  EXPECT_NE(node.actor(), actor);
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapping);
  EXPECT_EQ(node.shard().replicas().at(kPartition).count.live(node.now.cluster_ms), 0U);
}

TEST(LocalReplicas, LostUnacknowledgedWriteOnlyChangesTheCount) {
  Node node;
  node.submit(Node::set("v"));
  const ActorId actor = node.actor();
  const State held = node.ports.held("k");
  const State nothing;
  node.shard().lost(Node::key("k"), /*was_promised=*/false, held, &nothing, node.now);
  EXPECT_EQ(node.actor(), actor);  // Only stored() retires the actor.
  EXPECT_EQ(node.replica_state(), ReplicaState::kBootstrapped);
  EXPECT_EQ(node.shard().replicas().at(kPartition).count.live(node.now.cluster_ms), 0U);
}

TEST(Replica, DurabilityRespectsLocalConfigAndEngine) {
  ShardConfig config = Node::default_config();
  config.durability = Durability::kMemory;
  config.engine_can_sync = false;
  Node memory({1, 2, 3}, config);
  config.durability = Durability::kSynced;
  config.engine_can_sync = true;
  Node synced({1, 2, 3}, config);
  for (Node* node : {&memory, &synced}) {
    const std::string record =
        node->ports.records.add(put_state({stamp_ms_from(node->now, 0), 22}, "v"));
    Replicate write;
    write.id = 5;
    write.epoch = kEpoch;
    write.key = Node::key("k");
    write.record = record;
    write.durability = node == &memory ? Durability::kSynced : Durability::kMemory;
    node->shard().receive(2, write, node->now);
    const auto acks = node->ports.take<ReplicateAck>();
    ASSERT_EQ(acks.size(), 1U);
    EXPECT_EQ(acks[0].as<ReplicateAck>()->durability,
              node == &memory ? Durability::kMemory : Durability::kSynced);
  }
  EXPECT_EQ(synced.ports.stores.back().durability, Durability::kSynced);
}

}  // namespace
}  // namespace kindred

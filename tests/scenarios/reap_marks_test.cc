// Tests reap round marks with restarted replicas and restored hints (docs/design/repair.md).

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>

#include "replication/causal/write.h"
#include "tests/scenarios/reaping.h"

namespace kindred {
namespace {

using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::Peer;
using exchange_test::World;
using reaping_test::exchange;
using reaping_test::held;
using reaping_test::hold_everywhere;
using reaping_test::kLongAgoMs;
using reaping_test::reap;

State old_value(World& world) {
  return world.state(5, kLongAgoMs, "deleted long ago");
}
State tombstone(World& world) {
  State state = old_value(world);
  apply_register(state, {stamp_at_ms(kLongAgoMs + 1), 6}, nullptr);  // DEL
  return state;
}
KeyRef mark_key() {
  return KeyRef::round_mark(kPartition, kPartitions);
}
const core::LocalReplica& copy(World& world, NodeId id) {
  return world.peer(id).shard().replicas().at(kPartition);
}

/// Restarts a node with an empty engine and its replicas in the state `replica_state`.
Peer& restart_empty(World& world, NodeId id, core::ReplicaState replica_state) {
  world.peers[id - 1] = std::make_unique<Peer>(world, id);
  Peer& peer = world.peer(id);
  peer.shard().set_cluster(std::make_shared<membership::ClusterConfig>(world.cluster_config),
                           replica_state, world.now);
  return peer;
}
void see_all(World& world, Peer& peer) {
  for (NodeId id = 1; id <= world.peers.size(); ++id) {
    peer.shard().set_alive(id, true, world.now);
  }
}

// Node 3 votes and its machine crashes. The mark with its vote survives, but the tombstone is lost.
TEST(ReapProgress, BootstrappingReplicaDiscardsItsEarlierVote) {
  World world(31, 3);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  world.drops = [](NodeId, NodeId to, const Message& message) {
    const auto* call = std::get_if<RoundCall>(&message);
    return call != nullptr && call->part == RoundStep::kCommit && to == 3;
  };
  reap(world);
  world.drops = nullptr;
  const Round voted = copy(world, 3).mark.clean;
  ASSERT_NE(voted, 0U);
  ASSERT_EQ(copy(world, 3).mark.round, 0U);
  const State kept = held(world.peer(3), mark_key());

  Peer& back = restart_empty(world, 3, core::ReplicaState::kBootstrapping);
  back.hold(mark_key(), kept, world.now);
  back.hold(key, old_value(world), world.now);
  EXPECT_EQ(copy(world, 3).mark.clean, 0U);
  see_all(world, back);
  world.pass_ms(5000);
  exchange(world);
  ASSERT_EQ(copy(world, 3).state, core::ReplicaState::kBootstrapped);
  EXPECT_EQ(copy(world, 3).mark.round, voted);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_TRUE(held(world.peer(id), key).siblings.empty()) << "the key reappeared at node " << id;
  }
}

// Node 3 takes part in a round without syncing. The mark reaches its disk but the tombstone does
// not, and the node restarts with syncing enabled.
TEST(ReapProgress, UnsyncedMarkIsIgnoredEvenIfSyncingIsEnabledLater) {
  World world(35, 3);
  core::ShardConfig unsynced;
  unsynced.durability = Durability::kMemory;
  world.peer(3).configure(unsynced);
  const KeyRef key = world.key(1);
  hold_everywhere(world, key, tombstone(world));
  reap(world);
  ASSERT_NE(copy(world, 3).mark.round, 0U);
  const State kept = held(world.peer(3), mark_key());

  Peer& back = restart_empty(world, 3, core::ReplicaState::kBootstrapping);
  back.hold(mark_key(), kept, world.now);
  back.hold(key, old_value(world), world.now);
  EXPECT_EQ(copy(world, 3).mark.round, 0U);
  EXPECT_EQ(copy(world, 3).mark.clean, 0U);
  see_all(world, back);
  world.pass_ms(5000);
  exchange(world);
  ASSERT_EQ(copy(world, 3).state, core::ReplicaState::kBootstrapped);
  EXPECT_EQ(copy(world, 3).mark.round, copy(world, 1).mark.round);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_TRUE(held(world.peer(id), key).siblings.empty()) << "the key reappeared at node " << id;
  }
}

// Digests of reaped keys are remembered up to a bound, however many rounds a cycle has.
TEST(ReapProgress, MemoryForReapedKeysIsBounded) {
  constexpr uint64_t kKeys = 9000;
  World world(32, 2);
  for (uint64_t i = 0; i < kKeys; ++i) {
    hold_everywhere(world, world.key(i), tombstone(world));
  }
  size_t most = 0;
  world.observe = [&](NodeId, const Message&) {
    most = std::max({most, copy(world, 1).reaped.size(), copy(world, 2).reaped.size()});
  };
  reap(world);
  world.pass_ms(5000);  // The rounds wait for the background budget.
  EXPECT_GT(most, 8000U);
  EXPECT_LE(most, 8192U);
  for (NodeId id = 1; id <= 2; ++id) {
    EXPECT_EQ(world.peer(id).tree().keys(), 0U);
    EXPECT_EQ(world.peer(id).shard().metrics().reaped_keys, kKeys);
  }
}

/// Reaps `key` on nodes 1 to 3. Node 4 holds no replica.
void reap_at_owners(World& world, const KeyRef& key) {
  for (NodeId id = 1; id <= 3; ++id) {
    world.peer(id).hold(key, tombstone(world), world.now);
  }
  reap(world);
  ASSERT_NE(copy(world, 3).mark.round, 0U);
}

// A hint for a former replica is sent to all current replicas, including the node that holds it.
// They all reject it because it predates the reap round, so it must be dropped.
TEST(ReapProgress, StaleHintRejectedByItsOwnNodeIsDropped) {
  World world(33, /*nodes=*/4, /*replicas=*/3);
  const KeyRef key = world.key(1);
  reap_at_owners(world, key);
  KeyRef hint = key;
  hint.hint_for = 4;
  world.peer(3).hold(hint, old_value(world), world.now);
  ASSERT_EQ(world.peer(3).shard().hints().pending_count(), 1U);
  world.pass_ms(5000);
  EXPECT_EQ(world.peer(3).shard().hints().pending_count(), 0U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_TRUE(held(world.peer(id), key).siblings.empty()) << "the key reappeared at node " << id;
  }
}

// A rejected hint that was written after the round is relabelled and delivered.
TEST(ReapProgress, NewHintRejectedByItsOwnNodeIsDelivered) {
  World world(34, /*nodes=*/4, /*replicas=*/3);
  reap_at_owners(world, world.key(1));
  KeyRef hint = world.key(2);
  const KeyRef fresh = hint;
  hint.hint_for = 4;
  world.peer(3).hold(hint, world.state(7, world.now.cluster_ms + 50, "new"), world.now);
  world.pass_ms(5000);
  EXPECT_EQ(world.peer(3).shard().hints().pending_count(), 0U);
  for (NodeId id = 1; id <= 3; ++id) {
    EXPECT_EQ(held(world.peer(id), fresh).siblings.size(), 1U) << "lost at node " << id;
  }
}

}  // namespace
}  // namespace kindred

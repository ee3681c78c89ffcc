// A clean shutdown saves the Merkle trees and key counts, so that the next start need not read all
// records (docs/design/repair.md).

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "protocol/record/saved_replica.h"
#include "replication/causal/write.h"
#include "replication/ring/slot.h"
#include "tests/unit/node/exchange_world.h"

namespace kindred {
namespace {

using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::Peer;
using exchange_test::World;

constexpr uint64_t kSaveId = 77;
constexpr NodeId kStopped = 2;
constexpr uint64_t kKeys = 1000;

using Saves = std::map<uint16_t, std::string>;  // The saved tree and counts of each partition.

Saves save(Peer& peer) {
  Saves saves;
  for (uint16_t p = 0; p < kPartitions; ++p) {
    if (const auto copy = peer.shard().saved_replica(p); copy) {
      record::encode_saved_replica(kSaveId, p, *copy, &saves[p]);
    }
  }
  return saves;
}

bool restore(Peer& peer, uint16_t partition, const Saves& saves) {
  const auto saved = saves.find(partition);
  entropy::SavedReplica copy;
  return saved != saves.end() &&
         record::decode_saved_replica(saved->second, kSaveId, partition, &copy) &&
         peer.shard().restore_replica(partition, std::move(copy));
}

/// Restarts the node on the same engine. Partitions that are not in `saves` are scanned.
Peer& start(World& world, const Saves& saves) {
  world.ended_peers.push_back(std::move(world.peers[kStopped - 1]));
  world.peers[kStopped - 1] = std::make_unique<Peer>(world, kStopped);
  Peer& peer = world.peer(kStopped);
  peer.engine() = world.ended_peers.back()->engine();
  world.install_at(peer, 1);
  std::map<uint16_t, bool> is_restored;
  for (uint16_t p = 0; p < kPartitions; ++p) {
    is_restored[p] = restore(peer, p, saves);
  }
  for (const auto& [stored, record] : peer.engine()) {
    KeyRef key;
    State state;
    EXPECT_TRUE(record::decode_stored_key(stored, kPartitions, &key));
    EXPECT_TRUE(record::decode_record(key, record, &state));
    if (!is_restored[key.partition] && !state.never_written()) {
      EXPECT_TRUE(peer.shard().count_existing(key, state, world.now));
    }
  }
  peer.shard().finish_inventory();
  return peer;
}

/// Returns a reference node that has scanned all records of kStopped.
std::unique_ptr<Peer> counted(World& world) {
  auto peer = std::make_unique<Peer>(world, kStopped);
  world.install_config(*peer);
  for (const auto& [stored, record] : world.peer(kStopped).engine()) {
    KeyRef key;
    State state;
    EXPECT_TRUE(record::decode_stored_key(stored, kPartitions, &key));
    EXPECT_TRUE(record::decode_record(key, record, &state));
    if (!state.never_written()) {
      peer->hold(key, state, world.now);
    }
  }
  return peer;
}

void expect_as_counted(World& world) {
  const auto reference = counted(world);
  core::LocalReplica& expected = reference->shard().replicas().at(kPartition);
  core::LocalReplica& found = world.peer(kStopped).shard().replicas().at(kPartition);
  EXPECT_GE(expected.tree.tree().keys(), kKeys);
  EXPECT_TRUE(found.tree.is_exact());
  EXPECT_EQ(found.tree.tree().keys(), expected.tree.tree().keys());
  EXPECT_EQ(found.tree.tree().root(), expected.tree.tree().root());
  const uint64_t now_ms = world.now.cluster_ms;
  EXPECT_EQ(found.count.live(now_ms), expected.count.live(now_ms));
  EXPECT_EQ(found.count.of(0).expiring(now_ms), expected.count.of(0).expiring(now_ms));
  EXPECT_EQ(found.count.dead(now_ms), expected.count.dead(now_ms));
  EXPECT_EQ(found.count.crowded(), expected.count.crowded());
  EXPECT_EQ(found.count.of(0).by_siblings(), expected.count.of(0).by_siblings());
  EXPECT_EQ(found.count.of(0).by_clock(), expected.count.of(0).by_clock());
}

void write(World& world, NodeId at, const KeyRef& key, OpKind kind, uint64_t ttl_ms = 0) {
  Operation operation;
  operation.kind = kind;
  operation.modification = Modification::kDelete;  // Used only by kModify.
  operation.key = key;
  operation.quorum.w = kind == OpKind::kSet ? 1 : QuorumSpec::kAsConfigured;  // No log is needed.
  operation.value = Value::borrowed("value");
  operation.expire_at_ms = ttl_ms == 0 ? 0 : world.now.cluster_ms + ttl_ms;
  world.peer(at).shard().submit(++world.tokens, operation, world.now);
}

/// Writes values, tombstones, siblings, expired keys and keys with a TTL.
void write_all_kinds(World& world) {
  for (uint64_t i = 0; i < kKeys; ++i) {
    write(world, 1, world.key(i), OpKind::kSet, i % 5 == 0 ? 100 + i : 0);
  }
  world.settle();
  for (uint64_t i = 0; i < kKeys; i += 7) {
    write(world, 2, world.key(i), i % 2 == 0 ? OpKind::kModify : OpKind::kPut);
  }
  world.settle();
  world.now.cluster_ms += 500;
}

TEST(SavedTrees, RestoredTreeMatchesAFullScan) {
  World world(41);
  write_all_kinds(world);
  world.peer(kStopped).shard().seal();
  const Saves saves = save(world.peer(kStopped));
  ASSERT_EQ(saves.size(), kPartitions);
  world.now.cluster_ms += 200;  // More keys expire while the node is down.
  Peer& back = start(world, saves);
  EXPECT_EQ(back.shard().metrics().restored_replicas, kPartitions);
  expect_as_counted(world);
  core::ReplicaKeyCounts count = back.shard().replicas().at(kPartition).count;
  EXPECT_NE(count.of(0).by_siblings()[0], 0U) << "tombstones";
  EXPECT_NE(count.of(0).by_siblings()[2], 0U) << "keys of two siblings";
  EXPECT_EQ(world.repair(1).keys_compared, 0U);
}

TEST(SavedTrees, WithoutThemKeysAreCountedDuringWritesAndFlushes) {
  for (uint64_t prng_seed = 0; prng_seed < 6; ++prng_seed) {
    World world(prng_seed);
    write_all_kinds(world);
    for (uint64_t i = kKeys; i < 10 * kKeys; ++i) {
      write(world, 1, world.key(i), OpKind::kSet);
      world.deliver_all();
    }
    shard::Shard& back = start(world, {}).shard();
    back.count_later(kPartition);
    EXPECT_FALSE(back.saved_replica(kPartition));
    bool is_counted = false;
    back.when_counted([&] { is_counted = true; });
    EXPECT_FALSE(is_counted);
    for (uint64_t turn = 0; turn < 20; ++turn) {
      world.tick();
      for (uint64_t i = 0; i < 50; ++i) {
        write(world, 1 + i % 2, world.key(world.random() % 300 * 40),
              i % 3 == 0 ? OpKind::kModify : OpKind::kSet, i % 5 == 0 ? 1'000'000 : 0);
      }
      if (turn == prng_seed) {
        world.install(2);  // All keys are newer than this flush, but it resets the counts.
      }
      world.deliver_all();
    }
    EXPECT_TRUE(is_counted);
    world.pass_ms(5'000);
    expect_as_counted(world);
  }
}

// A key migration waits for is_sweeping(), and fails after ten seconds.
TEST(SavedTrees, WithoutThemTheCountIsNotASweep) {
  World world(41);
  write_all_kinds(world);
  shard::Shard& back = start(world, {}).shard();
  back.count_later(kPartition);
  for (int turn = 0; turn < 20; ++turn) {
    world.tick();
    EXPECT_FALSE(back.is_sweeping());
    world.deliver_all();
  }
  EXPECT_EQ(back.replicas().uncounted(), 0U);
}

TEST(SavedTrees, WithoutThemARepairWaitsForTheTree) {
  World world(40);
  write_all_kinds(world);
  start(world, {}).shard().count_later(kPartition);
  const RepairReport report = world.repair(kStopped);
  EXPECT_TRUE(report.ok);
  EXPECT_EQ(report.keys_compared, 0U);
}

// A write that was stored during shutdown would be in the engine but not in the saved tree.
TEST(SavedTrees, NoWriteIsStoredAfterSaving) {
  World world(42);
  write_all_kinds(world);
  world.peer(kStopped).shard().seal();
  const Saves saves = save(world.peer(kStopped));
  write(world, 1, world.key(kKeys + 1), OpKind::kSet);
  world.settle();
  start(world, saves);
  expect_as_counted(world);
}

TEST(SavedTrees, RestoredTreesAreVerifiedOnceDuringWrites) {
  World world(43);
  write_all_kinds(world);
  world.peer(kStopped).shard().seal();
  Peer& back = start(world, save(world.peer(kStopped)));
  ASSERT_TRUE(back.shard().replicas().at(kPartition).tree.is_unchecked());
  for (uint64_t i = 0; i < 40; ++i) {
    write(world, 1, world.key(i * 25), i % 3 == 0 ? OpKind::kModify : OpKind::kSet);
    write(world, 1, world.key(2 * kKeys + i), OpKind::kSet, 10'000);
    world.pass_ms(5);
  }
  world.pass_ms(2000);
  EXPECT_EQ(back.shard().metrics().verified_replicas, kPartitions);
  EXPECT_EQ(back.shard().metrics().corrected_replicas, 0U);
  EXPECT_FALSE(back.shard().needs_tick());
  expect_as_counted(world);
}

// A saved tree that is older than the records should never be loaded. If it is, it is detected and
// rebuilt.
TEST(SavedTrees, StaleTreeAndCountsAreRebuilt) {
  World world(44);
  write_all_kinds(world);
  const Saves early = save(world.peer(kStopped));
  for (uint64_t i = 0; i < 30; ++i) {
    write(world, 1, world.key(kKeys + i), OpKind::kSet);
    write(world, 1, world.key(3 * i), OpKind::kSet);
  }
  world.settle();
  world.peer(kStopped).shard().seal();
  Peer& back = start(world, early);
  write(world, 1, world.key(5), OpKind::kSet);
  world.pass_ms(3000);
  EXPECT_EQ(back.shard().metrics().corrected_replicas, 1U);
  expect_as_counted(world);
  EXPECT_EQ(world.repair(1).keys_compared, 0U);
}

// Rebuilding a suspect tree takes priority over the slow verification of restored trees.
TEST(SavedTrees, VerificationYieldsToRebuilds) {
  World world(45);
  write_all_kinds(world);
  world.peer(kStopped).shard().seal();
  Peer& back = start(world, save(world.peer(kStopped)));
  world.pass_ms(10);
  ASSERT_TRUE(back.shard().replicas().at(kPartition).tree.is_unchecked())
      << "verification is still running";
  back.shard().set_storage(StorageFault::kFailing);
  back.shard().set_storage(StorageFault::kNone);
  world.settle();
  EXPECT_LE(back.shard().metrics().verified_replicas, 1U) << "only an empty partition was verified";
  expect_as_counted(world);
}

// A tree that is suspect or being rebuilt is not saved, so the next start scans its partition.
TEST(SavedTrees, InexactTreesAreNotSaved) {
  World world(46);
  write_all_kinds(world);
  Peer& peer = world.peer(kStopped);
  peer.shard().replicas().at(kPartition).tree.invalidate();
  EXPECT_EQ(save(peer).count(kPartition), 0U);
  EXPECT_EQ(save(peer).size(), kPartitions - 1);
  peer.shard().found_corrupt(world.key(1));
  EXPECT_TRUE(save(peer).empty());
}

}  // namespace
}  // namespace kindred

// Eviction on a cluster of real shards (docs/design/storage.md).

#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class Eviction : public LeaderCluster {
 protected:
  static constexpr size_t kKeys = 200;

  Eviction() {
    run(1, modify(Modification::kDelete, {}, 2));
    for (size_t key = 3; key < kKeys; ++key) {
      add_key(kPartition);
    }
    install();
    config_.cache.policy = EvictionPolicy::kAllkeysLru;
  }

  void install() {
    for (auto& peer : world_.peers) {
      world_.install_config(*peer);
    }
  }
  void opt_out(size_t key) {
    Keyspace keyspace;
    keyspace.pattern = get(key).key.key;
    keyspace.evict = false;
    ASSERT_TRUE(put_keyspace(world_.cluster_config.keyspaces, keyspace));
  }
  void limit(uint64_t bytes) {
    config_.cache.maxmemory = bytes;
    configure(config_);
  }
  /// Lets each node accept writes by itself.
  void use_smallest_quorums() {
    config_.quorum.read = config_.quorum.write = 1;
    config_.quorum.sloppy = SloppyQuorum::kYes;
    configure(config_);
  }
  uint64_t bytes(NodeId node) { return shard(node).live_bytes(world_.now); }
  /// Writes all keys in order, and returns their size.
  uint64_t fill() {
    for (size_t key = 0; key < kKeys; ++key) {
      run(1, set(std::string(100, 'v'), key));
      pass_ms(5);
    }
    return bytes(1);
  }
  /// Runs the evictors of `nodes` for a second, and returns the status of the last.
  eviction::MemoryStatus poll(const std::vector<NodeId>& nodes = {5, 4, 3, 2, 1},
                              const eviction::MemoryStatus& others = {}) {
    eviction::MemoryStatus status;
    for (int round = 0; round < 100; ++round) {
      for (const NodeId node : nodes) {
        status = shard(node).evictor().poll(others, world_.now);
      }
      pass_ms(eviction::Evictor::kPollMs);
    }
    return status;
  }
  Operation eviction_of(const State& chosen) const {
    Operation operation = modify(Modification::kEvict);
    operation.expected_digest = digest(chosen);
    return operation;
  }

  core::ShardConfig config_;
};

TEST_F(Eviction, ThreeReplicasTogetherEvictOnlyTheExcess) {
  const uint64_t all = fill();
  limit(all / 2);
  for (NodeId node = 1; node <= 3; ++node) {
    shard(node).notifications().wants_evicted = true;
  }
  poll();
  size_t events = 0;
  for (NodeId node = 1; node <= 3; ++node) {
    EXPECT_LE(bytes(node), all / 2);
    EXPECT_GE(bytes(node), all / 2 - 4 * all / kKeys);
    EXPECT_TRUE(stored(node, 0).siblings.empty());
    events += shard(node).notifications().evicted.size();
  }
  EXPECT_EQ(events, shard(1).metrics().evicted_keys);
  EXPECT_NE(read(4, kKeys - 1), "nil");
}

TEST_F(Eviction, SparesAKeyThatWasReadAtANodeWithoutAReplica) {
  limit(0);
  const uint64_t all = fill();
  shard(5).evictor().note_use(kPartition, {.key_hash = get().key.hash}, world_.now);
  poll();
  limit(all / 2);
  poll();
  EXPECT_NE(read(1, 0), "nil");
  EXPECT_EQ(read(1, 1), "nil");
}

TEST_F(Eviction, ReachesKeysThatDoNotFitInTheIndex) {
  config_.eviction_bytes_max = 4000;
  fill();
  limit(1);
  EXPECT_FALSE(poll().can_evict);
  EXPECT_EQ(bytes(1), 0U);
}

TEST_F(Eviction, LeavesTheExcessToAShardWithColderKeys) {
  const uint64_t all = fill();
  limit(all);
  EXPECT_EQ(poll({1}, {.live_bytes = all / 2, .next_rank = 1}).live_bytes, all);
  EXPECT_LE(poll({1}, {.live_bytes = all / 2}).live_bytes, all - all / 2);
}

TEST_F(Eviction, SparesAKeyWhoseTtlWasJustRemoved) {
  Operation expiring = set("v");
  expiring.expire_at_ms = world_.now.cluster_ms + 60'000;
  run(1, expiring);
  const Operation eviction = eviction_of(stored(1));
  run(2, modify(StringCall::kPersist));
  EXPECT_FALSE(run(3, eviction).applied);
  EXPECT_EQ(read(1), "v");
}

TEST_F(Eviction, DoesNotCountALaterDeletionOfTheKey) {
  run(1, set("v"));
  limit(1);
  poll();
  run(1, set_field("field", "v"));
  run(1, modify(Modification::kDelete));
  EXPECT_EQ(shard(1).metrics().evicted_keys, 1U);
}

TEST_F(Eviction, LeaderEnforcesAnOptOutThatTheRequesterHasMissed) {
  run(1, set("v"));
  opt_out(0);
  world_.install_config(world_.peer(1));
  limit(1);
  poll();
  EXPECT_EQ(read(1), "v");
}

TEST_F(Eviction, OptOutHoldsWithoutALeader) {
  run(1, set("v"));
  opt_out(0);
  install();
  pass_ms(100);
  use_smallest_quorums();
  take_down(3);
  limit(1);
  EXPECT_FALSE(poll({3}).can_evict);
  EXPECT_EQ(shown(stored(3)), "v");
}

TEST_F(Eviction, DoesNotExposeAnOlderValueOfAnIsolatedReplica) {
  use_smallest_quorums();
  take_down(3);
  run(3, set("older"));
  pass_ms(100);
  run(1, set_field("field", "newer"));
  limit(1);
  poll({1, 2});
  EXPECT_EQ(bytes(2), 0U);
  EXPECT_TRUE(merge(stored(1), stored(3)).siblings.empty());
}

TEST_F(Eviction, WithoutALeaderSparesNewerWritesAndCollections) {
  run(1, set("old"));
  run(1, set_field("field", "v", kOther));
  pass_ms(100);
  use_smallest_quorums();
  take_down(3);
  run(1, set("new"));
  pass_ms(100);
  limit(1);
  poll({3});
  EXPECT_TRUE(is_evicted(stored(3)));
  EXPECT_EQ(shown(merge(stored(1), stored(3))), "new");
  EXPECT_EQ(stored(3, kOther), stored(1, kOther));
}

TEST_F(Eviction, ReplicaThatMissedEvictionsGetsUnderItsLimit) {
  const uint64_t all = fill();
  take_down(3);
  limit(all / 2);
  poll({1, 2});
  EXPECT_LE(bytes(1), all / 2);
  heal();
  poll();
  poll();
  EXPECT_LE(bytes(3), all / 2);
  EXPECT_GE(bytes(1), all * 2 / 5);
}

TEST(AccessTable, CountsLogarithmicallyAndDecays) {
  const CacheSettings settings{.policy = EvictionPolicy::kAllkeysLfu};
  eviction::AccessTable table(settings, 1);
  table.record({7, KeyUse::Kind::kWrite}, 0);
  EXPECT_EQ(table.usage_of(7, 0, 0).frequency, 5);
  table.record({7, KeyUse::Kind::kRead, 1000}, 0);
  const int frequency = table.usage_of(7, 0, 0).frequency;
  EXPECT_NEAR(frequency, 19, 6);
  table.reserve(1'000'000'000, 1 << 20);
  EXPECT_EQ(table.bytes(), 1U << 20);
  EXPECT_EQ(table.usage_of(7, 0, 180'000).frequency, frequency - 3);
}

}  // namespace
}  // namespace kindred::leader_test

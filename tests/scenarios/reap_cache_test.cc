// Tests that reaping keeps up with a cache (docs/design/repair.md).

#include <gtest/gtest.h>

#include "replication/causal/write.h"
#include "tests/scenarios/reaping.h"

namespace kindred::reaping_test {
namespace {

class CacheReaping : public testing::Test {
 protected:
  CacheReaping() {
    core::ShardConfig config;
    config.cache = {.maxmemory = 1 << 30, .policy = EvictionPolicy::kAllkeysLru};
    config.background_bytes_per_s = 1;
    for (auto& one : world_.peers) {
      one->configure(config);
    }
  }

  State value() { return world_.state(5, kLongAgoMs, "cached"); }
  Dot seconds_ago(uint64_t age_s) { return {stamp_at_ms(world_.now.cluster_ms - age_s * 1000), 6}; }
  State evicted() {
    State state = value();
    apply_eviction(state, seconds_ago(2));
    return state;
  }
  State deleted(uint64_t age_s) {
    State state = value();
    apply_register(state, seconds_ago(age_s), nullptr);
    return state;
  }
  void hold_keys(uint64_t first, uint64_t count, const State& state) {
    for (uint64_t n = first; n < first + count; ++n) {
      hold_everywhere(world_, world_.key(n), state);
    }
  }
  uint64_t reaped() { return world_.peer(3).shard().metrics().reaped_keys; }

  World world_{40, 3};
};

TEST_F(CacheReaping, ABacklogWaitsForEveryMemberAndThenIgnoresTheBudget) {
  hold_keys(0, 2000, evicted());
  world_.peer(1).shard().set_alive(3, false, world_.now);
  reap(world_);
  EXPECT_EQ(reaped(), 0U);
  EXPECT_EQ(world_.peer(1).shard().metrics().reap_held_up_by, 3U);

  world_.peer(1).shard().set_alive(3, true, world_.now);
  world_.pass_ms(4000);
  EXPECT_EQ(reaped(), 2000U);
  EXPECT_EQ(world_.peer(1).shard().metrics().reap_rounds, 4U);
}

TEST_F(CacheReaping, AReplicaThatMissedTheEvictionKeepsTheTombstoneAlive) {
  const KeyRef key = world_.key(1);
  world_.peer(1).hold(key, evicted(), world_.now);
  world_.peer(2).hold(key, evicted(), world_.now);
  world_.peer(3).hold(key, value(), world_.now);
  reap(world_);
  EXPECT_TRUE(is_evicted(held(world_.peer(1), key)));
}

TEST_F(CacheReaping, DeletionsWaitAMinuteUnlessTheirKeyspaceOptsOut) {
  world_.cluster_config.keyspaces = {{.pattern = "k3*", .evict = false}};
  world_.install(0);
  hold_keys(1, 1, deleted(2));
  hold_keys(2, 2, deleted(61));
  reap(world_);
  EXPECT_EQ(reaped(), 1U);
  EXPECT_TRUE(held(world_.peer(3), world_.key(2)).never_written());
}

TEST_F(CacheReaping, ATombstoneThatAppearsDuringARoundIsNotForgotten) {
  hold_keys(0, 1, evicted());
  bool has_appeared = false;
  world_.observe = [&](NodeId, const Message& message) {
    if (std::holds_alternative<RoundReply>(message) && !std::exchange(has_appeared, true)) {
      hold_keys(1, 1, evicted());
    }
  };
  reap(world_);
  world_.pass_ms(4000);
  EXPECT_EQ(reaped(), 2U);
}

TEST_F(CacheReaping, WaitDoesNotMistakeALostOverwriteForAReapedOne) {
  hold_keys(0, 1, evicted());
  hold_keys(1, 1, value());
  reap(world_);
  ASSERT_EQ(reaped(), 1U);
  Operation wait;
  wait.kind = OpKind::kWaitForReplicas;
  wait.key = world_.key(1);
  wait.replicas_wanted = 2;
  wait.context.covered.add_dot(seconds_ago(30));
  const ClientToken token = ++world_.tokens;
  world_.peer(1).shard().submit(token, wait, world_.now);
  world_.pass_ms(100);
  EXPECT_EQ(world_.peer(1).outcomes.at(token).integer, 0);
}

TEST_F(CacheReaping, AFewTombstonesAmongManyKeysAreReapedLater) {
  hold_keys(0, 500, value());
  hold_keys(500, 1, evicted());
  reap(world_);
  EXPECT_EQ(reaped(), 0U);
  world_.pass_ms(10'000);
  EXPECT_EQ(reaped(), 1U);
}

}  // namespace
}  // namespace kindred::reaping_test

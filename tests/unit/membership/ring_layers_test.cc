#include "replication/membership/changes/ring_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/unit/membership/ring_plans.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

using testing::HasSubstr;
using testing::StartsWith;

TEST(RingPlan, CustomNCreatesALayerWithTheSameOwners) {
  const ClusterConfig start = founded(5, 16, 3);
  const ClusterConfig split = with_keyspace(start, "a*", 2);
  ASSERT_EQ(split.ring.partition_count(), 32u);
  for (PartitionIndex p = 0; p < 16; ++p) {
    EXPECT_TRUE(std::ranges::equal(split.ring.owners(16 + p), start.ring.owners(p)));
    EXPECT_EQ(split.epoch_of(p), split.epoch) << "requests of before don't go on";
    EXPECT_EQ(split.epoch_of(16 + p), split.epoch);
    const Move* move = split.find_move(16 + p);
    ASSERT_NE(move, nullptr);
    EXPECT_TRUE(std::ranges::equal(move->new_replicas, start.ring.owners(p).first(2)));
    EXPECT_EQ(split.find_move(p), nullptr);
  }
  const ClusterConfig end = settled(split);
  for (PartitionIndex p = 0; p < 16; ++p) {
    EXPECT_TRUE(std::ranges::equal(end.ring.owners(16 + p), start.ring.owners(p).first(2)));
    EXPECT_TRUE(std::ranges::equal(end.ring.owners(p), start.ring.owners(p)));
  }
}

TEST(RingPlan, RaisingNExtendsThePreferenceList) {
  const ClusterConfig end = settled(with_keyspace(founded(6, 16, 3), "a*", 5));
  for (PartitionIndex p = 16; p < 32; ++p) {
    EXPECT_EQ(end.ring.owners(p).size(), 5u);
    EXPECT_TRUE(std::ranges::equal(end.ring.owners(p).first(3), end.ring.owners(p - 16)));
  }
  const ClusterConfig few = settled(with_keyspace(founded(4, 16, 3), "a*", 5));
  EXPECT_EQ(few.ring.owners(16).size(), 4u) << "no more than there are members";
  EXPECT_EQ(settled(after(few, join_of(5))).ring.owners(16).size(), 5u);
}

TEST(RingPlan, RemovingNRestoresTheEnclosingLayersOwners) {
  const ClusterConfig one = settled(with_keyspace(founded(5, 16, 3), "a*", 1));
  EXPECT_EQ(one.ring.owners(16).size(), 1u);
  ClusterConfig next = next_config(one);
  ASSERT_TRUE(remove_keyspace(next.keyspaces, "a*"));
  ASSERT_TRUE(add_layers(&next));
  start_moves(&next);
  const ClusterConfig end = settled(next);
  ASSERT_EQ(end.layers.size(), 1u) << "it may have an n again, and moves then";
  for (PartitionIndex p = 0; p < 16; ++p) {
    EXPECT_TRUE(std::ranges::equal(end.ring.owners(16 + p), end.ring.owners(p)));
  }
  EXPECT_EQ(settled(with_keyspace(end, "a*", 2)).ring.owners(16).size(), 2u);
}

TEST(RingPlan, ANarrowerPatternIsSplitOffTheWiderOne) {
  const ClusterConfig wide = settled(with_keyspace(founded(5, 16, 3), "a*", 2));
  const ClusterConfig split = with_keyspace(wide, "ab*", 3);
  ASSERT_EQ(split.ring.partition_count(), 48u);
  EXPECT_TRUE(std::ranges::equal(split.ring.owners(32), wide.ring.owners(16)));
  EXPECT_EQ(split.epoch_of(16), split.epoch);
  EXPECT_TRUE(split.log_groups.log(0).sources.empty()) << "its keys stay where they are";
  EXPECT_EQ(settled(split).ring.owners(32).size(), 3u);
}

TEST(RingPlan, NewLayerInheritsMovesInProgress) {
  const ClusterConfig moving = after(founded(3, 16, 3), join_of(4));
  const ClusterConfig split = with_keyspace(moving, "a*", 2);
  for (const Move& move : moving.moves) {
    const Move* other = split.find_move(16 + move.partition);
    ASSERT_NE(other, nullptr);
    EXPECT_EQ(other->new_replicas, move.new_replicas);
  }
  const ClusterConfig end = settled(split);
  EXPECT_TRUE(std::ranges::equal(end.ring.owners(16), end.ring.owners(0).first(2)));
}

// Replicas must catch up even if their preference list does not change. A write acknowledged under
// the old N may be on fewer of them than the new N assumes.
TEST(RingPlan, LowerNAppliesOnceAllReplicasCatchUp) {
  const ClusterConfig few = settled(with_keyspace(founded(3, 16, 3), "a*", 5));
  EXPECT_EQ(few.replicas_for_quorum(16), 5u);
  ClusterConfig falls = with_keyspace(few, "a*", 3);
  ASSERT_EQ(falls.moves.size(), 16u);
  EXPECT_EQ(falls.replicas_for_quorum(16), 5u);
  EXPECT_EQ(falls.layers[0].reducing_to, 3);
  const ClusterConfig end = settled(falls);
  EXPECT_EQ(end.replicas_for_quorum(16), 3u);
  EXPECT_EQ(end.max_replicas_of(16), 3u);
  EXPECT_EQ(end.layers[0].reducing_to, 0);
  // A member removed in the meantime may hold writes that the others still lack.
  ClusterConfig removed = after(falls, remove_of(3));
  EXPECT_EQ(removed.replicas_for_quorum(16), 5u);
  EXPECT_EQ(settled(removed).replicas_for_quorum(16), 3u);
  // Lowering N again restarts the catch-up. Restoring N cancels it.
  EXPECT_EQ(with_keyspace(falls, "a*", 2).replicas_for_quorum(16), 5u);
  EXPECT_EQ(settled(with_keyspace(falls, "a*", 2)).replicas_for_quorum(16), 2u);
  EXPECT_EQ(settled(with_keyspace(falls, "a*", 5)).replicas_for_quorum(16), 5u);
}

TEST(RingPlan, APartitionsNumberHas16Bits) {
  ClusterConfig cluster_config = founded(3, kSlotCount, 3);
  for (const char* pattern : {"a*", "b*", "c*"}) {
    cluster_config = settled(with_keyspace(cluster_config, pattern, 2));
  }
  EXPECT_EQ(settled(with_keyspace(cluster_config, "a*", 1)).ring.owners(kSlotCount).size(), 1u);
  ClusterConfig next = next_config(cluster_config);
  ASSERT_TRUE(put_keyspace(next.keyspaces, with_replicas("d*", 2)));
  const ClusterConfig before = next;
  EXPECT_THAT(error_of(add_layers(&next)),
              StartsWith("ERR at most 3 patterns can have their own replication "
                         "factor (n) or leader-datacenter; already used by: "
                         "a* b* c* "));
  EXPECT_EQ(next, before);
  next = next_config(cluster_config);
  ASSERT_TRUE(put_keyspace(next.keyspaces, with_replicas("d*", 3)));
  EXPECT_TRUE(add_layers(&next)) << "the cluster's own N needs none";
}

TEST(RingPlan, TheOnlyReplicaOfAPatternsKeysIsNotRemoved) {
  const ClusterConfig end = settled(with_keyspace(founded(3, 16, 3), "a*", 1));
  EXPECT_THAT(refusal(end, remove_of(end.ring.owners(16)[0])),
              HasSubstr("holds the only replica of"));
}

}  // namespace
}  // namespace kindred::membership_test

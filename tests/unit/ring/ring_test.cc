#include "replication/ring/ring.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kindred {
namespace {

using testing::ElementsAre;

TEST(Ring, KeepsListsInOrder) {
  const auto ring = Ring::make(2, 3, 2, {7, 5, 5, 9});
  ASSERT_TRUE(ring.has_value());
  EXPECT_THAT(ring->owners(0), ElementsAre(7, 5));
  EXPECT_THAT(ring->owners(1), ElementsAre(5, 9));
  EXPECT_EQ(ring->replicas(), 3u);
  EXPECT_TRUE(ring->owns(1, 9));
  EXPECT_FALSE(ring->owns(0, 9));
  EXPECT_EQ(ring->partition_of(8192), 1u);
}

TEST(Ring, RefusesWhatIsNotARing) {
  EXPECT_FALSE(Ring::make(0, 1, 0, {}));
  EXPECT_FALSE(Ring::make(kSlotCount + 1, 1, 0, {}));
  EXPECT_FALSE(Ring::make(1, 0, 0, {}));
  EXPECT_FALSE(Ring::make(1, 1, 2, {1, 2}));
  EXPECT_FALSE(Ring::make(2, 2, 2, {1, 2, 3}));
  EXPECT_FALSE(Ring::make(2, 2, 2, {1, 2, 3, 3}));
  EXPECT_FALSE(Ring::make(2, 2, 2, {1, 2, 0, 3}));  // a gap
  EXPECT_TRUE(Ring::make(2, 2, 0, {}));
}

TEST(Ring, HashFollowsEquality) {
  const Ring ring = *Ring::make(2, 2, 2, {1, 2, 2, 1});
  EXPECT_EQ(ring_hash(ring), ring_hash(*Ring::make(2, 2, 2, {1, 2, 2, 1})));
  const Ring others[] = {*Ring::make(2, 2, 2, {2, 1, 2, 1}), *Ring::make(2, 3, 2, {1, 2, 2, 1}),
                         *Ring::make(4, 2, 1, {1, 2, 2, 1}), Ring()};
  for (const Ring& other : others) {
    EXPECT_NE(other, ring);
    EXPECT_NE(ring_hash(other), ring_hash(ring));
  }
  // This hash must never change, because nodes of different versions compare it.
  EXPECT_EQ(ring_hash(ring), 7588138564239186331u);
}

TEST(Ring, CountsReplicasToTransfer) {
  const Ring from = *Ring::make(2, 2, 2, {1, 2, 2, 3});
  EXPECT_EQ(replicas_to_transfer(from, *Ring::make(2, 2, 2, {2, 1, 3, 2})), 0u);
  EXPECT_EQ(replicas_to_transfer(from, *Ring::make(2, 3, 3, {2, 1, 4, 3, 2, 1})), 2u);
  EXPECT_EQ(replicas_to_transfer(from, *Ring::make(2, 2, 1, {1, 2})), 0u);
}

TEST(RingTest, ListsMayDifferInLength) {
  const auto ring = Ring::make(3, 3, 2, {5, 6, 7, 0, 0, 0});
  ASSERT_TRUE(ring);
  EXPECT_EQ(ring->list_length(), 2U);
  EXPECT_EQ(ring->owners(0).size(), 2U);
  ASSERT_EQ(ring->owners(1).size(), 1U);
  EXPECT_EQ(ring->owners(1)[0], 7U);
  EXPECT_TRUE(ring->owners(2).empty());
  EXPECT_FALSE(ring->owns(1, 0));
}

}  // namespace
}  // namespace kindred

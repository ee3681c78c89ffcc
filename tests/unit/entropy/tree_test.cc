#include "replication/entropy/tree.h"

#include <gtest/gtest.h>

#include "tests/unit/entropy/test_replica.h"

namespace kindred {

using namespace entropy;

namespace {

using entropy_test::kSlots;
using entropy_test::random_digest;
using entropy_test::random_key;
using entropy_test::TestReplica;

bool holds(const KeySpan& span, KeyPosition key) {
  return span.first <= key && key <= span.last;
}

TEST(MerkleTree, EqualStoresHaveEqualTreesHoweverTheyWereWritten) {
  std::mt19937_64 random(1);
  TestReplica forward;
  TestReplica backward;
  std::vector<std::pair<KeyPosition, Digest>> writes;
  for (int i = 0; i < 2000; ++i) {
    writes.emplace_back(random_key(random), random_digest(random));
  }
  for (const auto& [key, digest] : writes) {
    forward.write(key, random_digest(random));  // overwritten below
  }
  for (const auto& [key, digest] : writes) {
    forward.write(key, digest);
  }
  for (auto write = writes.rbegin(); write != writes.rend(); ++write) {
    backward.write(write->first, write->second);
  }
  EXPECT_EQ(forward.tree(), backward.tree());
  EXPECT_EQ(forward.tree().keys(), 2000U);
}

TEST(MerkleTree, AnyKeyChangeAltersTheRoot) {
  std::mt19937_64 random(2);
  TestReplica replica;
  for (int i = 0; i < 100; ++i) {
    replica.write(random_key(random), random_digest(random));
  }
  const MerkleTree before = replica.tree();
  const KeyPosition key = random_key(random);
  replica.write(key, random_digest(random));
  const uint64_t one = replica.tree().root();
  EXPECT_NE(one, before.root());
  replica.write(key, random_digest(random));
  EXPECT_NE(replica.tree().root(), one);
  replica.write(key, 0);
  EXPECT_EQ(replica.tree(), before);
}

TEST(MerkleTree, NodesAreTheSameAtAnyDepth) {
  std::mt19937_64 random(3);
  TestReplica replica;
  for (int i = 0; i < 3000; ++i) {
    replica.write(random_key(random), random_digest(random));
  }
  const MerkleTree deep = replica.built(13);
  const MerkleTree shallow = replica.built(8);
  for (uint8_t level = 0; level <= shallow.level(); ++level) {
    for (uint32_t index = 0; index < uint32_t{1} << level; ++index) {
      ASSERT_EQ(deep.node(level, index), shallow.node(level, index)) << int{level} << " " << index;
    }
  }
  MerkleTree folded = deep;
  folded.fold(8);
  EXPECT_EQ(folded, shallow);
}

TEST(MerkleTree, WritesContinueAfterAFold) {
  std::mt19937_64 random(4);
  TestReplica replica(kSlots, 12);
  const KeyPosition key = random_key(random);
  replica.write(key, 5);
  replica.tree().fold(7);
  replica.write(key, 9);
  replica.write(random_key(random), random_digest(random));
  EXPECT_EQ(replica.tree(), replica.built(7));
}

void expect_spans_cut_the_order(SlotRange slots) {
  std::mt19937_64 random(5);
  for (uint8_t level : {uint8_t{6}, uint8_t{9}, uint8_t{14}}) {
    for (int i = 0; i < 200; ++i) {
      const KeyPosition key = random_key(random, slots);
      MerkleTree tree(slots, level);
      tree.update(key, 0, 1);
      uint32_t leaf = 0;
      while (tree.node(level, leaf) == 0) {
        ++leaf;
      }
      ASSERT_TRUE(holds(tree.span_of(level, leaf), key));
      ASSERT_TRUE(leaf == 0 || tree.span_of(level, leaf - 1).last < key);
      const bool is_last = leaf + 1 == uint32_t{1} << level;
      ASSERT_TRUE(is_last || key < tree.span_of(level, leaf + 1).first ||
                  key == KeyPosition({slots.last, ~uint64_t{0}}));
      ASSERT_TRUE(holds(tree.span_of(3, leaf >> (level - 3)), key));
    }
  }
}

TEST(MerkleTree, ASpanHoldsTheKeysOfItsNodeAndNoOthers) {
  expect_spans_cut_the_order(kSlots);
  expect_spans_cut_the_order({0, 16383});
  expect_spans_cut_the_order({16383, 16383});
  expect_spans_cut_the_order({100, 154});  // 55 slots: some spans lie beyond the last
  expect_spans_cut_the_order({8, 9});
}

TEST(MerkleTree, SpansOfAllNodesJoinWithoutGap) {
  const MerkleTree tree({40, 103}, 10);
  for (uint8_t level : {uint8_t{1}, uint8_t{5}, uint8_t{10}}) {
    EXPECT_EQ(tree.span_of(level, 0).first, (KeyPosition{40, 0}));
    EXPECT_EQ(tree.span_of(level, (1U << level) - 1).last, (KeyPosition{103, ~uint64_t{0}}));
    for (uint32_t i = 1; i < 1U << level; ++i) {
      const KeyPosition end = tree.span_of(level, i - 1).last;
      const KeyPosition begin = tree.span_of(level, i).first;
      ASSERT_TRUE(end.hash == ~uint64_t{0}
                      ? begin == KeyPosition({static_cast<SlotIndex>(end.slot + 1), 0})
                      : begin == KeyPosition({end.slot, end.hash + 1}));
    }
  }
}

TEST(MerkleTree, DepthScalesWithKeysWithinTheMemoryLimit) {
  EXPECT_EQ(MerkleTree::level_for(0, 20), MerkleTree::kLevelMin);
  EXPECT_EQ(MerkleTree::level_for(8U << 12, 20), 13);
  EXPECT_EQ(MerkleTree::level_for(1U << 30, 14), 14);
  constexpr size_t kMemory = 64U << 20;
  for (size_t trees : {1U, 3U, 100U, 768U, 3000U, 16384U}) {
    const uint8_t level = MerkleTree::level_max_for(trees, kMemory);
    EXPECT_LE(trees * MerkleTree(kSlots, level).bytes(), kMemory) << trees;
  }
}

TEST(MerkleTree, IsRestoredFromItsLeaves) {
  std::mt19937_64 random(6);
  TestReplica replica(kSlots, 9);
  for (int i = 0; i < 500; ++i) {
    replica.write(random_key(random), random_digest(random));
  }
  EXPECT_EQ(MerkleTree::restored(kSlots, replica.tree().leaves(), replica.tree().keys()),
            replica.tree());
}

}  // namespace
}  // namespace kindred

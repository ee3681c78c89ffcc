#include "server/io/block_cache.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <thread>

namespace kindred {
namespace {

bool offer(BlockCache& cache, size_t bytes) {
  void* block = std::malloc(bytes);
  const bool is_kept = cache.keep(block, bytes);
  if (!is_kept) {
    std::free(block);
  }
  return is_kept;
}

TEST(BlockCache, NoBlockIsSmallerThanWasAskedFor) {
  for (size_t bytes = 1; bytes < BlockCache::kBlockBytesMax + 40; ++bytes) {
    BlockCache cache;
    offer(cache, bytes);
    for (size_t more = 1; more < 40; ++more) {
      ASSERT_EQ(cache.take(bytes + more), nullptr) << bytes << " + " << more;
    }
  }
}

TEST(BlockCache, ReusesABlockWithinItsSizeClass) {
  BlockCache cache;
  for (size_t asked = 89; asked <= 104; ++asked) {
    ASSERT_TRUE(offer(cache, 104));
    void* block = cache.take(asked);
    EXPECT_NE(block, nullptr);
    EXPECT_EQ(cache.take(asked), nullptr);
    EXPECT_EQ(cache.bytes(), 0U);
    std::free(block);
  }
}

TEST(BlockCache, IsBoundedAndMakesRoomForNewSizes) {
  BlockCache cache;
  for (size_t bytes = 1000; bytes < 2000; bytes += 16) {
    EXPECT_TRUE(offer(cache, bytes));
    for (size_t offered = 0; offered < 2 * BlockCache::kBytesOfSizeMax; offered += bytes) {
      offer(cache, bytes);
      ASSERT_LE(cache.bytes(), BlockCache::kBytesMax);
    }
    EXPECT_FALSE(offer(cache, bytes));
  }
}

TEST(BlockCache, IsThreadLocal) {
  {
    BlockCache cache;
    EXPECT_EQ(BlockCache::of_thread(), &cache);
    std::thread([] { EXPECT_EQ(BlockCache::of_thread(), nullptr); }).join();
  }
  EXPECT_EQ(BlockCache::of_thread(), nullptr);
}

}  // namespace
}  // namespace kindred

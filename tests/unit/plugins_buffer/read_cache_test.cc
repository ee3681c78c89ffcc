#include "plugins/buffer/read_cache.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

namespace kindred::plugins::buffer {
namespace {

constexpr std::size_t kBytesMax = 64 << 10;

std::shared_ptr<const WriteTable> table_of(const std::string& key, const std::string& value) {
  WriteBatch batch;
  batch.put(key, value);
  auto table = std::make_shared<WriteTable>();
  table->apply(batch);
  return table;
}

std::string find(const ReadCache& cache, const std::string& key) {
  BufferedValue written;
  return cache.find(key, &written) ? std::string(written.value()) : "(none)";
}

TEST(ReadCache, WritesOverrideCachedReads) {
  ReadCache cache(kBytesMax);
  cache.add("a", "read", cache.epoch());
  cache.add_flushed(table_of("a", "written"));
  EXPECT_EQ(find(cache, "a"), "written");
  cache.add("b", "read", cache.epoch());
  EXPECT_EQ(find(cache, "a"), "written");
  EXPECT_EQ(find(cache, "b"), "read");
  cache.clear();
  EXPECT_EQ(find(cache, "a"), "(none)");
  EXPECT_EQ(cache.bytes(), 0U);
}

TEST(ReadCache, DoesNotCacheStaleReads) {
  ReadCache cache(kBytesMax);
  const std::uint64_t epoch = cache.epoch();
  cache.add_flushed(table_of("a", "new"));
  cache.add("a", "old", epoch);
  EXPECT_EQ(find(cache, "a"), "new");
  cache.clear();
  cache.add("b", "erased since", epoch);
  EXPECT_EQ(find(cache, "b"), "(none)");
}

TEST(ReadCache, IsBounded) {
  ReadCache cache(kBytesMax);
  for (int i = 0; i < 1000; ++i) {
    if (cache.add("key " + std::to_string(i), std::string(1000, 'x'), cache.epoch())) {
      EXPECT_TRUE(cache.has_dropped());
      EXPECT_FALSE(cache.add("next", "x", cache.epoch()));
      EXPECT_EQ(find(cache, "next"), "(none)") << "it takes nothing before that is freed";
      cache.free_dropped();
      EXPECT_FALSE(cache.has_dropped());
    }
    ASSERT_LE(cache.bytes(), kBytesMax);
  }
  EXPECT_EQ(find(cache, "key 0"), "(none)");
  EXPECT_EQ(find(cache, "key 999").size(), 1000U);
  cache.add_flushed(table_of("large", std::string(2 * kBytesMax, 'x')));
  EXPECT_EQ(cache.bytes(), 0U);
  EXPECT_EQ(find(cache, "key 999"), "(none)");
}

}  // namespace
}  // namespace kindred::plugins::buffer

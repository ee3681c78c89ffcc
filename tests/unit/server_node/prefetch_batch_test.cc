#include "server/worker/shard/prefetch_batch.h"

#include <gtest/gtest.h>

namespace kindred {
namespace {

TEST(PrefetchBatch, KeepsReadsAndWritesInOrder) {
  worker::PrefetchBatch ahead;
  Fetch fetch;
  Replicate write;
  for (uint64_t hash = 0; !ahead.is_full(); ++hash) {
    fetch.key.hash = write.key.hash = hash;
    ASSERT_TRUE(ahead.take(hash % 2 == 0 ? Message(fetch) : Message(write)));
  }
  for (size_t i = 0; i < ahead.messages().size(); i += 2) {
    EXPECT_EQ(ahead.keys()[i].hash, i);
    EXPECT_EQ(std::get<Fetch>(ahead.messages()[i]).key.hash, i);
    EXPECT_EQ(std::get<Replicate>(ahead.messages()[i + 1]).key.hash, i + 1);
  }
}

TEST(PrefetchBatch, DoesNotKeepMessagesThatPointIntoTheReader) {
  worker::PrefetchBatch ahead;
  EXPECT_FALSE(ahead.take(LeaderMessage{}));
  EXPECT_FALSE(ahead.take(Forward{}));
  EXPECT_TRUE(ahead.messages().empty());
}

}  // namespace
}  // namespace kindred

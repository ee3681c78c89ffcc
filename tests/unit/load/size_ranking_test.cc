#include "replication/core/store/size_ranking.h"

#include <gtest/gtest.h>

#include <random>

namespace kindred::core {
namespace {

TEST(SizeRanking, HasTheLargestKeysUnlessItAsksForAScan) {
  SizeRanking ranking;
  std::vector<uint64_t> sizes(1000);
  const auto note = [&](size_t key) {
    ranking.note({.key = "k", .hash = key}, {.live = true, .size = {.bytes = sizes[key]}}, 0);
  };
  std::mt19937_64 random(1);
  int scans = 0;
  for (uint64_t step = 0; step < 4000; ++step) {
    const size_t changed = step % sizes.size();
    sizes[changed] = SizeRanking::kBytesMin +
                     ((random() % 1'000'000) >> (step / sizes.size())) * sizes.size() + changed;
    note(changed);
    if (ranking.may_lack_keys(1)) {
      ++scans;
      ranking.expect_scan();
      for (size_t key = 0; key < sizes.size(); ++key) {
        note(key);
      }
    }
    const auto largest = std::ranges::max_element(sizes);
    ASSERT_EQ(ranking.entries().at(static_cast<uint64_t>(largest - sizes.begin())).size.bytes,
              *largest);
    ASSERT_LE(ranking.entries().size(), SizeRanking::kKeysMax);
  }
  EXPECT_GT(scans, 0);
  EXPECT_LT(scans, 10);
}

}  // namespace
}  // namespace kindred::core

#include "server/load/hot_keys.h"

#include <gtest/gtest.h>

#include <cmath>
#include <random>

#include "protocol/record/key.h"
#include "replication/base/fields.h"

namespace kindred::load {
namespace {

KeyRef key_named(std::string_view name) {
  static const KeyPartitions partitions;
  return record::make_key(name, partitions);
}

Ranking top_of(const HotKeys& keys, size_t count, bool by_bytes = false) {
  Ranking ranking = keys.keys();
  ranking.keep_top(count, by_bytes);
  return ranking;
}

TEST(HotKeys, FindsTheTopTenOfAMillionZipfKeys) {
  std::vector<double> weights(1'000'000);
  for (size_t rank = 0; rank < weights.size(); ++rank) {
    weights[rank] = std::pow(static_cast<double>(rank + 1), -0.99);
  }
  std::discrete_distribution<size_t> zipf(weights.begin(), weights.end());
  for (const size_t worker_count : {1, 6, 48}) {
    std::mt19937_64 random(worker_count);
    std::vector<HotKeys> workers(worker_count, HotKeys(random()));
    std::vector<uint64_t> truth(weights.size());
    for (size_t i = 0; i < 200'000; ++i) {
      const size_t rank = zipf(random);
      ++truth[rank];
      HotKeys& worker = workers[i % worker_count];
      if (const uint32_t times = worker.sample()) {
        worker.count_request(key_named(std::to_string(rank)), 100, times);
      }
    }
    std::vector<Ranking> parts;
    for (const HotKeys& worker : workers) {
      parts.push_back(top_of(worker, Query().partial_count()));
    }
    size_t found = 0;
    for (const Row& row : merge_rankings(parts, Query(), 10).rows) {
      const size_t rank = std::stoul(row.name);
      found += rank < 10 ? 1 : 0;
      EXPECT_LE(row.load.requests, truth[rank] * 120 / 100);
      EXPECT_GE(row.load.requests, truth[rank] * 80 / 100);
    }
    EXPECT_GE(found, 9U) << worker_count;
  }
}

TEST(HotKeys, AFullTableAdmitsNewHotKeysAndLargeReplies) {
  HotKeys keys(1);
  for (int i = 0; i < 200'000; ++i) {
    keys.count_request(key_named(std::to_string(i)), 10);
    if (i > 100'000 && i % 100 == 0) {
      keys.count_request(key_named("frequent"), 10);
    }
    if (i > 100'000 && i % 10'000 == 0) {
      keys.count_request(key_named("large"), 10);
      keys.count_reply(KeyTag(key_named("large")), 1 << 20);
    }
  }
  EXPECT_EQ(top_of(keys, 1).rows.at(0).name, "frequent");
  EXPECT_EQ(top_of(keys, 1, true).rows.at(0).name, "large");
}

TEST(HotKeys, SamplesOnlyWhileBusyAndWithoutBias) {
  HotKeys keys(1);
  std::array<double, 8> by_position{};
  size_t samples = 0;
  for (size_t i = 0; i < 800'000; ++i) {
    const uint32_t times = keys.sample();
    by_position[i % by_position.size()] += times;
    samples += times != 0 ? 1 : 0;
  }
  EXPECT_LT(samples, 160'000U);
  for (const double commands : by_position) {
    EXPECT_NEAR(commands, 100'000, 4000);
  }
  keys.advance(HotKeys::kSliceMs);
  for (int i = 0; i < 32'768; ++i) {
    ASSERT_EQ(keys.sample(), 1U);
  }
}

TEST(HotKeys, LoadLeavesTheWindow) {
  HotKeys keys(1);
  for (const uint64_t now_ms : {100'000, 110'000, 109'999}) {
    keys.advance(now_ms);
    keys.count_request(key_named("k"), 7);
  }
  keys.advance(129'999);
  EXPECT_EQ(keys.keys().rows.at(0).load, (Load{3, 21}));
  EXPECT_EQ(keys.keys().span_ms, 29'999U);
  keys.advance(130'000);
  EXPECT_EQ(keys.keys().rows.at(0).load, (Load{2, 14}));
  EXPECT_EQ(keys.partitions().rows.at(0).load, (Load{2, 14}));
  keys.advance(1'000'000'000);
  EXPECT_TRUE(keys.keys().rows.empty());
  EXPECT_TRUE(keys.partitions().rows.empty());
}

TEST(Ranking, DecodesOnlyCompleteEncodings) {
  const Ranking ranking{{{1, {2, 3}, 4, 5, "name", 6, 7, 8}}, {9, 10}, 11};
  const std::string bytes = codec::encode(ranking);
  EXPECT_EQ(codec::decode<Ranking>(bytes).value().rows, ranking.rows);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(codec::decode<Ranking>(bytes.substr(0, size)));
  }
  EXPECT_FALSE(codec::decode<Query>(codec::encode(Query{.count = Query::kCountMax + 1})));
}

}  // namespace
}  // namespace kindred::load

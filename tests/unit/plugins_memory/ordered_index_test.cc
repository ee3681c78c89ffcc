#include "plugins/memory/ordered_index.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>
#include <vector>

namespace kindred::plugins::memory {
namespace {

std::vector<std::string> keys_in(const OrderedIndex& index) {
  std::vector<std::string> keys;
  index.walk(index.lower_bound({}), [&](const char* record) {
    keys.emplace_back(record_key(record));
    return true;
  });
  return keys;
}

void insert(OrderedIndex* index, const std::string& key) {
  const OrderedIndex::Position position = index->lower_bound(key);
  ASSERT_FALSE(position.found) << key;
  index->insert(position, index->records().make(key, key));
}

// The keys differ only far behind the prefix, so every search is settled by comparing records.
TEST(OrderedIndexTest, KeysThatShareTheirPrefixOverManyChunksAreOrderedWhole) {
  OrderedIndex index;
  std::map<std::string, bool> model;
  std::mt19937 random(7);
  while (model.size() < 5000) {
    const std::string key = "the same prefix " + std::to_string(random() % 1000000);
    if (model.emplace(key, true).second) {
      insert(&index, key);
    }
  }
  std::vector<std::string> expected;
  for (const auto& [key, unused] : model) {
    expected.push_back(key);
    ASSERT_NE(index.find(key), nullptr) << key;
  }
  EXPECT_EQ(keys_in(index), expected);
  EXPECT_EQ(index.find("the same prefix "), nullptr);
  EXPECT_EQ(index.find("the same prefix x"), nullptr);
}

TEST(OrderedIndexTest, GroupsSplitAndVanishAgain) {
  OrderedIndex index;
  std::mt19937_64 random(3);
  std::vector<std::string> keys;
  // Several groups of 512 chunks of about 90 records.
  for (int i = 0; i < 200000; ++i) {
    const std::uint64_t number = random();
    keys.emplace_back(reinterpret_cast<const char*>(&number), sizeof(number));
    insert(&index, keys.back());
  }
  EXPECT_EQ(index.size(), keys.size());
  std::shuffle(keys.begin(), keys.end(), random);
  for (const std::string& key : keys) {
    const OrderedIndex::Position position = index.lower_bound(key);
    ASSERT_TRUE(position.found);
    index.records().free(index.erase(position));
  }
  EXPECT_EQ(index.size(), 0u);
  EXPECT_TRUE(keys_in(index).empty());
  insert(&index, "again");
  EXPECT_EQ(keys_in(index), std::vector<std::string>{"again"});
}

TEST(OrderedIndexTest, AscendingInsertsFillTheirChunks) {
  OrderedIndex index;
  constexpr std::size_t kCount = 100000;
  for (std::size_t i = 0; i < kCount; ++i) {
    std::string key = std::to_string(i);
    insert(&index, std::string(12 - key.size(), '0') + key);
  }
  EXPECT_LT(index.memory_bytes() / kCount, 18u);
  EXPECT_EQ(keys_in(index).size(), kCount);
}

TEST(OrderedIndexTest, DescendingInsertsKeepTheOrder) {
  OrderedIndex index;
  for (int i = 9999; i >= 1000; --i) {
    insert(&index, std::to_string(i));
  }
  const std::vector<std::string> keys = keys_in(index);
  ASSERT_EQ(keys.size(), 9000u);
  EXPECT_EQ(keys.front(), "1000");
  EXPECT_EQ(keys.back(), "9999");
  EXPECT_TRUE(std::is_sorted(keys.begin(), keys.end()));
}

TEST(RecordTest, LongKeysAndEmptyValuesKeepTheirBytes) {
  Records records;
  for (const std::size_t key_bytes : {1u, 254u, 255u, 256u, 100000u}) {
    const std::string key(key_bytes, 'k');
    for (const std::string& value : {std::string(), std::string("v"), std::string(5000, 'v')}) {
      const Record record = records.make(key, value);
      EXPECT_EQ(view_record(record).key, key);
      EXPECT_EQ(view_record(record).value, value);
      records.free(record);
    }
  }
}

TEST(RecordTest, AValueIsOverwrittenInPlaceOnlyIfItFitsAndFillsTheBlock) {
  Records records;
  const Record record = records.make("key", std::string(1000, 'a'));
  EXPECT_TRUE(overwrite_in_place(record, std::string(990, 'b')));
  EXPECT_EQ(view_record(record).value, std::string(990, 'b'));
  EXPECT_EQ(view_record(record).key, "key");
  EXPECT_FALSE(overwrite_in_place(record, std::string(2000, 'c')));
  EXPECT_FALSE(overwrite_in_place(record, "tiny"));
  EXPECT_EQ(view_record(record).value, std::string(990, 'b'));
  records.free(record);
}

TEST(RecordTest, NoValueTakesARecordAcrossTheLineBetweenSmallAndLarge) {
  constexpr std::size_t kFitting = BlockPool::kBlockBytesMax - 5 - 3;
  Records records;
  const Record small = records.make("key", std::string(kFitting, 'a'));
  EXPECT_FALSE(records.any_large());
  const Record large = records.make("key", std::string(kFitting + 1, 'a'));
  EXPECT_TRUE(records.any_large());
  EXPECT_FALSE(overwrite_in_place(small, std::string(kFitting + 1, 'b')));
  EXPECT_FALSE(overwrite_in_place(large, std::string(kFitting, 'b')));
  EXPECT_TRUE(overwrite_in_place(small, std::string(kFitting - 7, 'b')));
  EXPECT_FALSE(overwrite_in_place(small, std::string(kFitting - 8, 'b')));
  records.free(small);
  records.free(large);
  EXPECT_EQ(records.block_bytes(), 0u);
}

TEST(BlockPoolTest, BlocksKeepTheirBytesWhileOthersComeAndGo) {
  BlockPool pool;
  std::mt19937_64 random(1);
  std::vector<std::pair<char*, std::string>> held;
  for (int i = 0; i < 200'000; ++i) {
    const bool grows = i / 50'000 % 2 == 0;
    if (held.empty() || random() % 4 < (grows ? 3U : 1U)) {
      const std::string bytes(1 + random() % 8 * 73, static_cast<char>(random()));
      held.emplace_back(pool.take(bytes.size()), bytes);
      bytes.copy(held.back().first, bytes.size());
      continue;
    }
    std::swap(held[random() % held.size()], held.back());
    const auto& [block, bytes] = held.back();
    ASSERT_EQ(std::string_view(block, bytes.size()), bytes);
    pool.give_back(block);
    held.pop_back();
  }
}

TEST(BlockPoolTest, EmptyPagesAreReleasedButOne) {
  BlockPool pool;
  std::vector<char*> blocks(100'000);
  for (char*& block : blocks) {
    block = pool.take(100);
  }
  EXPECT_LT(pool.memory_bytes(), blocks.size() * 105);
  std::shuffle(blocks.begin(), blocks.end(), std::mt19937_64(1));
  for (char* block : blocks) {
    pool.give_back(block);
  }
  EXPECT_EQ(pool.memory_bytes(), BlockPool::kPageBytes);
}

}  // namespace
}  // namespace kindred::plugins::memory

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

#include "plugins/memory/record_index.h"

namespace kindred::plugins::memory {

namespace {

TEST(RecordIndexTest, MatchesASortedMapWhileGrowingAndShrinking) {
  RecordIndex index;
  std::map<std::string, std::string> model;
  std::mt19937 random(7);
  for (int i = 0; i < 50'000; ++i) {
    const std::string key = std::to_string(random() % 20'000);
    const std::string& value = model[key] = std::string(random() % 40, static_cast<char>(i));
    if (!index.overwrite(key, value)) {
      index.put(Record::make(key, value));
    }
  }
  ASSERT_EQ(index.size(), model.size());
  for (const auto& [key, value] : model) {
    Record& first = *index.lower_bound({});
    ASSERT_EQ(index.find(key), &first);
    ASSERT_EQ(first.value(), value);
    index.erase(first);
    ASSERT_EQ(index.find(key), nullptr);
  }
  EXPECT_EQ(index.data_bytes(), 0u);
}

TEST(RecordTest, OverwritesOnlyWithAValueOfSimilarSize) {
  const Record::Ptr record = Record::make("key", std::string(1000, 'a'));
  EXPECT_TRUE(record->overwrite(std::string(999, 'b')));
  EXPECT_FALSE(record->overwrite(std::string(2000, 'c')));
  EXPECT_FALSE(record->overwrite("tiny"));
  EXPECT_EQ(record->key(), "key");
  EXPECT_EQ(record->value(), std::string(999, 'b'));
}

TEST(RecordTest, KeepsASharedValueAliveWithoutCopyingIt) {
  const auto value = std::make_shared<const std::string>("value");
  Record::Ptr record = Record::make("key", *value, value);
  EXPECT_EQ(record->value().data(), value->data());
  EXPECT_FALSE(record->overwrite("other"));
  EXPECT_EQ(value.use_count(), 2);
  record.reset();
  EXPECT_EQ(value.use_count(), 1);
}

}  // namespace

}  // namespace kindred::plugins::memory

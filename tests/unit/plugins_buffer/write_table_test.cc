#include "plugins/buffer/write_table.h"

#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <random>
#include <string>

namespace kindred::plugins::buffer {
namespace {

TEST(WriteTable, DistinguishesEmptyFromDeleted) {
  WriteTable table;
  WriteBatch batch;
  batch.put("a", "");
  batch.remove("b");
  table.apply(batch);
  EXPECT_FALSE(table.find("a")->is_removed());
  EXPECT_TRUE(table.find("b")->is_removed());
  EXPECT_EQ(table.find("c"), nullptr);
}

TEST(WriteTable, ReturnedValuesStayUnchanged) {
  WriteTable table;
  for (const char* value : {"first", "other", "a much longer one than these were", "short", ""}) {
    const BufferedValue* before = table.find("k");
    const BufferedValue taken = before != nullptr ? *before : BufferedValue();
    const std::string was(taken.value());
    WriteBatch batch;
    batch.put("k", "not the last");
    batch.put("k", value);
    table.apply(batch);
    EXPECT_EQ(taken.value(), was);
    EXPECT_EQ(table.find("k")->value(), value);
    EXPECT_FALSE(table.find("k")->is_removed());
  }
}

/// Generates keys that share prefixes, are prefixes of each other, or contain zero bytes.
std::string random_key(std::mt19937& random) {
  std::string key(random() % 3 == 0 ? "same beginning" : "");
  const size_t more = random() % 4 + (key.empty() ? 1 : 0);
  for (size_t i = 0; i < more; ++i) {
    key += static_cast<char>(random() % 2 == 0 ? random() % 3 : random());
  }
  return key;
}

TEST(WriteTable, IsASortedMap) {
  std::mt19937 random(1);
  WriteTable table;
  std::map<std::string, std::optional<std::string>> model;
  for (int step = 0; step < 20'000; ++step) {
    WriteBatch batch;
    const std::string key = random_key(random);
    if (random() % 4 == 0) {
      batch.remove(key);
      model[key] = std::nullopt;
    } else {
      model[key] = std::to_string(step);
      batch.put(key, *model[key]);
    }
    table.apply(batch);
  }
  ASSERT_EQ(table.size(), model.size());
  WriteTable::Entry entry = table.first({}, false);
  for (const auto& [key, value] : model) {
    ASSERT_NE(entry.written, nullptr);
    ASSERT_EQ(entry.key, key);
    ASSERT_EQ(entry.written->is_removed(), !value.has_value());
    ASSERT_EQ(entry.written->value(), value.value_or(""));
    ASSERT_EQ(table.find(key), entry.written);
    entry = table.first(key, true);
  }
  EXPECT_EQ(entry.written, nullptr);
  for (int i = 0; i < 1000; ++i) {
    const std::string key = random_key(random);
    const auto next = model.lower_bound(key);
    const WriteTable::Entry found = table.first(key, false);
    ASSERT_EQ(found.written == nullptr, next == model.end());
    if (next != model.end()) {
      ASSERT_EQ(found.key, next->first);
    }
  }
}

}  // namespace
}  // namespace kindred::plugins::buffer

#include "server/storage/writes/large_writes.h"

#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

namespace kindred {
namespace {

constexpr size_t kLargeBytes = size_t{2} << 20;

using Keys = std::vector<std::string>;

class LargeWritesTest : public testing::Test {
 protected:
  /// Offers a write to `LargeWrites`, as a store does. A write that is not accepted bypasses it.
  void write(const std::string& key, size_t bytes) {
    const std::string record(bytes, 'r');
    storage::GroupedWrite write;
    write.stored_key = key;
    write.record = Value::borrowed(record);
    if (writes_.must_queue(write)) {
      writes_.add(write);
    } else {
      grouped_.insert(key);
    }
  }
  /// Returns the keys of the large writes that are ready to go to the engine.
  Keys advance() {
    Keys keys;
    for (const storage::GroupedWrite* large : writes_.advance(
             [this](std::string_view key) { return grouped_.contains(std::string(key)); },
             &group_)) {
      keys.emplace_back(large->stored_key);
      under_way_.push_back(large);
    }
    return keys;
  }
  void finish_first() {
    EXPECT_EQ(writes_.take(under_way_.front()).size(), 1U);
    under_way_.erase(under_way_.begin());
  }
  /// Returns the keys added to the write group since the last call.
  Keys grouped() {
    Keys keys;
    for (; seen_ < group_.size(); ++seen_) {
      keys.emplace_back(group_[seen_].stored_key);
    }
    return keys;
  }

  storage::LargeWrites writes_;
  storage::WriteGroup group_;
  size_t seen_ = 0;
  std::set<std::string> grouped_;
  std::vector<const storage::GroupedWrite*> under_way_;
};

TEST_F(LargeWritesTest, ALargeWriteBlocksOnlyItsKey) {
  write("a", kLargeBytes);
  write("b", 10);
  write("a", 10);
  write("a", kLargeBytes);
  EXPECT_EQ(grouped_, std::set<std::string>{"b"});
  EXPECT_EQ(advance(), Keys{"a"});
  EXPECT_EQ(advance(), Keys()) << "it is under way";
  EXPECT_EQ(grouped(), Keys());
  finish_first();
  grouped_ = {"a"};  // `advance()` adds the small write to the group.
  EXPECT_EQ(advance(), Keys()) << "the last one waits for that";
  EXPECT_EQ(grouped(), Keys{"a"});
  grouped_.clear();
  EXPECT_EQ(advance(), Keys{"a"});
  finish_first();
  EXPECT_TRUE(writes_.empty());
}

TEST_F(LargeWritesTest, ReturnsTheLatestWritePerKey) {
  write("a", kLargeBytes);
  write("a", 10);
  EXPECT_EQ(writes_.find("a")->record.size(), 10U);
  EXPECT_EQ(writes_.find("b"), nullptr);
}

TEST_F(LargeWritesTest, ARangeReadWaitsOnlyForEarlierWrites) {
  write("a", kLargeBytes);
  writes_.add(storage::PendingRangeRead{7, storage::RangeRead(FetchRange())});
  write("b", kLargeBytes);
  EXPECT_EQ(advance(), (Keys{"a", "b"}));
  EXPECT_TRUE(group_.ranges.empty());
  finish_first();
  EXPECT_EQ(advance(), Keys());
  ASSERT_EQ(group_.ranges.size(), 1U);
  EXPECT_EQ(group_.ranges[0].token, 7U);
}

}  // namespace
}  // namespace kindred

#include "server/storage/writes/write_group.h"

#include <gtest/gtest.h>

#include <string>

namespace kindred {
namespace {

constexpr size_t kKeys = 300;

std::string key_of(size_t number) {
  return "key " + std::to_string(number % kKeys);
}

void add(storage::WriteGroup& group, size_t number) {
  const std::string key = key_of(number);
  const std::string record = std::to_string(number);
  storage::GroupedWrite write;
  write.stored_key = key;
  write.record = Value::borrowed(record);
  write.token = number;
  group.add(write);
}

TEST(WriteGroup, ShowsTheLastWriteOfEachKeyThatIsNotSettled) {
  storage::WriteGroup group;
  for (int round = 0; round < 2; ++round) {
    EXPECT_TRUE(group.empty());
    EXPECT_EQ(group.find(key_of(0)), nullptr);
    for (size_t i = 0; i < 2 * kKeys; ++i) {
      add(group, i);
    }
    for (size_t settled = 0; settled <= 2 * kKeys; settled += 50) {
      group.settle(settled);
      for (size_t i = kKeys; i < 2 * kKeys; ++i) {
        const storage::GroupedWrite* write = group.find(key_of(i));
        ASSERT_EQ(write != nullptr, i >= settled);
        if (write != nullptr) {
          ASSERT_EQ(write->token, i);
          ASSERT_EQ(write->record.bytes(), std::to_string(i));
        }
      }
    }
    group.clear();
  }
}

TEST(WriteGroup, ReturnedBytesStayValidWhileWritesAreAdded) {
  storage::WriteGroup group;
  add(group, 0);
  const std::string_view shown = group.find(key_of(0))->record.bytes();
  for (size_t i = 1; i < 100 * kKeys; ++i) {
    add(group, i);
  }
  EXPECT_EQ(shown, "0");
}

TEST(WriteGroup, CopiesNoRecordThatIsOwned) {
  storage::WriteGroup group;
  storage::GroupedWrite write;
  write.stored_key = "k";
  write.record = Value::copied("large");
  group.add(write);
  EXPECT_EQ(group[0].record.bytes().data(), write.record.bytes().data());
}

}  // namespace
}  // namespace kindred

#include "protocol/record/large_records.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/causal/write.h"

namespace kindred {
namespace {

class LargeRecordsTest : public testing::Test {
 protected:
  /// Returns a large value allocated as the request parser would allocate it.
  static Value arrived(char filling) {
    const auto block = ByteBlock::make(kHeadRoomBytes + kLargeValueBytes);
    std::fill_n(block->data() + kHeadRoomBytes, kLargeValueBytes, filling);
    return Value::with_room(block, {block->data() + kHeadRoomBytes, kLargeValueBytes});
  }
  static State written(const Value& value, Stamp stamp) {
    State state;
    const NewVersion version{Dot{stamp, 7}, 0, value, kTypeString};
    apply_register(state, version.dot, &version);
    return state;
  }
  static std::string copied_record(const KeyRef& key, const State& state) {
    std::string record;
    record::encode_record(key, state, &record);
    return record;
  }
  static const char* place_of_value(const State& state) {
    return state.siblings.back().value.bytes().data();
  }

  const KeyRef key_ = record::make_key("large", 16);
  const KeyRef other_key_ = record::make_key("other", 16);
  record::LargeRecords records_;
};

TEST_F(LargeRecordsTest, AValueBecomesItsRecordAndIsReadFromThere) {
  const State state = written(arrived('v'), 64);
  const std::string_view record = records_.encode(key_, state);
  EXPECT_TRUE(record == copied_record(key_, state));
  EXPECT_EQ(Value::kept(record).bytes().data(), record.data());
  State read;
  ASSERT_TRUE(records_.decode(key_, record, &read));
  EXPECT_EQ(place_of_value(read), place_of_value(state));
  EXPECT_TRUE(read.siblings.back().value.is_owned());
  EXPECT_EQ(records_.encode(key_, read).data(), record.data());
}

TEST_F(LargeRecordsTest, ASecondRecordOfAValueLeavesTheFirstAsItIs) {
  const Value value = arrived('v');
  const State first = written(value, 64);
  const State stamped_again = written(value, 128);
  const std::string_view record = records_.encode(key_, first);
  EXPECT_TRUE(records_.encode(key_, stamped_again) == copied_record(key_, stamped_again));
  EXPECT_TRUE(records_.encode(other_key_, first) == copied_record(other_key_, first));
  EXPECT_TRUE(record == copied_record(key_, first));
}

// Two records with identical headers but different values must not be confused.
TEST_F(LargeRecordsTest, OtherBytesUnderTheSameHeadAreAnotherRecord) {
  static_cast<void>(records_.encode(key_, written(arrived('a'), 64)));
  const State other = written(arrived('b'), 64);
  EXPECT_TRUE(records_.encode(key_, other) == copied_record(key_, other));
  EXPECT_TRUE(records_.encode(key_, other) == copied_record(key_, other)) << "with both in hand";
}

TEST_F(LargeRecordsTest, RejectsCorruptOrForeignRecords) {
  const State state = written(arrived('v'), 64);
  std::string damaged = copied_record(key_, state);
  damaged.back() = 'x';
  const Value frame = Value::adopted(std::move(damaged));
  State read;
  EXPECT_FALSE(records_.decode(key_, frame.bytes(), &read));
  EXPECT_FALSE(records_.decode(key_, frame.bytes(), &read)) << "the second time too";
  const std::string_view sound = records_.encode(key_, state);
  EXPECT_FALSE(records_.decode(other_key_, sound, &read));
  EXPECT_FALSE(records_.decode(key_, sound.substr(0, sound.size() - 1), &read));
}

TEST_F(LargeRecordsTest, AHintIsDeliveredFromItsLoadedRecord) {
  State hint = written(arrived('v'), 64);
  EXPECT_EQ(record::record_without_round(key_, copied_record(key_, hint)).size(), 0U);
  hint.round = 32;
  const Value stored = Value::adopted(copied_record(key_, hint));
  const Value delivered = record::record_without_round(key_, stored.bytes());
  records_.add(record::CheckedRecord{key_.hash, stored});
  records_.add(record::CheckedRecord{key_.hash, delivered, stored.bytes().data() + stored.size()});
  State read;
  ASSERT_TRUE(records_.decode(key_, stored.bytes(), &read));
  EXPECT_EQ(read.round, 32U);
  read.round = 0;
  EXPECT_EQ(records_.encode(key_, read).data(), delivered.bytes().data());
  EXPECT_TRUE(delivered.bytes() == copied_record(key_, read));
}

TEST_F(LargeRecordsTest, SharedDataOutlivesTheLoopIteration) {
  const Value kept = Value::kept(records_.encode(key_, written(arrived('v'), 64)));
  records_.clear();
  EXPECT_TRUE(record::has_valid_checksum(key_, kept.bytes()));
  EXPECT_EQ(Value::kept(kept.bytes()).bytes().data(), kept.bytes().data());
}

TEST_F(LargeRecordsTest, OneOfSeveralLargeValuesIsFoundAgain) {
  State state = written(arrived('a'), 64);
  const NewVersion beside{Dot{128, 8}, 0, arrived('b'), kTypeString};
  apply_put(state, ClientContext{}, beside.dot, &beside);
  ASSERT_EQ(state.siblings.size(), 2U);
  const std::string_view record = records_.encode(key_, state);
  EXPECT_EQ(records_.find(key_, state).data(), record.data());
  state.siblings.front().value = arrived('c');
  EXPECT_TRUE(records_.find(key_, state).empty());
}

TEST(LargeValue, SharesItsBlockUnlessItIsASmallPartOfIt) {
  const Value all = Value::copied(std::string(8 * kLargeValueBytes, 'v'));
  const std::string_view half = all.bytes().substr(4 * kLargeValueBytes);
  const std::string_view eighth = all.bytes().substr(7 * kLargeValueBytes);
  EXPECT_EQ(Value::copied(half).bytes().data(), half.data());
  EXPECT_NE(Value::copied(eighth).bytes().data(), eighth.data());
  EXPECT_EQ(Value::kept(eighth).bytes().data(), eighth.data());
  const std::string elsewhere(kLargeValueBytes, 'e');
  EXPECT_FALSE(Value::traced(elsewhere).is_owned());
  EXPECT_TRUE(Value::kept(elsewhere).bytes() == elsewhere);
  EXPECT_NE(Value::kept(elsewhere).bytes().data(), elsewhere.data());
}

}  // namespace
}  // namespace kindred

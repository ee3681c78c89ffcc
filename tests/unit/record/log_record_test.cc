#include "replication/atomic/log/log_record.h"

#include <gtest/gtest.h>

#include <string>

#include "protocol/record/hash.h"
#include "protocol/record/record.h"
#include "tests/unit/peer/hex.h"
#include "tests/unit/peer/sample_entry.h"

namespace kindred {

using namespace atomic;

namespace {

State log_state(const SharedEntry& entry) {
  return encode_log_record({1, {3, 21, 22}, {{2, 4}, 23}, entry ? seal_entry(*entry) : nullptr});
}

// Nodes have these bytes on their disks, so a change needs a new format number.
TEST(LogRecord, GoldenHash) {
  State state = log_state(sample_entry());
  std::string fields(state.siblings[0].value.bytes());
  // Version 1.0 used the field after the horizon, and the list before the prepared transactions.
  fields[fields.find(from_hex("17000000000000000000000000000000")) + 8] = 24;
  fields.replace(fields.find(from_hex("000119001a")), 1,
                 from_hex("0113000000000000001400000000000000"));
  state.siblings[0].value = Value::copied(fields);
  std::string bytes;
  record::encode_record(KeyRef{}, state, &bytes);
  EXPECT_EQ(record::hash64(bytes), 10640356805165729677U);
  const auto decoded = decode_log_record(state);
  ASSERT_TRUE(decoded);
  EXPECT_EQ(encode_entry(*decoded->entry).fields, encode_entry(*sample_entry()).fields);
}

TEST(LogRecord, ARecordOfKindred010IsConvertedWithoutItsOutcomes) {
  State stored = log_state(nullptr);
  stored.siblings[0].value = Value::copied(from_hex(
      "0501000000000000000300000000000000160000000000000015000000000000000200000000000000040000"
      "0000000000170000000000000018000000000000000300000000000000050000000000000002000000000000"
      "0001010000001d88da4f70e321a9cd1d010000006b0b000000000000000c000000000000000d000000000000"
      "000e000000000000000f00000000000000060000007265636f72642300000000000000050000007768657265"
      "0100000010000000000000001100000000000000050000007265706c79120000000000000001000000130000"
      "000000000014000000000000000100000019001a00000000000000010000001d88da4f70e321a9cd1d010000"
      "006b0b000000000000000c000000000000000d000000000000000e000000000000000f000000000000000600"
      "00007265636f72642300000000000000050000007768657265010000001b001c00000000000000010000001d"
      "001e000000000000001f0000000000000020000000000000000200000021005401"));
  const auto record = decode_log_record(stored);
  ASSERT_TRUE(record);
  const auto expected = sample_entry();
  expected->replies[0].outcome = Value();
  EXPECT_TRUE(encode_log_record(*record) == log_state(expected));
}

TEST(LogRecord, SurvivesStorageAndOwnsItsValues) {
  const std::string large(kLargeValueBytes, 'l');
  for (const State& state :
       {log_state(nullptr), log_state(sample_entry()), log_state(sample_entry(large))}) {
    std::string bytes;
    record::encode_record(KeyRef{}, state, &bytes);
    State loaded;
    ASSERT_TRUE(record::decode_record(KeyRef{}, bytes, &loaded));
    const auto record = decode_log_record(loaded);
    ASSERT_TRUE(record);
    bytes.assign(bytes.size(), 'x');
    EXPECT_TRUE(encode_log_record(*record) == state);
  }
}

TEST(LogRecord, SharesLargeEffectsAndRequiresThem) {
  const auto entry = sample_entry(std::string(kLargeValueBytes, 'l'));
  State state = log_state(entry);
  EXPECT_TRUE(state.siblings[0].value.shares_block_with(entry->effects[0].record));
  EXPECT_TRUE(state.siblings[1].value.shares_block_with(entry->prepared[0].effects[0].record));
  state.siblings.erase(state.siblings.begin());
  EXPECT_FALSE(decode_log_record(state));
}

TEST(LogRecord, EndsWithTheBytesThatFollowersReceive) {
  const SharedEntry entry = seal_entry(*sample_entry());
  const State state = encode_log_record({1, {}, {}, entry});
  EXPECT_TRUE(state.siblings.back().value.bytes().ends_with(entry->encoded.fields.bytes()));
  EXPECT_TRUE(entry->effects[0].record.shares_block_with(entry->encoded.fields));
  // A saved reply outlives the entry, so it must not keep those bytes in memory.
  EXPECT_FALSE(entry->replies[0].outcome.shares_block_with(entry->encoded.fields));
}

TEST(LogRecord, RefusesOtherFormatsAndMalformedRecords) {
  EXPECT_FALSE(decode_log_record(State{}));
  State state = log_state(sample_entry());
  const std::string bytes(state.siblings[0].value.bytes());
  for (const std::string& other : {'\4' + bytes.substr(1), '\7' + bytes.substr(1), bytes + 'x',
                                   bytes.substr(0, bytes.size() - 1)}) {
    state.siblings[0].value = Value::borrowed(other);
    EXPECT_FALSE(decode_log_record(state));
  }
}

}  // namespace
}  // namespace kindred

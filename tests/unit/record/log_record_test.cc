#include "replication/atomic/log/log_record.h"

#include <gtest/gtest.h>

#include <boost/algorithm/hex.hpp>
#include <string>

#include "protocol/record/hash.h"
#include "protocol/record/record.h"
#include "tests/unit/peer/sample_entry.h"

namespace kindred {

using namespace atomic;

namespace {

State log_state(SharedEntry entry) {
  return encode_log_record({1, {3, 21, 22}, {{2, 4}, {23, 24}}, std::move(entry)});
}

// Nodes have these bytes on their disks, so a change needs a new format number.
TEST(LogRecord, GoldenHash) {
  std::string bytes;
  record::encode_record(KeyRef{}, log_state(sample_entry()), &bytes);
  EXPECT_EQ(record::hash64(bytes), 3764785600425903025U);
}

// The fields that formats 3 and 4 share, and those that format 4 added.
constexpr const char* kFormat3Fields =
    "0100000000000000030000000000000016000000000000001500000000000000020000000000000004000000"
    "0000000017000000000000001800000000000000030000000000000005000000000000000200000000000000"
    "01010000001d88da4f70e321a9cd1d010000006b0b000000000000000c000000000000000d00000000000000"
    "0e000000000000000f00000000000000060000007265636f7264010000001000000000000000110000000000"
    "0000050000007265706c7912000000000000000100000013000000000000001400000000000000";
constexpr const char* kFormat4Fields =
    "0100000019001a00000000000000010000001d88da4f70e321a9cd1d010000006b0b000000000000000c0000"
    "00000000000d000000000000000e000000000000000f00000000000000060000007265636f7264010000001b"
    "001c00000000000000010000001d001e000000000000001f0000000000000020000000000000000200000021"
    "005401";

void expect_old_format(const std::string& digits, uint64_t golden_hash,
                       const std::shared_ptr<LogEntry>& expected) {
  State state = log_state(nullptr);
  state.siblings[0].value = Value::copied(boost::algorithm::unhex(digits));
  std::string stored;
  record::encode_record(KeyRef{}, state, &stored);
  ASSERT_EQ(record::hash64(stored), golden_hash);
  const auto record = decode_log_record(state);
  ASSERT_TRUE(record);

  expected->effects[0].locators = {};
  expected->effects[0].versions = 0;
  for (PrepareRecord& prepared : expected->prepared) {
    prepared.effects = expected->effects;
  }
  EXPECT_TRUE(encode_log_record(*record) == log_state(expected));
}

TEST(LogRecord, ReadsFormat3) {
  const auto expected = sample_entry();
  expected->prepared.clear();
  expected->resolved.clear();
  expected->decisions.clear();
  expect_old_format(std::string("03") + kFormat3Fields, 5382228633897238281U, expected);
}

TEST(LogRecord, ReadsFormat4) {
  expect_old_format(std::string("04") + kFormat3Fields + kFormat4Fields, 16989816599877491521U,
                    sample_entry());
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

TEST(LogRecord, RefusesProposalsAndMalformedRecords) {
  EXPECT_FALSE(decode_log_record(State{}));
  State state = log_state(sample_entry());
  const std::string bytes(state.siblings[0].value.bytes());
  for (const std::string& other :
       {'\1' + bytes.substr(1), '\2' + bytes.substr(1), '\3' + bytes.substr(1),
        '\6' + bytes.substr(1), bytes + 'x', bytes.substr(0, bytes.size() - 1)}) {
    state.siblings[0].value = Value::borrowed(other);
    EXPECT_FALSE(decode_log_record(state));
  }
}

}  // namespace
}  // namespace kindred

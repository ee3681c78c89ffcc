#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "protocol/peer/large_frame.h"
#include "protocol/peer/message_reader.h"
#include "protocol/record/block_tracing.h"
#include "protocol/record/hash.h"
#include "tests/unit/peer/message_frames.h"
#include "tests/unit/peer/sample_entry.h"

namespace kindred {
namespace {

class LeaderMessageTest : public testing::Test {
 protected:
  static AppendRequest append(std::vector<SharedEntry> entries) {
    return {3, 300, {{1, 2}, {6, 7}}, {2, 3}, {2, 4}, 4, std::move(entries), true};
  }
  static ExecuteRequest execute(std::string_view key) {
    Operation operation;
    operation.key = make_key(key, kSamplePartitions);
    operation.value = Value::borrowed("value");
    return {1, 2, 3, {4, 5}, 6,        ExecuteRequest::Purpose::kRepeatSet,        true,
            7, 8, 9, 10,     {11, 12}, std::make_shared<OwnedOperation>(operation)};
  }
  static std::vector<LeaderMessageBody> samples() {
    const SharedEntry entry = sample_entry();
    const auto outcome = std::make_shared<Outcome>(failure(OutcomeCode::kNoRoomForRecord));
    outcome->value = Value::copied("old");
    return {Heartbeat{true},
            FindLeader{1, false, true},
            FindLeaderReply{FindLeaderReply::Status::kNoMajority, 1, 2, 3, {4, 5}},
            VoteRequest{1, {2, 3}},
            VoteReply{9,
                      VoteReply::Status::kUnable,
                      true,
                      {9, 8, 7},
                      {1, 3},
                      {{2, 4}, {5, 6}},
                      {entry},
                      {10, 11},
                      entry->replies,
                      entry->observed_sets},
            append({entry}),
            AppendReply{1, AppendReply::Status::kUnable, true, false, true, 2, 6, 5, 4, 3},
            execute("k"),
            ExecuteRequest{},
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kDone, outcome},
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kUnknown, nullptr},
            EpochMismatch{}};
  }

  Message wrap(const LeaderMessageBody& body) const {
    return LeaderMessage{77, 300, {500, 600}, partition_, &body};
  }
  const Message* decode(std::string_view bytes) {
    reader_.start(data_frame(bytes, 1));
    return reader_.next();
  }
  bool is_accepted(const LeaderMessageBody& body) {
    return decode(bytes_of(wrap(body))) != nullptr;
  }

  uint16_t partition_ = make_key("k", kSamplePartitions).partition;
  MessageReader reader_{kSamplePartitions};
};

// If this hash changes, kProtocolVersion has to change too.
TEST_F(LeaderMessageTest, GoldenHash) {
  std::string all;
  for (const LeaderMessageBody& body : samples()) {
    all += bytes_of(wrap(body));
  }
  EXPECT_EQ(hash64(all), 2295105929569749051U);
}

TEST_F(LeaderMessageTest, DecodedBodiesOwnTheirBytes) {
  for (const LeaderMessageBody& body : samples()) {
    std::string bytes = bytes_of(wrap(body));
    const Message* decoded = decode(bytes);
    ASSERT_NE(decoded, nullptr) << body.index();
    std::ranges::fill(bytes, 'x');
    EXPECT_EQ(bytes_of(*decoded), bytes_of(wrap(body)));
  }
}

TEST_F(LeaderMessageTest, AFlippedBitIsRefusedOrEncodedAgain) {
  for (const LeaderMessageBody& body : samples()) {
    const std::string bytes = bytes_of(wrap(body));
    for (size_t bit = kMessageHeaderBytes * 8; bit < bytes.size() * 8; ++bit) {
      std::string flipped = bytes;
      flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << (bit % 8)));
      const Message* decoded = decode(flipped);
      EXPECT_TRUE(decoded == nullptr || bytes_of(*decoded) == flipped) << bit;
    }
  }
}

TEST_F(LeaderMessageTest, EntriesMustContinueTheLog) {
  const auto next = sample_entry();
  next->position = {3, 6};
  EXPECT_FALSE(is_accepted(append({next})));
  EXPECT_FALSE(is_accepted(append({sample_entry(), next})));
  next->previous_term = 3;
  EXPECT_TRUE(is_accepted(append({sample_entry(), next})));
  next->position.term = 2;
  EXPECT_FALSE(is_accepted(append({sample_entry(), next})));
}

TEST_F(LeaderMessageTest, EffectsMustBeSortedAndUnique) {
  const auto entry = sample_entry();
  entry->effects.push_back(sample_effect("{k}2", "record"));
  std::ranges::sort(entry->effects, {}, [](const KeyEffect& one) { return one.key.hash(); });
  EXPECT_TRUE(is_accepted(append({entry})));
  std::ranges::reverse(entry->effects);
  EXPECT_FALSE(is_accepted(append({entry})));
  entry->effects[1] = entry->effects[0];
  EXPECT_FALSE(is_accepted(append({entry})));
}

TEST_F(LeaderMessageTest, KeysMustBeInThePartitionsSlots) {
  EXPECT_FALSE(is_accepted(execute("another")));
  partition_ += kSamplePartitions;
  EXPECT_TRUE(is_accepted(append({sample_entry()}))) << "the shard checks the layer";
  ++partition_;
  EXPECT_FALSE(is_accepted(append({sample_entry()})));
}

TEST_F(LeaderMessageTest, AFinishedRequestMustHaveAnOutcome) {
  EXPECT_FALSE(is_accepted(ExecuteReply{}));
}

TEST_F(LeaderMessageTest, OnlyLargeValuesShareMemoryWithFrames) {
  trace_large_blocks();
  const auto entry = sample_entry(std::string(kLargeValueBytes, 'x'));
  const LeaderMessageBody body = append({entry});
  const LargeFrame sent = large_frame_of(wrap(body), {});
  EXPECT_EQ(sent.id, 77U);
  EXPECT_TRUE(sent.rest.at(0).shares_block_with(entry->effects[0].record));

  const Value frame = Value::copied(bytes_of(wrap(body)));
  const Message* message = decode(frame.bytes());
  ASSERT_NE(message, nullptr);
  const SharedEntry received =
      std::get<AppendRequest>(*std::get<LeaderMessage>(*message).body).entries.at(0);
  EXPECT_TRUE(received->effects[0].record.shares_block_with(frame));
  EXPECT_FALSE(received->replies[0].outcome.shares_block_with(frame));
  EXPECT_EQ(reader_.next(), nullptr);
  EXPECT_EQ(received.use_count(), 1);
}

}  // namespace
}  // namespace kindred

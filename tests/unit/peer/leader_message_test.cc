#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "protocol/peer/framing/large_frame.h"
#include "protocol/peer/message_reader.h"
#include "protocol/record/large_records.h"
#include "tests/unit/peer/message_frames.h"
#include "tests/unit/peer/recorded_wire.h"
#include "tests/unit/peer/sample_entry.h"

namespace kindred {
namespace {

class LeaderMessageTest : public testing::Test {
 protected:
  static AppendRequest append(std::vector<SharedEntry> entries) {
    for (SharedEntry& entry : entries) {
      entry = with_encoding(*entry);
    }
    return {3,    300,   {{1, 2}, 6}, {2, 3}, {2, 4},  4, std::move(entries),
            true, false, {},          true,   {{7, 8}}};
  }
  static ExecuteRequest execute(std::string_view key) {
    Operation operation;
    operation.key = record::make_key(key, kSamplePartitions);
    operation.value = Value::borrowed("value");
    return {1, 2,    3, {4, 5}, 6,  true,
            7, true, 8, 9,      10, std::make_shared<OwnedOperation>(operation)};
  }
  static ExecuteRequest step(TransactionStep::Kind kind, const KeyEffect& change) {
    ExecuteRequest request;
    request.step = std::make_shared<TransactionStep>(
        TransactionStep{kind, {1, 2}, 3, 4, {5, 6}, 7, {change.key}, {change}});
    return request;
  }
  static std::vector<LeaderMessageBody> samples() {
    const SharedEntry entry = with_encoding(*sample_entry());
    const auto outcome = std::make_shared<Outcome>(failure(OutcomeCode::kLocksLost));
    outcome->value = Value::copied("old");
    const auto locked =
        std::make_shared<StepReply>(StepReply{StepReply::Status::kCommitted,
                                              true,
                                              1,
                                              {{true, Value::copied("record"), 4, {}, 5, {2, 3}}}});
    KeyVersion version{KeyHolder(record::make_key("another partition", kSamplePartitions)), {}, 1};
    version.context.raise(2, 3);
    version.context.add_dot({4, 5});
    const ChangeSummary changes{1, 2, 3, {4, 255}};
    ExecuteRequest from_site = execute("k");
    from_site.site = std::make_shared<SiteView>(SiteView{{1, {2}}, {version}, {changes}});
    return {Heartbeat{true},
            FindLeader{1, false, true},
            FindLeaderReply{FindLeaderReply::Status::kNoMajority, 1, 2, 3, {4, 5}},
            VoteRequest{1, {2, 3}},
            VoteReply{9,
                      VoteReply::Status::kUnable,
                      true,
                      {9, 8, 7},
                      {1, 3},
                      {{2, 4}, 5},
                      {entry},
                      10,
                      entry->replies,
                      {{1, 2, 3}}},
            append({entry}),
            AppendReply{1,
                        AppendReply::Status::kUnable,
                        true,
                        false,
                        true,
                        2,
                        6,
                        5,
                        4,
                        3,
                        true,
                        {{7, {8, 9}}},
                        {10, 11}},
            execute("k"),
            ExecuteRequest{},
            step(TransactionStep::Kind::kWound, entry->effects[0]),
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kDone, outcome, locked},
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kDone, outcome},
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kUnknown, nullptr},
            EpochMismatch{},
            from_site,
            ExecuteReply{1, {2, 3}, 4, ExecuteReply::Status::kDone, outcome, nullptr, {version}},
            VersionQuery{VersionQuery::Kind::kAwait, 1, 2, {version}},
            VersionReply{1, true, 2, {version.context}, changes},
            ResendWaits{1, true},
            Receipts{{{1, 2}, {3, 4}}, true}};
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

  uint16_t partition_ = record::make_key("k", kSamplePartitions).partition;
  peer::MessageReader reader_{kSamplePartitions};
};

TEST_F(LeaderMessageTest, MatchesTheRecording) {
  std::vector<std::string> all;
  for (const LeaderMessageBody& body : samples()) {
    all.push_back(bytes_of(wrap(body)));
  }
  expect_recorded_wire("leader", all);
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
    for (size_t bit = peer::kMessageHeaderBytes * 8; bit < bytes.size() * 8; ++bit) {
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
  for (const bool is_prepared : {false, true}) {
    const auto entry = sample_entry();
    std::vector<KeyEffect>& effects = is_prepared ? entry->prepared[0].effects : entry->effects;
    effects.push_back(sample_effect("{k}2", "record"));
    std::ranges::sort(effects, {}, [](const KeyEffect& one) { return one.key.hash(); });
    EXPECT_TRUE(is_accepted(append({entry})));
    std::ranges::reverse(effects);
    EXPECT_FALSE(is_accepted(append({entry})));
    effects[1] = effects[0];
    EXPECT_FALSE(is_accepted(append({entry})));
  }
}

TEST_F(LeaderMessageTest, ARunStepMustHaveAnOperation) {
  ExecuteRequest request = step(TransactionStep::Kind::kRun, sample_effect("k", ""));
  EXPECT_FALSE(is_accepted(request));
  request.operation = execute("k").operation;
  EXPECT_TRUE(is_accepted(request));
}

TEST_F(LeaderMessageTest, LargeEffectsOfAStepAreNotCopied) {
  record::trace_large_blocks();
  const KeyEffect change = sample_effect("k", std::string(kLargeValueBytes, 'x'));
  const LeaderMessageBody body = step(TransactionStep::Kind::kPrepare, change);
  EXPECT_GT(peer::message_bytes_max(wrap(body)), kLargeValueBytes);
  EXPECT_TRUE(peer::large_frame_of(wrap(body), {}).rest.at(0).shares_block_with(change.record));
}

TEST_F(LeaderMessageTest, AFetchKeepsItsLeaderlessFlag) {
  Fetch fetch;
  fetch.key = record::make_key("k", kSamplePartitions);
  fetch.is_leaderless = true;
  const std::string bytes = bytes_of(Message(fetch));
  const Message* decoded = decode(bytes);
  ASSERT_NE(decoded, nullptr);
  EXPECT_TRUE(std::get<Fetch>(*decoded).is_leaderless);
}

TEST_F(LeaderMessageTest, AFinishedRequestMustHaveAnOutcome) {
  EXPECT_FALSE(is_accepted(ExecuteReply{}));
}

TEST_F(LeaderMessageTest, OnlyLargeValuesShareMemoryWithFrames) {
  record::trace_large_blocks();
  const auto entry = sample_entry(std::string(kLargeValueBytes, 'x'));
  const LeaderMessageBody body = append({entry});
  const peer::LargeFrame sent = peer::large_frame_of(wrap(body), {});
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

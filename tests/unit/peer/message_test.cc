#include <gtest/gtest.h>

#include <cstring>
#include <random>
#include <string>
#include <vector>

#include "protocol/peer/framing/frame_builder.h"
#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_reader.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/causal/write.h"
#include "replication/ports/operation_fields.h"
#include "tests/unit/peer/hex.h"
#include "tests/unit/peer/message_frames.h"
#include "tests/unit/peer/recorded_wire.h"

namespace kindred {
namespace {

constexpr uint32_t kPartitions = 256;

State some_state() {
  State state;
  NewVersion version;
  version.dot = {50, 2};
  version.value = Value::copied("value");
  apply_register(state, version.dot, &version);
  version.dot = {60, 3};
  version.expire_at_ms = 12345;
  apply_put(state, ClientContext{}, version.dot, &version);
  return state;
}

Operation some_operation() {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kValueCommand;
  operation.flags = op_flag::kReturnOld | op_flag::kWantState;
  operation.key = record::make_key("passed on", kPartitions);
  operation.value = Value::copied("patch");
  operation.expire_at_ms = 99;
  operation.quorum = {1, 2, 3, 4, 5, true, 600};
  operation.context.covered.raise(8, 9);
  operation.context.covered.add_dot({10, 11});
  operation.context.floor = {12, 13};
  return operation;
}

Outcome some_outcome() {
  Outcome outcome;
  outcome.code = OutcomeCode::kNoQuorumRead;
  outcome.needed = 2;
  outcome.seen = 1;
  outcome.unmet = QuorumPart::kPrimaries;
  outcome.strict = false;
  outcome.has_value = true;
  outcome.events = uint64_t{1} << 34 | 1;
  outcome.integer = -1;
  outcome.dot = {70, 4};
  outcome.value = Value::copied("old");
  outcome.epoch = 6;
  outcome.state = some_state();
  outcome.context = some_operation().context;
  ReplicaReport report;
  report.node = 5;
  report.up = true;
  report.is_bootstrapped = true;
  outcome.replicas.push_back(report);
  report.answered = true;
  report.up = false;
  report.state = some_state();
  outcome.replicas.push_back(report);
  return outcome;
}

// Holds one message of each kind, and the data that the messages point to.
class MessageTest : public ::testing::Test {
 protected:
  MessageTest() : operation_(some_operation()), outcome_(some_outcome()) {
    record::encode_record(key_, some_state(), &record_);
    entries_.push_back({record::make_key("a", kPartitions), record_});
    entries_.push_back({record::make_key("", kPartitions), "damaged"});
    messages_.emplace_back(Replicate{1, 300, {500, 600}, key_, record_, Durability::kSynced, true});
    messages_.emplace_back(
        ReplicateAck{2, AckStatus::kBootstrapping, Durability::kLogged, {5, 6}, 0, 9});
    messages_.emplace_back(Fetch{3, 7, key_, true, true, false});
    messages_.emplace_back(
        FetchReply{4, {}, FetchStatus::kBootstrapping, true, true, true, 0xd16e57, record_});
    messages_.emplace_back(FetchReply{5, {}, FetchStatus::kOk, false, false, false, 0xd16e57, {}});
    messages_.emplace_back(Forward{6, 8, &operation_, true});
    messages_.emplace_back(ForwardReply{7, ForwardStatus::kDone, &outcome_});
    messages_.emplace_back(ForwardReply{8, ForwardStatus::kRefused, nullptr});
    messages_.emplace_back(FetchRange{9, 9, 255, 16383, 10, "after", 11, 12, false, 0, 16380, 13});
    messages_.emplace_back(FetchRangeReply{13, {}, FetchStatus::kOk, 3, true, entries_, {7, 8}});
    messages_.emplace_back(FetchRangeReply{14, {}, FetchStatus::kOverloaded, 3, false, {}});
    KeyRef hint = record::make_key("k", kPartitions);
    hint.hint_for = 0x0102;
    messages_.emplace_back(Replicate{15, 1, {}, hint, "r", Durability::kLogged, false});
    digests_.push_back({record::make_key("a", kPartitions), {}, 0xd16e57});
    digests_.push_back({record::make_key("", kPartitions), {}, 0});
    messages_.emplace_back(TreeFetch{16, 300, 255, 77, 22, nodes_});
    messages_.emplace_back(TreeReply{17, FetchStatus::kOk, 14, 1000, hashes_});
    messages_.emplace_back(
        FetchRange{18, 1, 255, 16383, 10, "after", 12, 1, false, 0, 16383, 11, false, true});
    messages_.emplace_back(FetchRangeReply{19, {}, FetchStatus::kOk, 3, true, digests_, {}, true});
    messages_.emplace_back(TreeReply{20, FetchStatus::kStale, 0, 0, {}});
    items_.push_back({round_key_, 0xd16e57, true});
    items_.push_back({round_key_, 1, false});
    messages_.emplace_back(RoundCall{21, RoundStep::kCommit, 300, 301, round_key_.partition, 302,
                                     303, actors_, items_});
    messages_.emplace_back(
        RoundReply{22, RoundStatus::kUnequal, {400, 401}, 402, std::string_view("\1\0", 2)});
    for (const RelayRoute& route : routes_) {
      messages_.emplace_back(Replicate{.id = 23,
                                       .rounds = {},
                                       .key = key_,
                                       .record = "r",
                                       .delta = {{1, 2}, 0, "where"},
                                       .route = &route});
    }
    messages_.emplace_back(RelayReceipt{24, 25});
    messages_.emplace_back(Await{26, AwaitStatus::kRenew, 4, key_});
    messages_.emplace_back(Wake{27});
    messages_.emplace_back(
        DifferenceFetch{28, 1, key_, DifferenceStep::kInvite, 2, 3, "known", "query"});
    messages_.emplace_back(DifferenceReply{29, {1, 2}, FetchStatus::kOk, 3, 4, 5, "verdicts", "r"});
    for (const Message& message : messages_) {
      payload_ += bytes_of(message);
    }
  }

  // Encodes and decodes the message at `index`. The result points into `reader_`.
  template <typename T>
  T passed(size_t index) {
    bytes_ = bytes_of(messages_[index]);
    reader_.start(data_frame(bytes_, 1));
    const Message* const message = reader_.next();
    if (message == nullptr || !std::holds_alternative<T>(*message)) {
      ADD_FAILURE() << "message " << index << " was not read";
      return T{};
    }
    return std::get<T>(*message);
  }

  KeyRef key_ = record::make_key("{tag}key", kPartitions);
  std::string record_;
  Operation operation_;
  Outcome outcome_;
  std::vector<RangeEntry> entries_;
  std::vector<uint32_t> nodes_ = {0, 1, 5, (1U << 22) - 1};
  std::vector<uint64_t> hashes_ = {0, 1, ~uint64_t{0}};
  std::vector<RangeEntry> digests_;
  KeyRef round_key_ = record::make_key("{tag}key", kPartitions);
  std::vector<ActorId> actors_ = {7, 8};
  std::vector<ReapItem> items_;
  std::vector<NodeId> targets_ = {3, 4};
  std::vector<RelayRoute> routes_ = {{1, 0, targets_}, {1, 2}};
  std::vector<Message> messages_;
  std::string payload_;
  std::string bytes_;
  peer::MessageReader reader_{kPartitions};
};

void expect_same_key(const KeyRef& a, const KeyRef& b) {
  EXPECT_EQ(a.key, b.key);
  EXPECT_EQ(a.hash, b.hash);
  EXPECT_EQ(a.slot, b.slot);
  EXPECT_EQ(a.partition, b.partition);
}

TEST_F(MessageTest, MatchesTheRecording) {
  std::vector<std::string> samples;
  for (const Message& message : messages_) {
    samples.push_back(bytes_of(message));
  }
  const KeyUse use{7, KeyUse::Kind::kWrite, 300};
  samples.push_back(bytes_of(AccessReport{.partition = 3, .uses = {&use, 1}}));
  samples.push_back(bytes_of(ScrubRequest{.id = 4, .partition = 3}));
  samples.push_back(bytes_of(ScrubReply{4, true, true, 2, 1}));
  expect_recorded_wire("data", samples);
}

TEST_F(MessageTest, AccessReportRoundTrips) {
  const std::vector<KeyUse> uses(kReportedUsesMax, {7, KeyUse::Kind::kSetIdleTime, UINT32_MAX});
  messages_.emplace_back(AccessReport{.partition = 3, .uses = uses});
  const auto report = passed<AccessReport>(messages_.size() - 1);
  EXPECT_EQ(report.partition, 3);
  ASSERT_EQ(report.uses.size(), uses.size());
  EXPECT_EQ(report.uses.back().key_hash, 7U);
  EXPECT_EQ(report.uses.back().kind, KeyUse::Kind::kSetIdleTime);
  EXPECT_EQ(report.uses.back().amount, UINT32_MAX);
}

TEST_F(MessageTest, ReplicateAndItsAckRoundTrip) {
  const auto replicate = passed<Replicate>(0);
  EXPECT_EQ(replicate.id, 1U);
  EXPECT_EQ(replicate.epoch, 300U);
  expect_same_key(replicate.key, key_);
  EXPECT_EQ(replicate.record, record_);
  EXPECT_EQ(replicate.durability, Durability::kSynced);
  EXPECT_TRUE(replicate.is_repair);
  const auto ack = passed<ReplicateAck>(1);
  EXPECT_EQ(ack.id, 2U);
  EXPECT_EQ(ack.status, AckStatus::kBootstrapping);
  EXPECT_EQ(ack.durability, Durability::kLogged);
  EXPECT_EQ(ack.highest, (Dot{5, 6}));
  EXPECT_EQ(ack.term, 9U);
}

TEST_F(MessageTest, AHintRoundTripsWithItsTarget) {
  const auto hint = passed<Replicate>(11);
  EXPECT_EQ(hint.key.hint_for, 0x0102U);
  EXPECT_EQ(hint.key.key, "k");
  EXPECT_EQ(hint.record, "r");
  EXPECT_FALSE(hint.is_repair);
  EXPECT_EQ(passed<Replicate>(0).key.hint_for, 0U);
}

TEST_F(MessageTest, FetchAndItsRepliesRoundTrip) {
  const auto fetch = passed<Fetch>(2);
  EXPECT_EQ(fetch.id, 3U);
  EXPECT_EQ(fetch.epoch, 7U);
  expect_same_key(fetch.key, key_);
  EXPECT_TRUE(fetch.full_state);
  EXPECT_TRUE(fetch.from_hints);
  const auto with_record = passed<FetchReply>(3);
  EXPECT_EQ(with_record.status, FetchStatus::kBootstrapping);
  EXPECT_TRUE(with_record.has_record);
  EXPECT_TRUE(with_record.is_undecided);
  EXPECT_EQ(with_record.digest, 0xd16e57U);
  EXPECT_EQ(with_record.record, record_);
  const auto digest_only = passed<FetchReply>(4);
  EXPECT_FALSE(digest_only.has_record);
  EXPECT_EQ(digest_only.record, "");
}

TEST_F(MessageTest, ForwardRoundTrips) {
  const auto forward = passed<Forward>(5);
  ASSERT_NE(forward.operation, nullptr);
  EXPECT_EQ(forward.epoch, 8U);
  EXPECT_TRUE(forward.as_fallback);
  const Operation& operation = *forward.operation;
  EXPECT_EQ(operation.kind, operation_.kind);
  EXPECT_EQ(operation.modification, operation_.modification);
  EXPECT_EQ(operation.flags, operation_.flags);
  expect_same_key(operation.key, operation_.key);
  EXPECT_EQ(operation.value, operation_.value);
  EXPECT_FALSE(operation.value.is_owned());
  EXPECT_EQ(operation.expire_at_ms, operation_.expire_at_ms);
  EXPECT_EQ(operation.quorum.r, 1);
  EXPECT_EQ(operation.quorum.w, 2);
  EXPECT_EQ(operation.quorum.dw, 3);
  EXPECT_EQ(operation.quorum.pr, 4);
  EXPECT_EQ(operation.quorum.pw, 5);
  EXPECT_EQ(operation.quorum.timeout_ms, 600U);
  EXPECT_EQ(operation.context, operation_.context);
}

TEST_F(MessageTest, ForwardRepliesRoundTrip) {
  const auto reply = passed<ForwardReply>(6);
  ASSERT_NE(reply.outcome, nullptr);
  const Outcome& outcome = *reply.outcome;
  EXPECT_EQ(outcome.code, outcome_.code);
  EXPECT_EQ(outcome.needed, 2);
  EXPECT_EQ(outcome.seen, 1);
  EXPECT_EQ(outcome.unmet, QuorumPart::kPrimaries);
  EXPECT_FALSE(outcome.strict);
  EXPECT_TRUE(outcome.has_value);
  EXPECT_FALSE(outcome.applied);
  EXPECT_EQ(outcome.events, outcome_.events);
  EXPECT_EQ(outcome.integer, -1);
  EXPECT_EQ(outcome.dot, outcome_.dot);
  EXPECT_EQ(outcome.value, outcome_.value);
  EXPECT_EQ(outcome.epoch, 6U);
  EXPECT_EQ(outcome.state, outcome_.state);
  EXPECT_EQ(outcome.context, outcome_.context);
  ASSERT_EQ(outcome.replicas.size(), 2U);
  for (size_t i = 0; i < 2; ++i) {
    EXPECT_EQ(outcome.replicas[i].node, outcome_.replicas[i].node);
    EXPECT_EQ(outcome.replicas[i].up, outcome_.replicas[i].up);
    EXPECT_EQ(outcome.replicas[i].answered, outcome_.replicas[i].answered);
    EXPECT_EQ(outcome.replicas[i].is_bootstrapped, outcome_.replicas[i].is_bootstrapped);
    EXPECT_EQ(outcome.replicas[i].state, outcome_.replicas[i].state);
  }
  const auto refused = passed<ForwardReply>(7);
  EXPECT_EQ(refused.status, ForwardStatus::kRefused);
  EXPECT_EQ(refused.outcome, nullptr);
}

TEST_F(MessageTest, RangesRoundTrip) {
  const auto range = passed<FetchRange>(8);
  EXPECT_EQ(range.id, 9U);
  EXPECT_EQ(range.epoch, 9U);
  EXPECT_EQ(range.partition, 255);
  EXPECT_EQ(range.from_slot, 16383);
  EXPECT_EQ(range.from_hash, 10U);
  EXPECT_EQ(range.after_key, "after");
  EXPECT_EQ(range.entries_max, 11U);
  EXPECT_EQ(range.bytes_max, 12U);
  EXPECT_FALSE(range.values_wanted);
  EXPECT_EQ(range.last_slot, 16380);
  EXPECT_EQ(range.last_hash, 13U);
  const auto reply = passed<FetchRangeReply>(9);
  EXPECT_EQ(reply.partition, 3);
  EXPECT_TRUE(reply.done);
  EXPECT_EQ(reply.log, (LogPosition{7, 8}));
  ASSERT_EQ(reply.entries.size(), 2U);
  expect_same_key(reply.entries[0].key, entries_[0].key);
  EXPECT_EQ(reply.entries[0].record, record_);
  expect_same_key(reply.entries[1].key, entries_[1].key);
  EXPECT_EQ(reply.entries[1].record, "damaged");
}

TEST_F(MessageTest, TreesAndDigestsRoundTrip) {
  const auto fetch = passed<TreeFetch>(12);
  EXPECT_EQ(fetch.epoch, 300U);
  EXPECT_EQ(fetch.partition, 255);
  EXPECT_EQ(fetch.flush_stamp, 77U);
  EXPECT_EQ(fetch.level, 22);
  EXPECT_TRUE(std::equal(fetch.nodes.begin(), fetch.nodes.end(), nodes_.begin(), nodes_.end()));
  const auto reply = passed<TreeReply>(13);
  EXPECT_EQ(reply.leaf_level, 14);
  EXPECT_EQ(reply.keys, 1000U);
  EXPECT_TRUE(std::equal(reply.hashes.begin(), reply.hashes.end(), hashes_.begin(), hashes_.end()));
  EXPECT_TRUE(passed<FetchRange>(14).digests_only);
  const auto listed = passed<FetchRangeReply>(15);
  EXPECT_TRUE(listed.done);
  ASSERT_EQ(listed.entries.size(), 2U);
  expect_same_key(listed.entries[0].key, digests_[0].key);
  EXPECT_EQ(listed.entries[0].full_digest, 0xd16e57U);
  EXPECT_EQ(listed.entries[1].full_digest, 0U);
}

TEST_F(MessageTest, ReapingRoundsRoundTrip) {
  EXPECT_EQ(passed<Replicate>(0).rounds, (Rounds{500, 600}));
  const auto call = passed<RoundCall>(17);
  EXPECT_EQ(call.part, RoundStep::kCommit);
  EXPECT_EQ(call.epoch, 300U);
  EXPECT_EQ(call.config_version, 301U);
  EXPECT_EQ(call.partition, round_key_.partition);
  EXPECT_EQ(call.round, 302U);
  EXPECT_EQ(call.base, 303U);
  EXPECT_TRUE(std::equal(call.in_use.begin(), call.in_use.end(), actors_.begin(), actors_.end()));
  ASSERT_EQ(call.items.size(), 2U);
  expect_same_key(call.items[0].key, round_key_);
  EXPECT_EQ(call.items[0].digest, 0xd16e57U);
  EXPECT_TRUE(call.items[0].is_drop);
  EXPECT_FALSE(call.items[1].is_drop);
  const auto reply = passed<RoundReply>(18);
  EXPECT_EQ(reply.status, RoundStatus::kUnequal);
  EXPECT_EQ(reply.rounds, (Rounds{400, 401}));
  EXPECT_EQ(reply.actor, 402U);
  EXPECT_EQ(reply.agreed, std::string_view("\1\0", 2));
}

TEST_F(MessageTest, Differences) {
  const KeyRef key = key_;
  messages_ = {
      DifferenceFetch{25, 300, key, DifferenceStep::kInvite, 7, 90, "known", "question"},
      DifferenceReply{25, {3, 4}, FetchStatus::kBootstrapping, 7, kTypeSet, 99, "ab", "record"}};
  const auto fetch = passed<DifferenceFetch>(0);
  EXPECT_EQ(
      std::tuple(fetch.key.key, fetch.part, fetch.page, fetch.dead_up_to, fetch.known, fetch.query),
      std::tuple(key.key, DifferenceStep::kInvite, 7U, 90U, "known", "question"));
  const auto reply = passed<DifferenceReply>(1);
  EXPECT_EQ(std::tuple(reply.rounds.clean, reply.page, reply.type, reply.digest, reply.verdicts,
                       reply.record),
            std::tuple(4U, 7U, kTypeSet, 99U, "ab", "record"));
}

TEST_F(MessageTest, TreeRequestsMustNameValidNodes) {
  // Builds a message body: id, step, partition, flush timestamp, level 2, tree nodes and flags.
  const auto asks = [this](std::string_view nodes) {
    std::string body(8, 'i');
    body += std::string("\1\0\0", 3) + std::string(8, 'f') + '\2' + std::string(nodes) + '\0';
    std::string bytes(1, static_cast<char>(peer::kKindOf<TreeFetch>));
    const auto size = static_cast<uint32_t>(body.size());
    bytes.append(reinterpret_cast<const char*>(&size), sizeof size);
    bytes += body;
    reader_.start(data_frame(bytes, 1));
    return reader_.next() != nullptr;
  };
  EXPECT_TRUE(asks(std::string_view("\2\0\2", 3)));  // nodes 0 and 3
  EXPECT_FALSE(asks(std::string_view("\2\0\3", 3)));
  EXPECT_FALSE(asks(std::string_view("\1\4", 2)));
  EXPECT_TRUE(asks(std::string_view("\4\0\0\0\0", 5)));
  EXPECT_FALSE(asks(std::string_view("\5\0\0\0\0\0", 6)));
}

// Decodes a payload and re-encodes its messages into `again`. Returns false if it is malformed.
bool read_all(peer::MessageReader& reader, std::string_view payload, uint32_t count,
              std::string* again) {
  reader.start(data_frame(payload, count));
  again->clear();
  while (const Message* message = reader.next()) {
    *again += bytes_of(*message);
  }
  return !reader.failed();
}

TEST_F(MessageTest, ABatchRoundTripsAndEveryTruncationOfItIsRefused) {
  const auto count = static_cast<uint32_t>(messages_.size());
  std::string again;
  EXPECT_TRUE(read_all(reader_, payload_, count, &again));
  EXPECT_EQ(again, payload_);
  EXPECT_FALSE(read_all(reader_, payload_, count - 1, &again));
  EXPECT_FALSE(read_all(reader_, payload_, count + 1, &again));
  for (size_t length = 0; length < payload_.size(); ++length) {
    EXPECT_FALSE(read_all(reader_, payload_.substr(0, length), count, &again)) << length;
  }
}

TEST_F(MessageTest, GarbageIsRejectedOrRoundTrips) {
  std::string again;
  uint64_t refused = 0;
  uint64_t accepted = 0;
  for (const Message& message : messages_) {
    const std::string bytes = bytes_of(message);
    for (size_t bit = 0; bit < bytes.size() * 8; ++bit) {
      std::string corrupted = bytes;
      corrupted[bit / 8] = static_cast<char>(corrupted[bit / 8] ^ (1 << (bit % 8)));
      if (!read_all(reader_, corrupted, 1, &again)) {
        ++refused;
      } else {
        ++accepted;
        EXPECT_EQ(again, corrupted);
      }
    }
  }
  EXPECT_GT(refused, 500U);
  EXPECT_GT(accepted, 500U);
}

TEST_F(MessageTest, UnknownKindsAreRefused) {
  std::string again;
  EXPECT_FALSE(read_all(reader_, from_hex("c803000000") + "abc", 1, &again));
}

TEST_F(MessageTest, PartitionsOutsideTheRingAreRefused) {
  std::string again;
  peer::MessageReader small_ring(4);
  EXPECT_FALSE(read_all(small_ring, bytes_of(messages_[8]), 1, &again));
  EXPECT_TRUE(read_all(small_ring, bytes_of(messages_[9]), 1, &again));
}

TEST_F(MessageTest, MoreReportsThanTheFormatAllowsAreNotSent) {
  peer::FrameBuilder builder;
  EXPECT_TRUE(builder.append(messages_[6]));
  outcome_.replicas.resize(codec::kReplicaReportsMax + 1);
  EXPECT_FALSE(builder.append(messages_[6]));
  EXPECT_EQ(builder.message_count(), 1U);
}

}  // namespace
}  // namespace kindred

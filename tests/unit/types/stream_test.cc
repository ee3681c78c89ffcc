#include "replication/types/stream/stream.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/stream/stream_requests.h"
#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

class StreamReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  Outcome ask(What what, const std::vector<std::string_view>& arguments, int64_t integer = 0,
              uint64_t cursor = 0, uint64_t now_ms = kNowMs) {
    const std::string bytes = bytes_of(kTypeStream, what, arguments, integer, cursor);
    Operation operation;
    operation.modification = Modification::kElements;
    operation.value = Value::borrowed(bytes);
    return run(operation, now_ms);
  }

  /// Adds an entry and returns its id, or the error number on failure.
  std::string add(const StreamId& id, uint64_t flags = 0, uint64_t now_ms = kNowMs,
                  const StreamTrim& trim = {}) {
    ItemWriter fields;
    fields.add("name");
    fields.add("value");
    const Outcome outcome =
        ask(What::kAddEntry, {kindred::types::bytes_of(id), encode(trim), fields.bytes()}, 0, flags,
            now_ms);
    return outcome.has_value ? text_of(*id_from(outcome.value.bytes()))
                             : std::to_string(outcome.integer);
  }
  Outcome read_group(std::string_view consumer) {
    return ask(What::kReadGroup, {"key", "group", consumer});
  }
  Outcome create_group() {
    const StreamId first;
    return ask(What::kCreateGroup, {"key", "group", kindred::types::bytes_of(first)},
               StreamGroup::kUnknown, stream_flag::kMakesStream);
  }

  Stream stream(uint64_t now_ms = kNowMs) const {
    return read_stream(state, now_ms, StreamReader::Parts::kAll);
  }
  /// Returns the entry ids, such as "1-1 2-1".
  std::string ids(uint64_t now_ms = kNowMs) const {
    std::string text;
    for (const StreamEntry& entry : stream(now_ms).entries) {
      text += (text.empty() ? "" : " ") + text_of(entry.id);
    }
    return text;
  }
};

std::string defect(StreamError defect) {
  return std::to_string(static_cast<int64_t>(defect));
}

TEST(Stream, IdsHaveNeighbours) {
  EXPECT_EQ(id_after({1, 2}), (StreamId{1, 3}));
  EXPECT_EQ(id_after({1, UINT64_MAX}), (StreamId{2, 0}));
  EXPECT_EQ(id_after(kHighestStreamId), std::nullopt);
  EXPECT_EQ(id_before({2, 0}), (StreamId{1, UINT64_MAX}));
  EXPECT_EQ(id_before({0, 0}), std::nullopt);
}

TEST(Stream, IdsFollowTheClockMonotonically) {
  StreamReplica a(1);
  EXPECT_EQ(a.add({}, stream_flag::kAnyId), text_of({kNowMs, 0}));
  EXPECT_EQ(a.add({}, stream_flag::kAnyId, kNowMs - 5), text_of({kNowMs, 1}));
  EXPECT_EQ(a.add({kNowMs, 0}, stream_flag::kAnySequence), text_of({kNowMs, 2}));
  EXPECT_EQ(a.add({kNowMs, 2}), defect(StreamError::kIdTooLow));
  const StreamId last{kNowMs, 2};
  EXPECT_EQ(a.ask(What::kRemoveEntries, {kindred::types::bytes_of(last)}).integer, 1);
  EXPECT_EQ(a.add(last), defect(StreamError::kIdTooLow));
  EXPECT_EQ(a.add(kHighestStreamId), text_of(kHighestStreamId));
  EXPECT_EQ(a.add({}, stream_flag::kAnyId), defect(StreamError::kNoIdLeft));
}

TEST(Stream, EmptyReadsUpdateTheSeenTimeAtIntervals) {
  StreamReplica a(1);
  a.create_group();
  const auto writes = [&a](uint64_t after_ms, uint64_t flags) {
    flags |= stream_flag::kRecordsAttempt;
    return a.ask(What::kReadGroup, {"key", "group", "c"}, 0, flags, kNowMs + after_ms).applied;
  };
  EXPECT_TRUE(writes(0, stream_flag::kMayBlock));
  EXPECT_FALSE(writes(10, 0));
  EXPECT_FALSE(writes(1000, stream_flag::kMayBlock));
  EXPECT_TRUE(writes(1000, 0));
  const StreamConsumer consumer = a.stream().groups.at("group").consumers.at("c");
  EXPECT_EQ(consumer.seen_ms, kNowMs + 1000);
  EXPECT_EQ(consumer.active_ms, StreamConsumer::kNever);
}

TEST(Stream, AnEmptyStreamExists) {
  StreamReplica a(1);
  a.add({1, 1});
  const StreamId first{1, 1};
  a.ask(What::kRemoveEntries, {kindred::types::bytes_of(first)});
  EXPECT_TRUE(collection_of(a.state, kNowMs).has_value());
  EXPECT_EQ(a.stream().length, 0U);
  EXPECT_EQ(a.stream().metadata.entries_added, 1U);
  EXPECT_EQ(a.stream().metadata.max_deleted_id, first);
}

TEST(Stream, ARecreatedStreamRestartsItsIds) {
  StreamReplica a(1);
  a.add({kNowMs, 9});
  a.simple(Modification::kExpire, kNowMs + 100);
  EXPECT_EQ(a.add({1, 1}, 0, kNowMs + 200), "1-1");
  EXPECT_EQ(a.ids(kNowMs + 200), "1-1");
}

TEST(Stream, IsTrimmedByNumberAndById) {
  StreamReplica a(1);
  for (uint64_t ms = 1; ms <= 250; ++ms) {
    a.add({ms, 0});
  }
  StreamTrim trim;
  trim.by = StreamTrim::By::kLength;
  trim.length = 40;
  trim.is_approximate = true;  // Approximate trimming removes entries in blocks of 100.
  EXPECT_EQ(a.ask(What::kTrimEntries, {encode(trim)}).integer, 200);
  trim.is_approximate = false;
  EXPECT_EQ(a.ask(What::kTrimEntries, {encode(trim)}).integer, 10);
  trim.by = StreamTrim::By::kId;
  trim.id = {249, 0};
  EXPECT_EQ(a.add({251, 0}, 0, kNowMs, trim), "251-0");
  EXPECT_EQ(a.ids(), "249-0 250-0 251-0");
  trim.by = StreamTrim::By::kLength;
  trim.length = 0;
  EXPECT_EQ(a.add({252, 0}, 0, kNowMs, trim), "252-0");
  EXPECT_EQ(a.ids(), "");
  EXPECT_EQ(a.stream().metadata.last_id, (StreamId{252, 0}));
}

/// Conflicting entries can result from writes whose outcome is unknown.
TEST(Stream, MergedEntriesAreOrderedAndUnique) {
  StreamReplica a(1);
  a.add({1, 1});
  StreamReplica b(2);
  exchange(a, b);
  a.add({3, 1});
  b.add({2, 1});
  b.add({3, 1});
  exchange(a, b);
  EXPECT_EQ(a.ids(), "1-1 2-1 3-1");
  EXPECT_EQ(a.add({3, 1}), defect(StreamError::kIdTooLow));
  EXPECT_EQ(a.add({4, 1}), "4-1");
}

TEST(StreamGroup, HandsAnEntryToOneConsumer) {
  StreamReplica a(1);
  a.create_group();
  EXPECT_FALSE(a.read_group("x").has_value);
  a.add({1, 1});
  EXPECT_TRUE(a.read_group("x").has_value);
  EXPECT_FALSE(a.read_group("y").has_value);
  const Stream stream = a.stream();
  const StreamGroup* group = stream.find_group("group");
  ASSERT_NE(group, nullptr);
  ASSERT_EQ(group->pending.size(), 1U);
  EXPECT_EQ(group->pending.front().consumer, "x");
  EXPECT_EQ(group->consumers.size(), 1U);
  const StreamId first{1, 1};
  EXPECT_EQ(a.ask(What::kAcknowledge, {"key", "group", kindred::types::bytes_of(first)}).integer,
            1);
  EXPECT_EQ(a.ask(What::kAcknowledge, {"key", "group", kindred::types::bytes_of(first)}).integer,
            0);
}

TEST(StreamGroup, ARecreatedGroupIgnoresLateWrites) {
  StreamReplica a(1);
  a.create_group();
  a.add({1, 1});
  StreamReplica b(2);
  exchange(a, b);
  b.read_group("x");
  a.ask(What::kDestroyGroup, {"key", "group"});
  exchange(a, b);
  // The read recreated the group.
  EXPECT_EQ(a.ask(What::kDestroyGroup, {"key", "group"}).integer, 1);
  a.create_group();
  const Stream stream = a.stream();
  const StreamGroup* group = stream.find_group("group");
  ASSERT_NE(group, nullptr);
  EXPECT_TRUE(group->pending.empty());
  EXPECT_TRUE(group->consumers.empty());
}

}  // namespace
}  // namespace kindred::elements_test

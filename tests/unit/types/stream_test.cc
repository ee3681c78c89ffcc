#include "replication/types/stream/stream.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/stream/stream_access.h"
#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

class StreamReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  /// Adds an entry, and returns its id or the error.
  std::string add(const std::string& id, uint64_t now_ms = kNowMs) {
    return call({"XADD", "k", id, "name", "value"}, now_ms);
  }
  std::string read_group(const std::string& consumer) {
    return call(read_group_step("group", consumer));
  }
  void create_group() {
    EXPECT_EQ(call({"XGROUP", "CREATE", "k", "group", "0", "MKSTREAM"}), "OK");
  }

  Stream stream(uint64_t now_ms = kNowMs) const { return read_stream(state, now_ms); }
  /// Returns the entry ids, such as "1-1 2-1".
  std::string ids(uint64_t now_ms = kNowMs) const {
    std::string text;
    for (const StreamEntry& entry : stream(now_ms).entries) {
      text += (text.empty() ? "" : " ") + text_of(entry.id);
    }
    return text;
  }
};

constexpr char kIdTooLow[] =
    "-ERR The ID specified in XADD is equal or smaller than the target stream top item";

TEST(Stream, IdsHaveNeighbours) {
  EXPECT_EQ(id_after({1, 2}), (StreamId{1, 3}));
  EXPECT_EQ(id_after({1, UINT64_MAX}), (StreamId{2, 0}));
  EXPECT_EQ(id_after(kHighestStreamId), std::nullopt);
  EXPECT_EQ(id_before({2, 0}), (StreamId{1, UINT64_MAX}));
  EXPECT_EQ(id_before({0, 0}), std::nullopt);
}

TEST(Stream, IdsFollowTheClockMonotonically) {
  StreamReplica a(1);
  EXPECT_EQ(a.add("*"), text_of({kNowMs, 0}));
  EXPECT_EQ(a.add("*", kNowMs - 5), text_of({kNowMs, 1}));
  const std::string last = text_of({kNowMs, 2});
  EXPECT_EQ(a.add(std::to_string(kNowMs) + "-*"), last);
  EXPECT_EQ(a.add(last), kIdTooLow);
  EXPECT_EQ(a.call({"XDEL", "k", last}), "1");
  EXPECT_EQ(a.add(last), kIdTooLow);
  a.add(text_of({kNowMs, UINT64_MAX}));
  EXPECT_EQ(a.add(std::to_string(kNowMs) + "-*"), kIdTooLow);
  EXPECT_EQ(a.add(text_of(kHighestStreamId)), text_of(kHighestStreamId));
  EXPECT_EQ(a.add("*"),
            "-ERR The stream has exhausted the last possible ID, unable to add more items");
}

TEST(Stream, EmptyReadsUpdateTheSeenTimeAtIntervals) {
  StreamReplica a(1);
  a.create_group();
  using Attempt = ConsumerGroup::Attempt;
  const auto writes = [&a](uint64_t after_ms, Attempt attempt) {
    return a.run(operation_of(read_group_step("group", "c", ">", 1, attempt)), kNowMs + after_ms)
        .applied;
  };
  EXPECT_TRUE(writes(0, Attempt::kBlocking));
  EXPECT_FALSE(writes(10, Attempt::kRecorded));
  EXPECT_FALSE(writes(1000, Attempt::kBlocking));
  EXPECT_TRUE(writes(1000, Attempt::kRecorded));
  const StreamConsumer consumer = a.stream().groups.at("group").consumers.at("c");
  EXPECT_EQ(consumer.seen_ms, kNowMs + 1000);
  EXPECT_EQ(consumer.active_ms, StreamConsumer::kNever);
}

TEST(Stream, AnEmptyStreamExists) {
  StreamReplica a(1);
  a.add("1-1");
  const StreamId first{1, 1};
  a.call({"XDEL", "k", "1-1"});
  EXPECT_TRUE(collection_of(a.state, kNowMs).has_value());
  EXPECT_EQ(a.stream().length, 0U);
  EXPECT_EQ(a.stream().metadata.entries_added, 1U);
  EXPECT_EQ(a.stream().metadata.max_deleted_id, first);
}

TEST(Stream, ARecreatedStreamRestartsItsIds) {
  StreamReplica a(1);
  a.add(text_of({kNowMs, 9}));
  a.simple(StringCall::kExpire, kNowMs + 100);
  EXPECT_EQ(a.add("1-1", kNowMs + 200), "1-1");
  EXPECT_EQ(a.ids(kNowMs + 200), "1-1");
}

TEST(Stream, IsTrimmedByNumberAndById) {
  StreamReplica a(1);
  for (uint64_t ms = 1; ms <= 250; ++ms) {
    a.add(text_of({ms, 0}));
  }
  // Approximate trimming removes entries in blocks of 100.
  EXPECT_EQ(a.call({"XTRIM", "k", "MAXLEN", "~", "40"}), "200");
  EXPECT_EQ(a.call({"XTRIM", "k", "MAXLEN", "40"}), "10");
  EXPECT_EQ(a.call({"XADD", "k", "MINID", "249", "251-0", "name", "value"}), "251-0");
  EXPECT_EQ(a.ids(), "249-0 250-0 251-0");
  EXPECT_EQ(a.call({"XADD", "k", "MAXLEN", "0", "252-0", "name", "value"}), "252-0");
  EXPECT_EQ(a.ids(), "");
  EXPECT_EQ(a.stream().metadata.last_id, (StreamId{252, 0}));
}

/// Conflicting entries can result from writes whose outcome is unknown.
TEST(Stream, MergedEntriesAreOrderedAndUnique) {
  StreamReplica a(1);
  a.add("1-1");
  StreamReplica b(2);
  exchange(a, b);
  a.add("3-1");
  b.add("2-1");
  b.add("3-1");
  exchange(a, b);
  EXPECT_EQ(a.ids(), "1-1 2-1 3-1");
  EXPECT_EQ(a.add("3-1"), kIdTooLow);
  EXPECT_EQ(a.add("4-1"), "4-1");
}

TEST(StreamGroup, HandsAnEntryToOneConsumer) {
  StreamReplica a(1);
  a.create_group();
  EXPECT_EQ(a.read_group("x"), "");
  a.add("1-1");
  EXPECT_EQ(a.read_group("x"), "1-1 name value");
  EXPECT_EQ(a.read_group("y"), "");
  const Stream stream = a.stream();
  const StreamGroup* group = stream.find_group("group");
  ASSERT_NE(group, nullptr);
  ASSERT_EQ(group->pending.size(), 1U);
  EXPECT_EQ(group->pending.front().consumer, "x");
  EXPECT_EQ(group->consumers.size(), 1U);
  EXPECT_EQ(a.call({"XACK", "k", "group", "1-1"}), "1");
  EXPECT_EQ(a.call({"XACK", "k", "group", "1-1"}), "0");
}

TEST(StreamGroup, AConsumerWithPendingEntriesIsListedWithoutItsRecord) {
  StreamReplica a(1);
  a.create_group();
  a.add("1-1");
  a.read_group("x");
  erase_siblings(a.state, [](const Sibling& sibling) {
    return element_of(sibling).name == consumer_name("group", "x");
  });
  const std::string consumers = a.call({"XINFO", "CONSUMERS", "k", "group"});
  EXPECT_TRUE(consumers.starts_with("name x pending 1 ")) << consumers;
  a.add("1-2");
  a.read_group("y");
  const std::string groups = a.call({"XINFO", "GROUPS", "k"});
  EXPECT_TRUE(groups.starts_with("name group consumers 2 pending 2 ")) << groups;
}

TEST(StreamGroup, ARecreatedGroupIgnoresLateWrites) {
  StreamReplica a(1);
  a.create_group();
  a.add("1-1");
  StreamReplica b(2);
  exchange(a, b);
  b.read_group("x");
  a.call({"XGROUP", "DESTROY", "k", "group"});
  exchange(a, b);
  // The read recreated the group.
  EXPECT_EQ(a.call({"XGROUP", "DESTROY", "k", "group"}), "1");
  a.create_group();
  const Stream stream = a.stream();
  const StreamGroup* group = stream.find_group("group");
  ASSERT_NE(group, nullptr);
  EXPECT_TRUE(group->pending.empty());
  EXPECT_TRUE(group->consumers.empty());
}

}  // namespace
}  // namespace kindred::elements_test

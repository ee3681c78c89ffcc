#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/execution/read_answer.h"
#include "replication/types/list/list_commands.h"
#include "replication/types/list/list_positions.h"
#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

constexpr auto kFirst = static_cast<uint64_t>(ListEnd::kFirst);
constexpr auto kLast = static_cast<uint64_t>(ListEnd::kLast);
/// These select whether `kInsertAt` inserts before or after the pivot.
constexpr uint64_t kBefore = 0;
constexpr uint64_t kAfter = 1;

class ListReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  Outcome ask(What what, std::vector<std::string_view> arguments, int64_t integer = 0,
              uint64_t cursor = 0, uint64_t now_ms = kNowMs) {
    const std::string bytes = bytes_of(kTypeList, what, std::move(arguments), integer, cursor);
    Operation operation;
    operation.modification = Modification::kElements;
    operation.value = Value::borrowed(bytes);
    return run(operation, now_ms);
  }
  Outcome rpush(std::vector<std::string_view> elements, uint64_t now_ms = kNowMs) {
    return ask(What::kPush, std::move(elements), 0, 0, now_ms);
  }
  Outcome lpush(std::vector<std::string_view> elements, uint64_t now_ms = kNowMs) {
    return ask(What::kPush, std::move(elements), 0, push_flag::kAtFirst, now_ms);
  }
  Outcome insert(uint64_t side, std::string_view pivot, std::string_view element) {
    chance_ = chance_ * 6364136223846793005U + 1;
    return ask(What::kInsertAt, {pivot, element}, 0, (chance_ >> 32U) << 1U | side);
  }

  /// Returns the elements in list order, such as "a b c".
  std::string in_order(uint64_t now_ms = kNowMs) const {
    std::string text;
    for (const Element& element : Elements(state, kTypeList, now_ms).all()) {
      text += (text.empty() ? "" : " ") + std::string(element.name);
    }
    return text;
  }

 private:
  uint64_t chance_ = 1;
};

std::string items_in(const Outcome& outcome) {
  std::string text;
  ItemReader items(outcome.value.bytes());
  for (size_t left = items.count(); left > 0; --left) {
    text += (text.empty() ? "" : " ") + std::string(items.next().value_or("-"));
  }
  return text;
}

TEST(List, PushesKeepTheirOrderAtBothEnds) {
  ListReplica a(1);
  EXPECT_EQ(a.rpush({"a", "b"}).integer, 2);
  EXPECT_EQ(a.lpush({"c", "d"}).integer, 4);
  EXPECT_EQ(a.rpush({"a"}).integer, 5);
  EXPECT_EQ(a.in_order(), "d c a b a");
  EXPECT_EQ(items_in(a.ask(What::kPop, {}, 1, kFirst)), "d");
  EXPECT_EQ(items_in(a.ask(What::kPop, {}, 2, kLast)), "a b");
  EXPECT_EQ(a.in_order(), "c a");
}

TEST(List, PartitionedPushesMergeInTimeOrder) {
  ListReplica a(1);
  ListReplica b(2);
  a.rpush({"x"});
  exchange(a, b);
  a.rpush({"a1"}, kNowMs + 10);
  b.rpush({"b1"}, kNowMs + 20);
  a.rpush({"a2", "a3"}, kNowMs + 30);
  b.lpush({"b2"}, kNowMs + 40);
  a.lpush({"a4"}, kNowMs + 50);
  exchange(a, b);
  EXPECT_EQ(a.in_order(), "a4 b2 x a1 b1 a2 a3");
  EXPECT_EQ(b.in_order(), a.in_order());
}

TEST(List, PoppedElementsStayRemovedAfterAMerge) {
  ListReplica a(1);
  ListReplica b(2);
  a.rpush({"x", "y"});
  exchange(a, b);
  a.ask(What::kPop, {}, 1, kFirst);
  b.rpush({"z"}, kNowMs + 10);
  exchange(a, b);
  EXPECT_EQ(a.in_order(), "y z");
}

TEST(List, LsetKeepsThePosition) {
  ListReplica a(1);
  ListReplica b(2);
  a.rpush({"a", "b", "c"});
  a.lpush({"0"});
  exchange(a, b);
  EXPECT_TRUE(a.ask(What::kSetAt, {"B"}, 2).applied);
  EXPECT_TRUE(a.ask(What::kSetAt, {"BB"}, -2).applied);
  EXPECT_TRUE(a.ask(What::kSetAt, {"z"}, 0).applied);
  b.rpush({"d"}, kNowMs + 10);
  EXPECT_EQ(a.in_order(), "z a BB c");
  exchange(a, b);
  EXPECT_EQ(a.in_order(), "z a BB c d");
  EXPECT_FALSE(a.ask(What::kSetAt, {"x"}, 5).applied);
  EXPECT_FALSE(a.ask(What::kSetAt, {"x"}, -6).applied);
}

TEST(List, ConcurrentSetsLeaveOneElement) {
  ListReplica a(1);
  ListReplica b(2);
  a.rpush({"a", "b"});
  exchange(a, b);
  a.ask(What::kSetAt, {"older"}, 0, 0, kNowMs + 10);
  b.ask(What::kSetAt, {"newer"}, 0, 0, kNowMs + 20);
  exchange(a, b);
  EXPECT_EQ(a.in_order(kNowMs + 30), "newer b");
}

TEST(List, AnElementIsInsertedBesideItsPivot) {
  ListReplica a(1);
  a.rpush({"a", "c"});
  EXPECT_EQ(a.insert(kBefore, "c", "b").integer, 3);
  EXPECT_EQ(a.insert(kAfter, "c", "d").integer, 4);
  EXPECT_EQ(a.insert(kBefore, "a", "0").integer, 5);
  EXPECT_EQ(a.insert(kAfter, "a", "a+").integer, 6);
  EXPECT_EQ(a.insert(kAfter, "none", "x").integer, -1);
  EXPECT_EQ(a.in_order(), "0 a a+ b c d");
}

/// Repeated inserts at one point lengthen the position keys until the list is renumbered.
TEST(List, APositionFitsBetweenAnyTwo) {
  for (const uint64_t side : {kBefore, kAfter}) {
    ListReplica a(1);
    a.rpush({"first", "last"});
    std::string expected;
    for (int i = 0; i < 800; ++i) {
      const std::string element = std::to_string(i);
      ASSERT_GT(a.insert(side, side == kBefore ? "last" : "first", element).integer, 0);
      expected = side == kBefore ? expected + " " + element : " " + element + expected;
    }
    EXPECT_EQ(a.in_order(), "first" + expected + " last");
  }
  ListReplica a(1);
  a.rpush({"0", "last"});
  std::vector<std::string> order = {"0", "last"};
  for (int i = 1; i < 400; ++i) {  // each time beside the last one, on alternating sides
    const std::string pivot = std::to_string(i - 1);
    const uint64_t side = i % 2 == 0 ? kBefore : kAfter;
    ASSERT_GT(a.insert(side, pivot, std::to_string(i)).integer, 0);
    const auto at = std::find(order.begin(), order.end(), pivot) + (side == kAfter ? 1 : 0);
    order.insert(at, std::to_string(i));
    for (const Sibling& sibling : a.state.siblings) {
      ASSERT_LE(list_position_of(sibling).size(), kPositionBytesMax);
    }
  }
  std::string expected;
  for (const std::string& element : order) {
    expected += (expected.empty() ? "" : " ") + element;
  }
  EXPECT_EQ(a.in_order(), expected);
}

TEST(List, PositionsLieBetweenTheirNeighbours) {
  const std::string_view places[] = {std::string_view("\x01", 1),
                                     std::string_view("\x01\x01", 2),
                                     std::string_view("\x01\x02", 2),
                                     std::string_view("\x01\x02\x00\x01", 4),
                                     std::string_view("\x01\xff\xff", 3),
                                     std::string_view("\x02", 1),
                                     std::string_view("\x02\x00\x00\x01", 4),
                                     std::string_view("\xff\xff", 2)};
  const std::string behind_all(8, '\xff');
  for (size_t low = 0; low < std::size(places); ++low) {
    for (size_t high = low + 1; high < std::size(places); ++high) {
      for (const ListEnd nearer : {ListEnd::kFirst, ListEnd::kLast}) {
        const std::string between = position_between(places[low], places[high], nearer);
        EXPECT_LT(places[low], between) << low << " " << high;
        EXPECT_LT(between + behind_all, places[high]) << low << " " << high;
      }
    }
  }
}

TEST(List, RequestsOfOneBatchBuildOnEachOther) {
  ListReplica a(1);
  a.rpush({"a"});
  const State before = a.state;
  Workspace batch(before, nullptr, kNowMs, 0);
  const auto ask = [&batch](What what, std::vector<std::string_view> arguments, int64_t integer = 0,
                            uint64_t cursor = 0) {
    const std::string bytes = bytes_of(kTypeList, what, std::move(arguments), integer, cursor);
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.modification = Modification::kElements;
    operation.value = Value::borrowed(bytes);
    return batch.run(operation, MutationLimits{});
  };
  EXPECT_EQ(ask(What::kPush, {"b", "d"}).integer, 3);
  EXPECT_EQ(ask(What::kPush, {"y"}, 0, push_flag::kAtFirst).integer, 4);
  EXPECT_EQ(ask(What::kPush, {"w"}, 0, push_flag::kAtFirst).integer, 5);
  EXPECT_EQ(ask(What::kInsertAt, {"d", "c"}, 0, kBefore).integer, 6);
  EXPECT_EQ(ask(What::kInsertAt, {"w", "x"}, 0, kAfter).integer, 7);
  EXPECT_EQ(ask(What::kInsertAt, {"y", "z"}, 0, kAfter).integer, 8);
  EXPECT_TRUE(ask(What::kSetAt, {"D"}, -1).applied);
  EXPECT_TRUE(ask(What::kSetAt, {"W"}, 0).applied);
  EXPECT_EQ(ask(What::kPush, {"e"}).integer, 9);
  EXPECT_EQ(items_in(ask(What::kPop, {}, 1, kLast)), "e");
  const Mutation result = batch.result();
  apply_elements(a.state, Dot{before.highest_stamp() + stamps_of(result.elements) + 1, 7},
                 result.elements);
  EXPECT_EQ(a.in_order(), "W x y z a b c D");
}

TEST(List, RemovalStartsAtTheGivenEnd) {
  ListReplica a(1);
  a.rpush({"x", "1", "x", "2", "x"});
  EXPECT_EQ(a.ask(What::kRemoveEqual, {"x"}, -1).integer, 1);
  EXPECT_EQ(a.in_order(), "x 1 x 2");
  EXPECT_EQ(a.ask(What::kRemoveEqual, {"x"}, 1).integer, 1);
  EXPECT_EQ(a.in_order(), "1 x 2");
  EXPECT_EQ(a.ask(What::kRemoveEqual, {"x"}).integer, 1);
  EXPECT_EQ(a.ask(What::kRemoveEqual, {"x"}).integer, 0);
  EXPECT_EQ(a.in_order(), "1 2");
}

TEST(List, TrimmingLeavesAPartOrNothing) {
  ListReplica a(1);
  a.rpush({"a", "b", "c", "d"});
  a.ask(What::kTrim, {}, 1, static_cast<uint64_t>(int64_t{-2}));
  EXPECT_EQ(a.in_order(), "b c");
  a.ask(What::kTrim, {}, 5, 9);
  EXPECT_FALSE(collection_of(a.state, kNowMs).has_value());
}

TEST(List, AnEmptiedListLosesItsTtl) {
  ListReplica a(1);
  a.rpush({"a"});
  a.simple(Modification::kExpire, kNowMs + 100);
  a.ask(What::kPop, {}, 1, kFirst);
  a.rpush({"b"});
  EXPECT_EQ(a.in_order(kNowMs + 1000), "b");
}

TEST(List, PushxDoesNotCreateAList) {
  ListReplica a(1);
  EXPECT_EQ(a.ask(What::kPush, {"a"}, 0, push_flag::kIfListExists).integer, 0);
  a.rpush({"a"});
  EXPECT_EQ(a.ask(What::kPush, {"b"}, 0, push_flag::kIfListExists).integer, 2);
  EXPECT_EQ(a.ask(What::kPush, {"0"}, 0, push_flag::kIfListExists | push_flag::kAtFirst).integer,
            3);
  EXPECT_EQ(a.in_order(), "0 a b");
}

// Both sides of a network partition set the first element. The older write must stay hidden.
TEST(List, OverwrittenElementsDoNotReturn) {
  ListReplica a(1);
  a.rpush({"old", "next"});
  ListReplica b(2);
  b.state = a.state;
  a.ask(What::kSetAt, {"a"}, 0);
  b.ask(What::kSetAt, {"b"}, 0);
  a.state = merge(a.state, b.state);
  EXPECT_EQ(a.state.siblings.size(), 3U);
  a.ask(What::kPop, {}, 1, kFirst);
  EXPECT_EQ(a.in_order(), "next");
}

TEST(List, AnOversizedListCanOnlyShrink) {
  ListReplica a(1);
  const std::vector<std::string_view> elements(10, "x");
  const size_t omitted = kElementsMax - elements.size();
  a.omitted = {.count = omitted, .siblings = omitted, .type = kTypeList};
  EXPECT_EQ(a.rpush(elements).integer, static_cast<int64_t>(kElementsMax));
  EXPECT_EQ(a.rpush({"y"}).code, OutcomeCode::kTooManyElements);
  EXPECT_TRUE(a.ask(What::kSetAt, {"y"}, 5).applied);
  EXPECT_TRUE(a.ask(What::kPop, {}, 1, kFirst).applied);
  EXPECT_EQ(a.lpush({"y"}).code, OutcomeCode::kOk);
}

}  // namespace
}  // namespace kindred::elements_test

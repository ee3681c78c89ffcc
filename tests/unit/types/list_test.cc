#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/data_type.h"
#include "replication/types/list/list.h"
#include "tests/unit/types/key_replica.h"
#include "tests/unit/types/nearly_full_key.h"

namespace kindred::elements_test {

using namespace types;

namespace {

constexpr char kBefore[] = "BEFORE";
constexpr char kAfter[] = "AFTER";

class ListReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  std::string rpush(Words elements, uint64_t now_ms = kNowMs) {
    elements.insert(elements.begin(), {"RPUSH", "k"});
    return call(elements, now_ms);
  }
  std::string lpush(Words elements, uint64_t now_ms = kNowMs) {
    elements.insert(elements.begin(), {"LPUSH", "k"});
    return call(elements, now_ms);
  }
  int insert(const std::string& side, const std::string& pivot, const std::string& element) {
    return std::stoi(call({"LINSERT", "k", side, pivot, element}));
  }

  /// Returns the elements in list order, such as "a b c".
  std::string in_order(uint64_t now_ms = kNowMs) const {
    std::string text;
    for (const Element& element : Elements(state, kTypeList, now_ms).all()) {
      text += (text.empty() ? "" : " ") + std::string(element.name);
    }
    return text;
  }
};

TEST(List, PushesKeepTheirOrderAtBothEnds) {
  ListReplica a(1);
  EXPECT_EQ(a.rpush({"a", "b"}), "2");
  EXPECT_EQ(a.lpush({"c", "d"}), "4");
  EXPECT_EQ(a.rpush({"a"}), "5");
  EXPECT_EQ(a.in_order(), "d c a b a");
  EXPECT_EQ(a.call({"LPOP", "k"}), "d");
  EXPECT_EQ(a.call({"RPOP", "k", "2"}), "a b");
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
  a.call({"LPOP", "k"});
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
  EXPECT_TRUE(a.run({"LSET", "k", "2", "B"}).applied);
  EXPECT_TRUE(a.run({"LSET", "k", "-2", "BB"}).applied);
  EXPECT_TRUE(a.run({"LSET", "k", "0", "z"}).applied);
  b.rpush({"d"}, kNowMs + 10);
  EXPECT_EQ(a.in_order(), "z a BB c");
  exchange(a, b);
  EXPECT_EQ(a.in_order(), "z a BB c d");
  EXPECT_FALSE(a.run({"LSET", "k", "5", "x"}).applied);
  EXPECT_FALSE(a.run({"LSET", "k", "-6", "x"}).applied);
}

TEST(List, ConcurrentSetsLeaveOneElement) {
  ListReplica a(1);
  ListReplica b(2);
  a.rpush({"a", "b"});
  exchange(a, b);
  a.call({"LSET", "k", "0", "older"}, kNowMs + 10);
  b.call({"LSET", "k", "0", "newer"}, kNowMs + 20);
  exchange(a, b);
  EXPECT_EQ(a.in_order(kNowMs + 30), "newer b");
}

TEST(List, AnElementIsInsertedBesideItsPivot) {
  ListReplica a(1);
  a.rpush({"a", "c"});
  EXPECT_EQ(a.insert(kBefore, "c", "b"), 3);
  EXPECT_EQ(a.insert(kAfter, "c", "d"), 4);
  EXPECT_EQ(a.insert(kBefore, "a", "0"), 5);
  EXPECT_EQ(a.insert(kAfter, "a", "a+"), 6);
  EXPECT_EQ(a.insert(kAfter, "none", "x"), -1);
  EXPECT_EQ(a.in_order(), "0 a a+ b c d");
}

TEST(List, ExpiredElementsDoNotCountTowardsTheByteLimit) {
  KeyReplica a(1);
  a.limits.value_bytes_max = 100;
  const Words push = {"RPUSH", "k", std::string(60, 'x')};
  EXPECT_EQ(a.call(push), "1");
  EXPECT_EQ(a.call(push), failure_text(OutcomeCode::kTooLong));
  a.simple(StringCall::kExpire, kNowMs + 100);
  EXPECT_EQ(a.call(push, kNowMs + 1000, ReadCoverage::kPart), "1");
}

/// Repeated inserts at one point lengthen the position keys until the list is renumbered.
TEST(List, APositionFitsBetweenAnyTwo) {
  for (const char* side : {kBefore, kAfter}) {
    ListReplica a(1);
    a.rpush({"first", "last"});
    std::string expected;
    for (int i = 0; i < 800; ++i) {
      const std::string element = std::to_string(i);
      ASSERT_GT(a.insert(side, side == kBefore ? "last" : "first", element), 0);
      expected = side == kBefore ? expected + " " + element : " " + element + expected;
    }
    EXPECT_EQ(a.in_order(), "first" + expected + " last");
  }
  ListReplica a(1);
  a.rpush({"0", "last"});
  std::vector<std::string> order = {"0", "last"};
  for (int i = 1; i < 400; ++i) {  // each time beside the last one, on alternating sides
    const std::string pivot = std::to_string(i - 1);
    const char* side = i % 2 == 0 ? kBefore : kAfter;
    ASSERT_GT(a.insert(side, pivot, std::to_string(i)), 0);
    const auto at = std::find(order.begin(), order.end(), pivot) + (side == kAfter ? 1 : 0);
    order.insert(at, std::to_string(i));
    for (const Sibling& sibling : a.state.siblings) {
      ASSERT_LE(data_type(kTypeList).primary_key(sibling).size(), 255U);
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
  EXPECT_EQ(a.rpush({"b", "d"}), "3");
  EXPECT_EQ(a.lpush({"y"}), "4");
  EXPECT_EQ(a.lpush({"w"}), "5");
  EXPECT_EQ(a.insert(kBefore, "d", "c"), 6);
  EXPECT_EQ(a.insert(kAfter, "w", "x"), 7);
  EXPECT_EQ(a.insert(kAfter, "y", "z"), 8);
  EXPECT_EQ(a.call({"LSET", "k", "-1", "D"}), "OK");
  EXPECT_EQ(a.call({"LSET", "k", "0", "W"}), "OK");
  EXPECT_EQ(a.rpush({"e"}), "9");
  EXPECT_EQ(a.call({"RPOP", "k"}), "e");
  EXPECT_EQ(a.in_order(), "W x y z a b c D");
}

TEST(List, RemovalStartsAtTheGivenEnd) {
  ListReplica a(1);
  a.rpush({"x", "1", "x", "2", "x"});
  EXPECT_EQ(a.call({"LREM", "k", "-1", "x"}), "1");
  EXPECT_EQ(a.in_order(), "x 1 x 2");
  EXPECT_EQ(a.call({"LREM", "k", "1", "x"}), "1");
  EXPECT_EQ(a.in_order(), "1 x 2");
  EXPECT_EQ(a.call({"LREM", "k", "0", "x"}), "1");
  EXPECT_EQ(a.call({"LREM", "k", "0", "x"}), "0");
  EXPECT_EQ(a.in_order(), "1 2");
}

TEST(List, TrimmingLeavesAPartOrNothing) {
  ListReplica a(1);
  a.rpush({"a", "b", "c", "d"});
  a.call({"LTRIM", "k", "1", "-2"});
  EXPECT_EQ(a.in_order(), "b c");
  a.call({"LTRIM", "k", "5", "9"});
  EXPECT_FALSE(collection_of(a.state, kNowMs).has_value());
}

TEST(List, AnEmptiedListLosesItsTtl) {
  ListReplica a(1);
  a.rpush({"a"});
  a.simple(StringCall::kExpire, kNowMs + 100);
  a.call({"LPOP", "k"});
  a.rpush({"b"});
  EXPECT_EQ(a.in_order(kNowMs + 1000), "b");
}

TEST(List, PushxDoesNotCreateAList) {
  ListReplica a(1);
  EXPECT_EQ(a.call({"RPUSHX", "k", "a"}), "0");
  a.rpush({"a"});
  EXPECT_EQ(a.call({"RPUSHX", "k", "b"}), "2");
  EXPECT_EQ(a.call({"LPUSHX", "k", "0"}), "3");
  EXPECT_EQ(a.in_order(), "0 a b");
}

// Both sides of a network partition set the first element. The older write must stay hidden.
TEST(List, OverwrittenElementsDoNotReturn) {
  ListReplica a(1);
  a.rpush({"old", "next"});
  ListReplica b(2);
  b.state = a.state;
  a.call({"LSET", "k", "0", "a"});
  b.call({"LSET", "k", "0", "b"});
  a.state = merge(a.state, b.state);
  EXPECT_EQ(a.state.siblings.size(), 3U);
  a.call({"LPOP", "k"});
  EXPECT_EQ(a.in_order(), "next");
}

TEST(List, AnOversizedListCanOnlyShrink) {
  ListReplica a(1);
  a.rpush(Words(10, "x"));
  NearlyFullKey full(a.state, kElementsMax - 2);
  EXPECT_EQ(full.call({"RPUSH", "k", "x", "x"}), std::to_string(kElementsMax));
  EXPECT_EQ(full.call({"RPUSH", "k", "y"}), failure_text(OutcomeCode::kTooManyElements));
  EXPECT_EQ(full.call({"LSET", "k", "5", "y"}), "OK");
  EXPECT_EQ(full.call({"LPOP", "k"}), "x");
  EXPECT_EQ(full.call({"LPUSH", "k", "y"}), std::to_string(kElementsMax));
}

}  // namespace
}  // namespace kindred::elements_test

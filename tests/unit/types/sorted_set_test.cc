#include "replication/types/zset/sorted_set.h"

#include <gtest/gtest.h>

#include <cmath>
#include <string>

#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

class SortedSetReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  /// These run ZADD and ZRANGE with the arguments that follow the key.
  std::string add(Words words) {
    words.insert(words.begin(), {"ZADD", "k"});
    return call(words);
  }
  std::string in(Words words) {
    words.insert(words.begin(), {"ZRANGE", "k"});
    return call(words);
  }
};

TEST(SortedSet, OrdersByScoreThenName) {
  SortedSetReplica a(1);
  EXPECT_EQ(a.add({"2", "b", "2", "a", "-1", "z", "inf", "c", "-inf", "y"}), "5");
  EXPECT_EQ(a.in({"0", "-1"}), "y z a b c");
  EXPECT_EQ(a.in({"1", "2", "REV"}), "b a");
  EXPECT_EQ(a.in({"-2", "100"}), "b c");
  EXPECT_EQ(a.in({"-100", "0"}), "y");
  EXPECT_EQ(a.in({"3", "2"}), "");
  EXPECT_EQ(a.in({"-1", "2", "BYSCORE"}), "z a b");
}

TEST(SortedSet, BoundsMayBeOpenAndPartsLimited) {
  SortedSetReplica a(1);
  a.add({"1", "a", "2", "b", "3", "c", "4", "d"});
  EXPECT_EQ(a.in({"(1", "4", "BYSCORE"}), "b c d");
  EXPECT_EQ(a.in({"(1", "(4", "BYSCORE"}), "b c");
  EXPECT_EQ(a.in({"1", "4", "BYSCORE", "LIMIT", "1", "2"}), "b c");
  EXPECT_EQ(a.in({"4", "1", "BYSCORE", "REV", "LIMIT", "1", "2"}), "c b");
  EXPECT_EQ(a.in({"4", "1", "BYSCORE", "REV", "LIMIT", "-1", "2"}), "");
}

TEST(SortedSet, RangesByNameMayBeOpen) {
  SortedSetReplica a(1);
  a.add({"0", "a", "0", "b", "0", "c"});
  EXPECT_EQ(a.in({"(a", "+", "BYLEX"}), "b c");
}

TEST(SortedSet, AddsSurviveANetworkPartition) {
  SortedSetReplica a(1);
  SortedSetReplica b(2);
  a.add({"1", "x", "2", "y"});
  exchange(a, b);
  a.add({"5", "x"});
  a.add({"9", "a"});
  b.add({"3", "b"});
  EXPECT_EQ(b.call({"ZREM", "k", "y"}), "1");
  exchange(a, b);
  EXPECT_EQ(b.in({"0", "-1"}), "b x a");
}

TEST(SortedSet, OptionsApplyToEachMemberInOrder) {
  SortedSetReplica a(1);
  a.add({"1", "a"});
  EXPECT_FALSE(a.run({"ZADD", "k", "XX", "2", "b"}).applied);
  EXPECT_FALSE(a.run({"ZADD", "k", "NX", "2", "a"}).applied);
  EXPECT_FALSE(a.run({"ZADD", "k", "LT", "2", "a"}).applied);
  EXPECT_EQ(a.add({"GT", "CH", "2", "a", "1", "b"}), "2");
  EXPECT_EQ(a.add({"INCR", "0.5", "a"}), "2.5");
  EXPECT_EQ(a.add({"3", "c", "4", "c"}), "1");
  EXPECT_EQ(a.in({"4", "4", "BYSCORE"}), "c");
}

TEST(SortedSet, NoOpsWriteNothing) {
  SortedSetReplica a(1);
  a.add({"1", "a"});
  EXPECT_FALSE(a.run({"ZADD", "k", "1", "a"}).applied);
  const Outcome same = a.run({"ZINCRBY", "k", "0", "a"});
  EXPECT_FALSE(same.applied);
  EXPECT_EQ(reply_text(same), "1");
}

TEST(SortedSet, ReAddsSurviveANetworkPartition) {
  SortedSetReplica a(1);
  SortedSetReplica b(2);
  a.add({"1", "a"});
  exchange(a, b);
  EXPECT_EQ(a.call({"ZREM", "k", "a"}), "1");
  b.call({"ZADD", "k", "1", "a"}, kNowMs, ReadCoverage::kPart);
  exchange(a, b);
  EXPECT_EQ(a.in({"0", "-1"}), "a");
}

TEST(SortedSet, AnOversizedSetCanShrink) {
  SortedSetReplica a(1);
  a.add({"1", "a", "2", std::string(100, 'b')});
  a.limits.value_bytes_max = 50;
  EXPECT_EQ(a.call({"ZREM", "k", "a"}), "1");
  EXPECT_EQ(a.add({"1", "a"}), failure_text(OutcomeCode::kTooLong));
}

TEST(SortedSet, ScoresMustBeNumbers) {
  SortedSetReplica a(1);
  for (const std::string& value : {std::string("short"), score_bytes(std::nan(""))}) {
    EXPECT_EQ(a.call(replace_step(kTypeSortedSet, {"a", value})),
              failure_text(OutcomeCode::kStorageFailed));
  }
  EXPECT_EQ(a.add({"nan", "a"}), "-ERR value is not a valid float");
  EXPECT_TRUE(a.state.siblings.empty());
}

TEST(SortedSet, ScoresNeverBecomeNan) {
  SortedSetReplica a(1);
  a.add({"inf", "a"});
  EXPECT_EQ(a.add({"INCR", "-inf", "a"}), "-ERR resulting score is not a number (NaN)");
  EXPECT_EQ(a.in({"inf", "inf", "BYSCORE"}), "a");
}

}  // namespace
}  // namespace kindred::elements_test

#include "replication/types/zset/sorted_set.h"

#include <gtest/gtest.h>

#include <cmath>
#include <limits>
#include <string>
#include <vector>

#include "replication/types/data_type.h"
#include "replication/types/execution/read_answer.h"
#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

constexpr double kInfinity = std::numeric_limits<double>::infinity();

struct Scored {
  double score;
  std::string name;
};

class SortedSetReplica : public KeyReplica {
 public:
  using KeyReplica::KeyReplica;

  Outcome add(const std::vector<Scored>& members, uint64_t flags = 0,
              ReadCoverage coverage = ReadCoverage::kQuorum) {
    std::vector<std::string> scores;
    scores.reserve(members.size());
    std::vector<std::string_view> arguments;
    for (const auto& [score, name] : members) {
      arguments.push_back(scores.emplace_back(score_bytes(score)));
      arguments.push_back(name);
    }
    const std::string bytes = bytes_of(kTypeSortedSet, What::kAddScored, arguments, 0, flags);
    Operation operation;
    operation.modification = Modification::kElements;
    operation.value = Value::borrowed(bytes);
    return run(operation, kNowMs, coverage);
  }

  /// Returns the members of `range` in order, such as "a b".
  std::string in(const SortedRange& range) const {
    std::string text;
    for (const Element& member : members_in(range, sorted_members(state, kNowMs))) {
      text += (text.empty() ? "" : " ") + std::string(member.name);
    }
    return text;
  }
};

SortedRange by_rank(int64_t first, int64_t last, bool is_reversed = false) {
  SortedRange range;
  range.first = first;
  range.last = last;
  range.is_reversed = is_reversed;
  return range;
}

SortedRange by_score(double low, double high) {
  SortedRange range;
  range.by = SortedRange::By::kScore;
  range.low = low;
  range.high = high;
  return range;
}

TEST(SortedSet, OrdersByScoreThenName) {
  SortedSetReplica a(1);
  EXPECT_EQ(a.add({{2, "b"}, {2, "a"}, {-1, "z"}, {kInfinity, "c"}, {-kInfinity, "y"}}).integer, 5);
  EXPECT_EQ(a.in(by_rank(0, -1)), "y z a b c");
  EXPECT_EQ(a.in(by_rank(1, 2, true)), "b a");
  EXPECT_EQ(a.in(by_rank(-2, 100)), "b c");
  EXPECT_EQ(a.in(by_rank(-100, 0)), "y");
  EXPECT_EQ(a.in(by_rank(3, 2)), "");
  EXPECT_EQ(a.in(by_score(-1, 2)), "z a b");
}

TEST(SortedSet, BoundsMayBeOpenAndPartsLimited) {
  SortedSetReplica a(1);
  a.add({{1, "a"}, {2, "b"}, {3, "c"}, {4, "d"}});
  SortedRange range = by_score(1, 4);
  range.is_low_open = true;
  EXPECT_EQ(a.in(range), "b c d");
  range.is_high_open = true;
  EXPECT_EQ(a.in(range), "b c");
  range = by_score(1, 4);
  range.skipped = 1;
  range.count = 2;
  EXPECT_EQ(a.in(range), "b c");
  range.is_reversed = true;
  EXPECT_EQ(a.in(range), "c b");
  range.skipped = -1;
  EXPECT_EQ(a.in(range), "");
}

TEST(SortedSet, RangesByNameSurviveTheWire) {
  SortedSetReplica a(1);
  a.add({{0, "a"}, {0, "b"}, {0, "c"}});
  SortedRange range;
  range.by = SortedRange::By::kName;
  range.from = {.name = "a", .is_open = true};
  range.to.is_highest = true;
  const std::string bytes = encode_range(range);
  SortedRange decoded;
  ASSERT_TRUE(decode_range(bytes, &decoded));
  EXPECT_EQ(a.in(decoded), "b c");
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode_range(std::string_view(bytes).substr(0, size), &decoded)) << size;
  }
}

TEST(SortedSet, AddsSurviveANetworkPartition) {
  SortedSetReplica a(1);
  SortedSetReplica b(2);
  a.add({{1, "x"}, {2, "y"}});
  exchange(a, b);
  a.add({{5, "x"}});
  a.add({{9, "a"}});
  b.add({{3, "b"}});
  EXPECT_EQ(b.write(kTypeSortedSet, ElementRequest::What::kRemove, {"y"}).integer, 1);
  exchange(a, b);
  EXPECT_EQ(b.in(by_rank(0, -1)), "b x a");
}

TEST(SortedSet, OptionsApplyToEachMemberInOrder) {
  SortedSetReplica a(1);
  a.add({{1, "a"}});
  EXPECT_FALSE(a.add({{2, "b"}}, score_flag::kIfPresent).applied);
  EXPECT_FALSE(a.add({{2, "a"}}, score_flag::kIfAbsent).applied);
  EXPECT_FALSE(a.add({{2, "a"}}, score_flag::kIfLess).applied);
  EXPECT_EQ(a.add({{2, "a"}, {1, "b"}}, score_flag::kIfGreater | score_flag::kCountChanged).integer,
            2);
  const Outcome sum = a.add({{0.5, "a"}}, score_flag::kIncrement);
  ASSERT_TRUE(sum.has_value);
  EXPECT_EQ(score_of(sum.value.bytes()), 2.5);
  EXPECT_EQ(a.add({{3, "c"}, {4, "c"}}).integer, 1);
  EXPECT_EQ(a.in(by_score(4, 4)), "c");
}

TEST(SortedSet, NoOpsWriteNothing) {
  SortedSetReplica a(1);
  a.add({{1, "a"}});
  EXPECT_FALSE(a.add({{1, "a"}}).applied);
  const Outcome same = a.add({{0, "a"}}, score_flag::kIncrement);
  EXPECT_FALSE(same.applied);
  ASSERT_TRUE(same.has_value);
  EXPECT_EQ(score_of(same.value.bytes()), 1);
}

TEST(SortedSet, ReAddsSurviveANetworkPartition) {
  SortedSetReplica a(1);
  SortedSetReplica b(2);
  a.add({{1, "a"}});
  exchange(a, b);
  EXPECT_EQ(a.write(kTypeSortedSet, ElementRequest::What::kRemove, {"a"}).integer, 1);
  b.add({{1, "a"}}, 0, ReadCoverage::kPart);
  exchange(a, b);
  EXPECT_EQ(a.in(by_rank(0, -1)), "a");
}

TEST(SortedSet, AnOversizedSetCanShrink) {
  SortedSetReplica a(1);
  a.add({{1, "a"}, {2, std::string(100, 'b')}});
  const MutationLimits limits{.value_bytes_max = 50};
  ElementRequest request;
  request.type = kTypeSortedSet;
  request.what = ElementRequest::What::kRemove;
  request.arguments = {"a"};
  EXPECT_EQ(data_type(request.type).write(request, &a.state, kNowMs, limits).integer, 1);
  request.what = ElementRequest::What::kPut;
  const std::string score = score_bytes(1);
  request.arguments = {"a", score};
  EXPECT_EQ(data_type(request.type).write(request, &a.state, kNowMs, limits).code,
            OutcomeCode::kTooLong);
}

TEST(SortedSet, ScoresMustBeNumbers) {
  SortedSetReplica a(1);
  ElementRequest request;
  request.type = kTypeSortedSet;
  request.what = ElementRequest::What::kPut;
  const std::string nan = score_bytes(std::nan(""));
  for (const std::string_view value : {std::string_view("short"), std::string_view(nan)}) {
    request.arguments = {"a", value};
    EXPECT_EQ(data_type(request.type).write(request, &a.state, kNowMs, MutationLimits{}).code,
              OutcomeCode::kStorageFailed);
  }
}

TEST(SortedSet, ScoresNeverBecomeNan) {
  SortedSetReplica a(1);
  a.add({{kInfinity, "a"}});
  EXPECT_EQ(a.add({{-kInfinity, "a"}}, score_flag::kIncrement).code, OutcomeCode::kNanOrInfinity);
  EXPECT_EQ(a.in(by_score(kInfinity, kInfinity)), "a");
}

}  // namespace
}  // namespace kindred::elements_test

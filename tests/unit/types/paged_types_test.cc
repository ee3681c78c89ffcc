// Every request must have the same result on a paged collection as on a packed one.

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <tuple>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/geo/geo_search.h"
#include "replication/types/list/list_positions.h"
#include "tests/unit/types/random_requests.h"

namespace kindred::elements_test {

using namespace types;

namespace {

constexpr pages::PageLimits kDeepTrees{.leaf_bytes = 128, .children = 4};

/// One key in both representations.
class PagedAndPacked {
 public:
  explicit PagedAndPacked(const State& state, ActorId actor = kActor)
      : paged_(Collection(state, kDeepTrees)), packed_(state), actor_(actor) {}

  void run(const std::string& request) {
    const Operation operation = action_of(request);
    ElementRequest decoded;
    ASSERT_TRUE(decode_request(request, &decoded));
    SCOPED_TRACE(testing::Message() << "request kind " << static_cast<int>(decoded.what));
    ++now_ms_;
    if (const Collection* all = paged_.collection();
        all != nullptr && decoded.what != What::kPage) {
      EXPECT_TRUE(decoded.writes()
                      ? CollectionSubset(*all).add(operation)
                      : read_collection(*all, operation.flags, request, now_ms_).has_value())
          << "The request needs the entire collection.";
    }
    const Outcome actual = paged_.run(operation, context(1));
    const Outcome expected = packed_.run(operation, context(SIZE_MAX));
    const auto reply = [](const Outcome& of) {
      return std::tuple(of.code, of.integer, of.applied, of.has_value, of.value.bytes());
    };
    ASSERT_EQ(reply(actual), reply(expected));
    ASSERT_EQ(paged_.digest(), packed_.digest());
  }

  const State& checked_state() const {
    EXPECT_TRUE(paged_.full_state() == packed_.head());
    return packed_.head();
  }

 private:
  StagingContext context(size_t paged_from) const {
    StagingContext staging;
    staging.time = now_ms_;
    staging.resolve = &resolve_;
    staging.paging.elements_min = staging.paging.bytes_min = paged_from;
    staging.paging.pages = kDeepTrees;
    staging.actor = actor_;
    return staging;
  }

  StagedKey paged_;
  StagedKey packed_;
  ActorId actor_;
  Resolve resolve_;
  uint64_t now_ms_ = kNowMs;
};

class PagedTypes : public ::testing::TestWithParam<uint8_t> {};

// Two replicas diverge and merge repeatedly, which leaves hidden versions.
TEST_P(PagedTypes, RandomRequestsMatchThePackedForm) {
  size_t merges_with_hidden = 0;
  for (const size_t size : {1, 2, 9, 40, 130, 400}) {
    State state = with_elements(GetParam(), size);
    const Collection shape(state);
    RandomRequests requests(GetParam(), size, /*names=*/size + 5);
    for (int round = 0; round < 8 && !state.siblings.empty(); ++round) {
      PagedAndPacked sides[] = {PagedAndPacked(state, 1), PagedAndPacked(state, 2)};
      for (int i = 0; i < 60; ++i) {
        const std::string action = requests.action(shape);
        ASSERT_NO_FATAL_FAILURE(sides[0].run(action));
        ASSERT_NO_FATAL_FAILURE(sides[1].run(i % 4 == 3 ? requests.action(shape) : action));
        ASSERT_NO_FATAL_FAILURE(sides[0].run(requests.read()));
      }
      state = merge(sides[0].checked_state(), sides[1].checked_state());
      state.own();
      merges_with_hidden +=
          state.siblings.empty() || Collection(state).has_no_hidden_versions() ? 0 : 1;
    }
  }
  EXPECT_GT(merges_with_hidden, 10U);
}

INSTANTIATE_TEST_SUITE_P(AllTypes, PagedTypes,
                         ::testing::Values(kTypeHash, kTypeSet, kTypeSortedSet, kTypeList,
                                           kTypeStream));

TEST(PagedList, RepeatedInsertionsRewriteOnlyTheirSurroundings) {
  constexpr size_t kInsertions = 700;
  const State first = with_elements(kTypeList, 1000);
  for (const uint64_t sides : {1, 2}) {
    PagedAndPacked list(first);
    std::vector<std::string> expected;
    for (const Element& element : data_type(kTypeList).elements(first, kNowMs)) {
      expected.emplace_back(element.name);
    }
    std::string pivot = "e3";
    for (uint64_t i = 0; i < kInsertions; ++i) {
      const std::string name = std::to_string(i);
      ASSERT_NO_FATAL_FAILURE(list.run(bytes_of(kTypeList, What::kInsertAt, {pivot, name}, 0,
                                                (i * 0x9e3779b9) << 1 | i % sides)));
      expected.insert(std::ranges::find(expected, pivot) + static_cast<int>(i % sides), name);
      pivot = name;
    }
    const State& last = list.checked_state();
    EXPECT_TRUE(std::ranges::equal(data_type(kTypeList).elements(last, kNowMs), expected,
                                   std::equal_to<>(), &Element::name));
    EXPECT_NE(last.find(first.siblings[500].dot), nullptr);
    // Each element that is written takes one timestamp.
    EXPECT_LT(last.highest_stamp() - first.highest_stamp(), 20 * kInsertions);
  }
}

TEST(PagedSortedSet, LexicographicRangesMatchThePackedForm) {
  std::mt19937_64 random(1);
  for (const double score_step : {0, 1}) {
    KeyReplica key(kActor);
    for (int i = 100; i < 400; ++i) {
      key.write(kTypeSortedSet, What::kAddScored, {score_bytes(score_step * i), std::to_string(i)});
    }
    PagedAndPacked members(key.state);
    for (int i = 0; i < 200; ++i) {
      const std::string names[] = {std::to_string(random() % 450), std::to_string(random() % 450)};
      SortedRange range;
      range.by = SortedRange::By::kName;
      range.from = {.name = names[0], .is_open = random() % 2 == 0, .is_lowest = i % 7 == 0};
      range.to = {.name = names[1], .is_open = random() % 2 == 0, .is_highest = i % 5 == 0};
      range.is_reversed = random() % 2 == 0;
      members.run(bytes_of(kTypeSortedSet, What::kRangeCount, {encode_range(range)}));
      range.skipped = i % 3;
      range.count = 2;
      members.run(bytes_of(kTypeSortedSet, i % 4 == 0 ? What::kTakeRange : What::kRange,
                           {encode_range(range)}));
    }
  }
}

TEST(PagedSortedSet, ExtremeScoresMatchThePackedForm) {
  const double scores[] = {-HUGE_VAL, -1e308, -5e-324, -0.0, 0.0, 5e-324, 1e308, HUGE_VAL};
  PagedAndPacked members(with_elements(kTypeSortedSet, 3));
  for (const double score : scores) {
    members.run(
        bytes_of(kTypeSortedSet, What::kAddScored, {score_bytes(score), score_bytes(score)}));
  }
  for (size_t i = 0; i < 256; ++i) {
    SortedRange range;
    range.by = SortedRange::By::kScore;
    range.low = scores[i % 8];
    range.high = scores[i / 8 % 8];
    range.is_low_open = (i & 64) != 0;
    range.is_high_open = (i & 128) != 0;
    members.run(bytes_of(kTypeSortedSet, What::kRangeCount, {encode_range(range)}));
  }
  members.run(bytes_of(kTypeSortedSet, What::kAll, {}));
}

TEST(PagedSortedSet, GeoSearchesMatchThePackedForm) {
  std::mt19937_64 random(1);
  const auto point = [&random] {
    return GeoPoint{static_cast<double>(random() % 361) - 180,
                    static_cast<double>(random() % 171) - 85};
  };
  PagedAndPacked members(with_elements(kTypeSortedSet, 1));
  for (uint64_t i = 0; i < 400; ++i) {
    members.run(bytes_of(kTypeSortedSet, What::kAddScored,
                         {score_bytes(geo_score(point())), std::to_string(i)}));
    const std::string name = std::to_string(random() % (i + 20));
    GeoSearch search;
    search.center = point();
    search.member = i % 3 == 0 ? std::optional<std::string_view>(name) : std::nullopt;
    search.width = search.height = 1e5 * (1 << random() % 10);
    search.radius = i % 2 == 0 ? std::optional(search.width) : std::nullopt;
    search.order = static_cast<GeoSearch::Order>(random() % 3);
    search.count = static_cast<int64_t>(random() % 4) * 7;
    search.is_any = search.count > 0 && random() % 2 == 0;
    ASSERT_NO_FATAL_FAILURE(
        members.run(bytes_of(kTypeSortedSet, What::kGeoSearch, {encode_search(search)})));
  }
}

}  // namespace

}  // namespace kindred::elements_test

// Every command must have the same result on a paged collection as on a packed one.

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <tuple>

#include "replication/types/execution/staged_key.h"
#include "tests/unit/types/random_requests.h"

namespace kindred::elements_test {

using namespace types;

namespace {

constexpr pages::PageLimits kDeepTrees{.leaf_bytes = 128, .children = 4};

/// Returns whether the reply is an error that does not depend on the key. Two such replies would be
/// equal without proving anything.
bool rejects_arguments(const Outcome& outcome) {
  constexpr std::string_view kErrorsOfTheKey[] = {"-ERR no such key",
                                                  "-ERR index out of range",
                                                  "-ERR hash value is not",
                                                  "-ERR The ID specified in X",
                                                  "-ERR The entries_added specified",
                                                  "-ERR could not decode requested zset member"};
  const std::string_view reply = outcome.value.bytes();
  return reply.starts_with("-ERR") && std::ranges::none_of(kErrorsOfTheKey, [&](auto error) {
           return reply.starts_with(error);
         });
}

/// One key in both representations.
class PagedAndPacked {
 public:
  explicit PagedAndPacked(const State& state, ActorId actor = kActor)
      : paged_(Collection(state, kDeepTrees)), packed_(state), actor_(actor) {}

  void run(const Words& words) {
    SCOPED_TRACE(testing::PrintToString(words));
    Operation operation = operation_of(words);
    operation.flags |= is_write(operation.kind) ? op_flag::kWantEffects : 0;
    ++now_ms_;
    const Outcome actual = paged_.run(operation, context(1));
    const Outcome expected = packed_.run(operation, context(SIZE_MAX));
    const auto reply = [](const Outcome& of) {
      return std::tuple(of.code, of.integer, of.memory_bytes, of.applied, of.has_value, of.effects,
                        of.events, of.value.bytes());
    };
    ASSERT_EQ(reply(actual), reply(expected));
    ASSERT_EQ(paged_.digest(), packed_.digest());
    ASSERT_EQ(actual.code, OutcomeCode::kOk);
    ASSERT_FALSE(rejects_arguments(actual)) << actual.value.bytes();
  }

  const State& checked_state() const {
    EXPECT_TRUE(paged_.full_state() == packed_.head());
    return packed_.head();
  }

 private:
  StagingContext context(size_t paged_from) const {
    StagingContext staging = staging_context(now_ms_, actor_);
    staging.stamp_above = 0;
    staging.paging.elements_min = staging.paging.bytes_min = paged_from;
    staging.paging.pages = kDeepTrees;
    return staging;
  }

  StagedKey paged_;
  StagedKey packed_;
  ActorId actor_;
  uint64_t now_ms_ = kNowMs;
};

class PagedTypes : public ::testing::TestWithParam<uint8_t> {};

// Two replicas diverge and merge repeatedly, which leaves hidden versions.
TEST_P(PagedTypes, RandomRequestsMatchThePackedForm) {
  size_t merges_with_hidden = 0;
  for (const size_t size : {1, 2, 9, 40, 130, 400}) {
    State state = with_elements(GetParam(), size);
    RandomRequests requests(GetParam(), size, /*names=*/size + 5);
    for (int round = 0; round < 8 && !state.siblings.empty(); ++round) {
      PagedAndPacked sides[] = {PagedAndPacked(state, 1), PagedAndPacked(state, 2)};
      for (int i = 0; i < 60; ++i) {
        const Words action = requests.action(size);
        ASSERT_NO_FATAL_FAILURE(sides[0].run(action));
        ASSERT_NO_FATAL_FAILURE(sides[1].run(i % 4 == 3 ? requests.action(size) : action));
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

// Any command that loads the entire collection takes at least as much work as full_state().
TEST_P(PagedTypes, RandomRequestsDoNotNeedTheEntireCollection) {
  constexpr size_t kSize = 1500;
  RandomRequests requests(GetParam(), /*seed=*/1, /*names=*/kSize);
  KeyReplica east(1);
  KeyReplica west(2);
  const State plain = east.state = west.state = with_elements(GetParam(), kSize);
  for (int i = 0; i < 20; ++i) {
    const Words action = GetParam() == kTypeList ? Words{"LSET", "k", std::to_string(70 * i), "set"}
                                                 : requests.action(kSize);
    east.run(operation_of(action));
    west.run(operation_of(action));
  }
  exchange(east, west);
  ASSERT_FALSE(Collection(east.state).has_no_hidden_versions());
  for (const StagedKey& first : {StagedKey(Collection(plain)), StagedKey(Collection(east.state))}) {
    StagedKey key = first;
    size_t checked = 0;
    for (uint64_t i = 0; i < 600; ++i) {
      const StagedKey before = key = key.collection()->count() < kSize / 2 ? first : key;
      const Collection& all = *before.collection();
      const Words words = i % 2 == 0 ? requests.action(kSize) : requests.read();
      Outcome outcome;
      const size_t work = work_of(
          [&] { outcome = key.run(operation_of(words), staging_context(kNowMs + i, kActor)); });
      ASSERT_TRUE(key.is_large());
      const bool is_bulky =
          outcome.value.size() > 2000 || key.collection()->size() + 50 < all.size();
      // OBJECT ENCODING reads a collection of a few kilobytes in full. With hidden versions,
      // LINSERT has to scan the list for each position that it needs.
      if (!is_bulky && words.front() != "OBJECT" &&
          (words.front() != "LINSERT" || all.has_no_hidden_versions())) {
        ++checked;
        ASSERT_LT(work, work_of([&] { std::ignore = all.full_state(); }))
            << testing::PrintToString(words);
      }
    }
    EXPECT_GT(checked, 500U);
  }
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
      ASSERT_NO_FATAL_FAILURE(
          list.run({"LINSERT", "k", i % sides == 0 ? "BEFORE" : "AFTER", pivot, name}));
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
  const auto bound = [&random](uint64_t name) {
    return (random() % 2 == 0 ? "(" : "[") + std::to_string(name);
  };
  for (const int score_step : {0, 1}) {
    KeyReplica key(kActor);
    for (int i = 100; i < 400; ++i) {
      key.call({"ZADD", "k", std::to_string(score_step * i), std::to_string(i)});
    }
    PagedAndPacked members(key.state);
    for (int i = 0; i < 200; ++i) {
      const std::string from = i % 7 == 0 ? "-" : bound(random() % 450);
      const std::string to = i % 5 == 0 ? "+" : bound(random() % 450);
      members.run({"ZLEXCOUNT", "k", from, to});
      members.run({"ZRANGEBYLEX", "k", from, to, "LIMIT", std::to_string(i % 3), "2"});
      members.run({"ZREVRANGEBYLEX", "k", to, from, "LIMIT", std::to_string(i % 3), "2"});
      if (const uint64_t first = 100 + random() % 300; i % 4 == 0) {
        members.run({"ZREMRANGEBYLEX", "k", bound(first), bound(first + 2)});
      }
    }
  }
}

TEST(PagedSortedSet, ExtremeScoresMatchThePackedForm) {
  const std::string scores[] = {"-inf", "-1e308", "-5e-324", "-0", "0", "5e-324", "1e308", "inf"};
  PagedAndPacked members(with_elements(kTypeSortedSet, 3));
  for (const std::string& score : scores) {
    members.run({"ZADD", "k", score, score});
  }
  for (size_t i = 0; i < 256; ++i) {
    members.run({"ZCOUNT", "k", ((i & 64) != 0 ? "(" : "") + scores[i % 8],
                 ((i & 128) != 0 ? "(" : "") + scores[i / 8 % 8]});
  }
  members.run({"ZRANGE", "k", "0", "-1", "WITHSCORES"});
  members.run({"+contents"});
}

TEST(PagedSortedSet, GeoSearchesMatchThePackedForm) {
  std::mt19937_64 random(1);
  const auto point = [&random] {
    return Words{std::to_string(static_cast<int>(random() % 361) - 180),
                 std::to_string(static_cast<int>(random() % 171) - 85)};
  };
  const Words orders[] = {{}, {"ASC"}, {"DESC"}};
  const Words counts[] = {
      {}, {}, {"COUNT", "7"}, {"COUNT", "21"}, {"COUNT", "7", "ANY"}, {"COUNT", "21", "ANY"}};
  PagedAndPacked members(with_elements(kTypeSortedSet, 1));
  for (uint64_t i = 0; i < 400; ++i) {
    members.run(joined({{"GEOADD", "k"}, point(), {std::to_string(i)}}));
    const std::string km = std::to_string(100 << random() % 10);
    ASSERT_NO_FATAL_FAILURE(
        members.run(joined({{"GEOSEARCH", "k"},
                            i % 3 == 0 ? Words{"FROMMEMBER", std::to_string(random() % (i + 20))}
                                       : joined({{"FROMLONLAT"}, point()}),
                            i % 2 == 0 ? Words{"BYRADIUS", km} : Words{"BYBOX", km, km},
                            {"km", "WITHDIST", "WITHHASH"},
                            orders[random() % std::size(orders)],
                            counts[random() % std::size(counts)]})));
  }
}

}  // namespace

}  // namespace kindred::elements_test

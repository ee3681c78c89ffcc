#include "replication/types/collections/difference.h"

#include <gtest/gtest.h>

#include <random>
#include <string>
#include <thread>

namespace kindred::difference_test {

using namespace types;

namespace {

/// Adds and removes members as `actor`. All actors start from the same timestamp.
void drift(State* state, ActorId actor, size_t added, size_t removed, std::mt19937_64& random) {
  auto& siblings = state->siblings;
  const bool pops = random() % 2 == 0;
  for (; removed > 0 && siblings.size() > 1; --removed) {
    siblings.erase(siblings.begin() + static_cast<int64_t>(pops ? 0 : random() % siblings.size()));
  }
  Stamp stamp = state->highest_stamp();
  for (; added > 0; --added) {
    siblings.push_back(new_element(kTypeSet, {std::to_string(random() % 100'000), {}}));
    siblings.back().dot = {stamp += 1 + random() % 2, actor};
  }
  state->context.raise(actor, stamp + 1);
}

struct Walked {
  State merged;
  size_t pages = 0;
  size_t bytes = 0;
};

Walked walk(const Collection& own, const Collection& other, const DifferenceLimits& limits = {}) {
  Walked walked;
  DifferenceWalk requester(own, limits);
  for (bool is_sound = true; is_sound && !requester.is_done(); ++walked.pages) {
    const std::string query = requester.query();
    const auto page = answer_difference(other, own.head().context, query, limits).value();
    EXPECT_LE(page.listed.siblings.size(), limits.elements_max + 2);
    walked.bytes += query.size() + page.listed.siblings.size() * sizeof(Dot);
    is_sound = requester.take(page);
    EXPECT_TRUE(is_sound);
  }
  walked.merged = requester.merged().full_state();
  return walked;
}

TEST(Difference, AllWaysMergeAsStatesDo) {
  for (uint64_t seed = 1; seed <= 150 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    const auto some = [&random] { return random() % (size_t{1} << random() % 12); };
    State left;
    drift(&left, 1, 1 + some(), 0, random);
    State right = left;
    for (ActorId actor = 2; actor < 6; actor += 2) {
      left = merge(left, right);
      drift(&left, actor, 1 + some(), some(), random);
      drift(&right, actor + 1, 1 + some(), some(), random);
    }
    if (seed % 5 == 0) {
      right.floor = right.siblings.front().dot;
    }
    const State expected = merge(left, right);
    const Collection own(left, {.leaf_bytes = 200, .children = 4});
    const Collection other(right);
    EXPECT_TRUE(walk(own, other).merged == expected);
    EXPECT_TRUE(walk(other, own, {5, 7, 20, 1, 2}).merged == expected);
    EXPECT_TRUE(walk(Collection(kTypeSet), other).merged == right);
    Collection with_collection = own;
    merge_into(&with_collection, other);
    Collection with_state = own;
    merge_into(&with_state, right);
    for (const Collection& merged : {with_collection, with_state}) {
      EXPECT_TRUE(merged.full_state() == expected);
      EXPECT_EQ(merged.digest(), digest(expected));
      EXPECT_EQ(merged.count(), Elements(expected, kTypeSet, 0).size());
    }
    EXPECT_TRUE(own.full_state() == left);  // Changes to a snapshot leave the original intact.
  }
}

TEST(Difference, CostIsProportionalToTheDifference) {
  std::mt19937_64 random(1);
  State state;
  drift(&state, 1, 100'000, 0, random);
  const Collection behind(state);
  EXPECT_EQ(walk(behind, behind).pages, 1U);
  drift(&state, 1, 5, 5, random);
  const Walked walked = walk(behind, Collection(state));
  EXPECT_LE(walked.pages, 5U);
  EXPECT_LT(walked.bytes, 16'000U);
}

TEST(Difference, MergesManyVersionsOfASingleElement) {
  State own;
  for (ActorId actor = 1; actor <= 20; ++actor) {
    own.siblings.push_back(new_element(kTypeSet, {"member", {}}));
    own.siblings.back().dot = {1, actor};
    own.context.raise(actor, 1);
  }
  std::mt19937_64 random(1);
  State other = own;
  drift(&other, 21, 10, 3, random);
  EXPECT_TRUE(walk(Collection(own), Collection(other)).merged == other);
}

TEST(Difference, MalformedInputIsRejected) {
  std::mt19937_64 random(1);
  State state;
  drift(&state, 1, 10, 0, random);
  const Collection all(state);
  const std::string query = DifferenceWalk(all, {}).query();
  for (const std::string& bad : {std::string(), query.substr(1), query + query}) {
    EXPECT_FALSE(answer_difference(all, {}, bad, {}).has_value());
  }
  for (const std::string& verdicts : {std::string(), std::string(500, 0), std::string(1, 9)}) {
    EXPECT_FALSE(DifferenceWalk(all, {}).take({verdicts, all.head()}));
  }
}

TEST(Snapshots, CanBeModifiedOnSeparateThreads) {
  std::mt19937_64 random(1);
  State state;
  drift(&state, 1, 20'000, 0, random);
  const auto empty_out = [&state](Collection all, size_t stride) {
    for (size_t i = 0; i < state.siblings.size(); ++i) {
      all.remove(state.siblings[i * stride % state.siblings.size()]);
    }
    EXPECT_EQ(all.size() + all.count(), 0U);
  };
  Collection first(state);
  std::thread other(empty_out, first, 7919);
  empty_out(std::move(first), 1);
  other.join();
}

}  // namespace
}  // namespace kindred::difference_test

#include "replication/types/collections/collection.h"

#include <gtest/gtest.h>

#include <random>
#include <set>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/data_type.h"
#include "replication/types/execution/read_answer.h"
#include "replication/types/list/list_positions.h"
#include "replication/types/stream/stream_requests.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/types/random_requests.h"

// A large `Collection` must behave like a `State` with the same contents.

namespace kindred::elements_test {

using namespace types;

namespace {

/// Builds the delta of a write that changed the elements with the dots `read` into `after`.
State change_of(const std::vector<Dot>& read, State after, const Dot& dot) {
  after.context.clear();
  after.context.add_dot(dot);
  for (const Dot& old : read) {
    if (after.find(old) == nullptr) {
      after.context.add_dot(old);
    }
  }
  erase_siblings(after,
                 [&](const Sibling& one) { return std::ranges::binary_search(read, one.dot); });
  for (const Sibling& added : after.siblings) {
    after.context.add_dot(added.dot);
  }
  return after;
}

/// The same key as a state and as a collection, written by the same requests.
class Twins {
 public:
  explicit Twins(State state)
      : state_(std::move(state)), collection_(state_, {.leaf_bytes = 200, .children = 4}) {}

  /// Applies the write to both forms. Returns false if the write needs the full state.
  [[nodiscard]] bool write(const Operation& operation) {
    CollectionSubset subset(collection_);
    if (!subset.add(operation)) {
      return false;
    }
    const Dot dot{stamp_at_ms(kNowMs) + ++writes_ * kStampSpacing * 64, kActor};
    State part = subset.state();
    std::vector<Dot> read;
    for (const Sibling& sibling : part.siblings) {
      read.push_back(sibling.dot);
    }
    const Outcome of_part = run(operation, subset.omitted(), dot, &part);
    const Outcome of_whole = run(operation, OmittedElements{}, dot, &state_);
    EXPECT_EQ(of_part.code, of_whole.code);
    EXPECT_EQ(of_part.integer, of_whole.integer);
    EXPECT_EQ(of_part.applied, of_whole.applied);
    EXPECT_EQ(of_part.has_value, of_whole.has_value);
    EXPECT_EQ(of_part.value, of_whole.value);
    if (of_part.applied) {
      const State change = change_of(read, part, dot);
      EXPECT_TRUE(Collection::is_change(change));
      EXPECT_TRUE(collection_.can_merge(change));
      collection_.join(change);
      collection_.raise(dot.actor, dot.stamp);
    }
    return true;
  }

  [[nodiscard]] bool read(const std::string& query) {
    const auto answer = read_collection(collection_, op_flag::kWantAnswer, query, kNowMs);
    if (!answer) {
      return false;
    }
    Outcome expected;
    expected.state = state_;
    answer_read(op_flag::kWantAnswer, query, kNowMs, &expected);
    EXPECT_EQ(answer->code, expected.code);
    EXPECT_EQ(answer->integer, expected.integer);
    EXPECT_EQ(answer->has_value, expected.has_value);
    EXPECT_EQ(answer->value, expected.value);
    EXPECT_EQ(answer->state.siblings.front().type, expected.state.siblings.front().type);
    return true;
  }

  void compare() const {
    EXPECT_EQ(collection_.full_state(), state_);
    EXPECT_EQ(collection_.digest(), digest(state_));
    EXPECT_EQ(collection_.count(), data_type(collection_.type()).count(state_, kNowMs));
    EXPECT_EQ(collection_.highest_dot(), state_.highest_dot());
  }
  const Collection& collection() const { return collection_; }
  const State& state() const { return state_; }

 private:
  static Outcome run(const Operation& operation, const OmittedElements& omitted, const Dot& dot,
                     State* state) {
    Workspace workspace(*state, nullptr, kNowMs, 0, ReadCoverage::kQuorum, omitted);
    Outcome outcome = workspace.run(operation, MutationLimits{});
    Mutation result = workspace.result();
    if (result.effect == Mutation::Effect::kElements) {
      EXPECT_FALSE(result.elements.drops_unread);
      apply_elements(*state, dot, std::move(result.elements));
      state->own();
    }
    return outcome;
  }

  State state_;
  Collection collection_;
  uint64_t writes_ = 0;
};

class CollectionTypeTest : public ::testing::TestWithParam<uint8_t> {};

TEST_P(CollectionTypeTest, CollectionMatchesTheFullState) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    // As in Redis, a scan of up to 512 named elements may return them all.
    Twins twins(
        with_elements(GetParam(), types::data_type(GetParam()).traits().has_fields ? 900 : 400));
    RandomRequests requests(GetParam(), seed);
    size_t done = 0;
    for (int i = 0; i < 400 && !HasFailure(); ++i) {
      const std::string write = requests.write();
      done += twins.write(write_of(write)) ? 1 : 0;
      const std::string read = requests.read();
      done += twins.read(read) ? 1 : 0;
      if (i % 20 == 0) {
        twins.compare();
      }
    }
    twins.compare();
    EXPECT_GT(done, 700U);  // Few of the 800 requests need the full state.
  }
}

INSTANTIATE_TEST_SUITE_P(Collection, CollectionTypeTest,
                         ::testing::Values(kTypeHash, kTypeSet, kTypeSortedSet, kTypeList,
                                           kTypeStream));

TEST(Collection, RandomSamplesAreDistinct) {
  const State state = with_elements(kTypeSet, 1000);
  const Collection collection(state);
  CollectionSubset subset(collection);
  ASSERT_TRUE(subset.add(write_of(bytes_of(kTypeSet, What::kTake, {}, 60, 1))));
  EXPECT_EQ(subset.state().siblings.size(), 60U);
  EXPECT_EQ(subset.omitted().count, 940U);
}

TEST(Collection, MergesAsTheStateDoesWithVersionsSideBySide) {
  // Both sides of a network partition wrote the same fields.
  State left = with_elements(kTypeHash, 300);
  State right = left;
  KeyReplica a(1);
  KeyReplica b(2);
  a.state = left;
  b.state = right;
  a.set({"e1", "a", "new", "a"});
  b.set({"e1", "b", "new", "b"});
  b.write(kTypeHash, What::kRemove, {"e2"});
  const State merged = merge(a.state, b.state);
  const Collection collection(merged);
  EXPECT_FALSE(collection.has_no_hidden_versions());
  EXPECT_EQ(collection.count(), 300U);
  std::vector<std::string> versions;
  collection.visit_versions("e1", [&versions](const Sibling& version) {
    versions.emplace_back(element_of(version).value);
  });
  EXPECT_EQ(versions.size(), 2U);
  Twins twins(merged);
  const std::string put = bytes_of(kTypeHash, What::kPut, {"e1", "one", "new", "one"});
  EXPECT_TRUE(twins.write(write_of(put)));
  twins.compare();
  EXPECT_TRUE(twins.collection().has_no_hidden_versions());
}

TEST(Collection, ReportsTheVersionsOfAFieldWithoutTheRest) {
  const Collection collection(with_elements(kTypeHash, 300));
  const auto part = read_collection(collection, op_flag::kWantState,
                                    bytes_of(kTypeHash, What::kFind, {"e7"}), kNowMs);
  ASSERT_TRUE(part.has_value());
  EXPECT_EQ(part->integer, 300);
  ASSERT_EQ(part->state.siblings.size(), 2U);
  EXPECT_EQ(element_of(part->state.siblings.front()).name, "e7");
  EXPECT_FALSE(read_collection(collection, op_flag::kWantState, "", kNowMs).has_value());
}

TEST(Collection, RequiresASingleType) {
  State state = with_elements(kTypeHash, 300);
  EXPECT_TRUE(Collection::should_page(state, {256, SIZE_MAX}));
  EXPECT_FALSE(Collection::should_page(state, {301, SIZE_MAX}));
  EXPECT_TRUE(Collection::should_page(state, {301, value_bytes(state)}));
  state.siblings.back().type = kTypeSet;
  EXPECT_FALSE(Collection::should_page(state, {256, SIZE_MAX}));
}

TEST(Collection, HonoursANewExpiryTime) {
  KeyReplica copy(kActor);
  copy.state = with_elements(kTypeHash, 300);
  copy.simple(Modification::kExpire, kNowMs + 1000);
  const Collection collection(copy.state);
  EXPECT_FALSE(collection.has_passed_expiry(kNowMs));
  EXPECT_TRUE(collection.has_passed_expiry(kNowMs + 1000));
  const auto shown = read_collection(collection, op_flag::kWithoutValues, "", kNowMs);
  EXPECT_EQ(shown->state.siblings.front().expire_at_ms, kNowMs + 1000);
}

TEST(Collection, DeleteAndReplaceDoNotNeedTheElements) {
  const State state = with_elements(kTypeHash, 300);
  const Collection collection(state);
  for (const Modification modification : {Modification::kDelete, Modification::kSet}) {
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.modification = modification;
    operation.value = Value::copied("text");
    CollectionSubset subset(collection);
    ASSERT_TRUE(subset.add(operation));
    const State part = subset.state();
    EXPECT_TRUE(part.siblings.empty());
    Workspace workspace(part, nullptr, kNowMs, 0, ReadCoverage::kQuorum, subset.omitted());
    EXPECT_EQ(workspace.value()->type, kTypeHash);
    EXPECT_TRUE(workspace.run(operation, MutationLimits{}).applied);
    const Mutation result = workspace.result();
    EXPECT_TRUE(result.effect != Mutation::Effect::kElements || result.elements.drops_unread);
  }
}

}  // namespace
}  // namespace kindred::elements_test

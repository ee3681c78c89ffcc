#include "replication/types/collections/collection.h"

#include <gtest/gtest.h>

#include <set>

#include <random>
#include <set>

#include "replication/types/data_type.h"
#include "replication/types/execution/read_reply.h"
#include "tests/unit/types/random_requests.h"

// A large `Collection` must behave like a `State` with the same contents.

namespace kindred::elements_test {

using namespace types;

namespace {

ReadQuery query_for(OpFlags flags, std::string_view bytes) {
  return {.flags = flags,
          .key = {},
          .bytes = bytes,
          .now_ms = kNowMs,
          .interpreter = staging_context(kNowMs, kActor).interpreter};
}

/// The same key as a state and as a collection, written by the same commands. The collection
/// receives each write as a delta, like a replica.
class StateAndCollection {
 public:
  explicit StateAndCollection(State state)
      : state_(std::move(state)), collection_(state_, {.leaf_bytes = 200, .children = 4}) {}

  void write(const Words& words) {
    SCOPED_TRACE(testing::PrintToString(words));
    const Operation operation = operation_of(words);
    StagingContext context = staging_context(kNowMs, kActor);
    context.paging.elements_min = 1;
    const StagedKey base(collection_);
    StagedKey paged = base;
    const Outcome of_part = paged.run(operation, context);
    KeyReplica packed(kActor);
    packed.state = std::move(state_);
    const Outcome of_whole = packed.run(operation);
    state_ = std::move(packed.state);
    EXPECT_EQ(of_part.code, of_whole.code);
    EXPECT_EQ(of_part.integer, of_whole.integer);
    EXPECT_EQ(of_part.applied, of_whole.applied);
    EXPECT_EQ(of_part.has_value, of_whole.has_value);
    EXPECT_EQ(of_part.value.bytes(), of_whole.value.bytes());
    if (of_part.applied) {
      const StagedEffect change = paged.effect_since(base, kActor);
      EXPECT_TRUE(Collection::is_change(change.state));
      EXPECT_TRUE(collection_.can_merge(change.state));
      collection_.join(change.state);
      collection_.raise(change.through.actor, change.through.stamp);
    }
  }

  void read(const Words& words) {
    SCOPED_TRACE(testing::PrintToString(words));
    const Operation operation = operation_of(words);
    const ReadQuery query = query_for(operation.flags, operation.value.bytes());
    const auto answer = read_collection(collection_, query);
    ASSERT_TRUE(answer.has_value());
    Outcome expected;
    expected.state = state_;
    answer_read(query, &expected);
    EXPECT_EQ(answer->code, expected.code);
    EXPECT_EQ(answer->integer, expected.integer);
    EXPECT_EQ(answer->has_value, expected.has_value);
    EXPECT_EQ(answer->value.bytes(), expected.value.bytes());
    EXPECT_EQ(answer->state.siblings.front().type, expected.state.siblings.front().type);
  }

  void compare() const {
    EXPECT_EQ(collection_.full_state(), state_);
    EXPECT_EQ(collection_.digest(), digest(state_));
    EXPECT_EQ(collection_.count(), Elements(state_, collection_.type(), kNowMs).size());
    EXPECT_EQ(collection_.highest_dot(), state_.highest_dot());
  }
  const Collection& collection() const { return collection_; }
  const State& state() const { return state_; }

 private:
  State state_;
  Collection collection_;
};

class CollectionTypeTest : public ::testing::TestWithParam<uint8_t> {};

TEST_P(CollectionTypeTest, CollectionMatchesTheFullState) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    // As in Redis, a scan of up to 512 named elements may return them all.
    StateAndCollection both(
        with_elements(GetParam(), types::data_type(GetParam()).traits().has_fields ? 900 : 400));
    RandomRequests requests(GetParam(), seed);
    for (int i = 0; i < 400 && !HasFailure(); ++i) {
      both.write(requests.write());
      both.read(requests.read());
      if (i % 20 == 0) {
        both.compare();
      }
    }
    both.compare();
  }
}

INSTANTIATE_TEST_SUITE_P(Collection, CollectionTypeTest,
                         ::testing::Values(kTypeHash, kTypeSet, kTypeSortedSet, kTypeList,
                                           kTypeStream));

TEST(Collection, RandomSamplesAreDistinct) {
  StagedKey key(Collection(with_elements(kTypeSet, 1000)));
  const Words taken =
      reply_items(key.run(operation_of({"SPOP", "k", "60"}), staging_context(kNowMs, kActor)));
  EXPECT_EQ(std::set(taken.begin(), taken.end()).size(), 60U);
  EXPECT_EQ(key.collection()->count(), 940U);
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
  b.call({"HDEL", "k", "e2"});
  const State merged = merge(a.state, b.state);
  const Collection collection(merged);
  EXPECT_FALSE(collection.has_no_hidden_versions());
  EXPECT_EQ(collection.count(), 300U);
  std::vector<std::string> versions;
  collection.visit_versions("e1", [&versions](const Sibling& version) {
    versions.emplace_back(element_of(version).value);
  });
  EXPECT_EQ(versions.size(), 2U);
  StateAndCollection both(merged);
  both.write({"HSET", "k", "e1", "one", "new", "one"});
  both.compare();
  EXPECT_TRUE(both.collection().has_no_hidden_versions());
}

TEST(Collection, ReportsTheVersionsOfAFieldWithoutTheRest) {
  const Collection collection(with_elements(kTypeHash, 300));
  std::string names;
  encode_command({.name = {}, .args = {"e7"}}, &names);
  const auto part = read_collection(collection, query_for(op_flag::kWantState, names));
  ASSERT_TRUE(part.has_value());
  EXPECT_EQ(part->detail_as<ElementCount>().total, 300U);
  ASSERT_EQ(part->state.siblings.size(), 2U);
  EXPECT_EQ(element_of(part->state.siblings.front()).name, "e7");
  EXPECT_FALSE(read_collection(collection, query_for(op_flag::kWantState, "")).has_value());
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
  copy.simple(StringCall::kExpire, kNowMs + 1000);
  const Collection collection(copy.state);
  EXPECT_FALSE(collection.has_passed_expiry(kNowMs));
  EXPECT_TRUE(collection.has_passed_expiry(kNowMs + 1000));
  const auto shown = read_collection(collection, query_for(op_flag::kWithoutValues, ""));
  EXPECT_EQ(shown->state.siblings.front().expire_at_ms, kNowMs + 1000);
}

TEST(Collection, DeleteAndReplaceDoNotNeedTheElements) {
  const Collection collection(with_elements(kTypeHash, 300));
  std::vector<Operation> writes = {operation_of(replace_step(kTypeSet, {"a"})),
                                   operation_of(replace_step(kTypeHash, {"a", "1"}))};
  for (const Modification modification : {Modification::kDelete, Modification::kSet}) {
    Operation& operation = writes.emplace_back();
    operation.kind = OpKind::kModify;
    operation.modification = modification;
    operation.value = Value::copied("text");
  }
  for (const Operation& write : writes) {
    StagedKey key(collection);
    EXPECT_LT(
        work_of([&] { EXPECT_TRUE(key.run(write, staging_context(kNowMs, kActor)).applied); }),
        20U);
    EXPECT_EQ(key.full_state().siblings.size(),
              write.modification == Modification::kDelete ? 0U : 1U);
  }
}

}  // namespace
}  // namespace kindred::elements_test

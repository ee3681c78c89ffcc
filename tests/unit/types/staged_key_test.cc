#include "replication/types/execution/staged_key.h"

#include <gtest/gtest.h>

#include "replication/types/data_type.h"
#include "replication/types/execution/fingerprint.h"
#include "tests/unit/types/random_requests.h"

namespace kindred::staged_key_test {

using namespace types;

namespace {

using namespace elements_test;

constexpr ActorId kLeader = 21;

const Resolve kConcatenate = [](auto resolver, const auto&, auto values, std::string* resolved) {
  for (const std::string_view value : values) {
    resolved->append(value);
  }
  return resolver == "join";
};

StagingContext context_at(uint64_t now_ms = kNowMs, const Keyspace* keyspace = nullptr) {
  StagingContext context = staging_context(now_ms, kLeader);
  context.keyspace = keyspace;
  context.resolve = &kConcatenate;
  return context;
}

Operation command(OpKind kind, std::string_view value = {}, OpFlags flags = 0) {
  Operation operation;
  operation.kind = kind;
  operation.value = Value::copied(value);
  operation.flags = flags;
  return operation;
}

Operation command(calls::Change what, uint64_t expire_at_ms = 0, OpFlags flags = 0) {
  Operation operation = command(OpKind::kModify, "x", flags);
  calls::set_change(&operation, what);
  operation.expire_at_ms = expire_at_ms;
  return operation;
}

State with_effect(const State& held, const StagedEffect& effect) {
  State merged = merge(held, effect.state);
  if (!effect.through.is_zero() && held.context.stamp_of(effect.through.actor) >= effect.after) {
    merged.context.raise(effect.through.actor, effect.through.stamp);
  }
  return merged;
}

/// Runs random batches on a key that may be a Collection, and on a reference that never is one.
class RandomHistory {
 public:
  RandomHistory(uint8_t type, uint64_t seed)
      : first_(with_elements(type, seed % 2 == 0 ? 300 : 12)),
        type_(type),
        requests_(type, seed),
        random_(seed),
        key_(first_),
        reference_(first_) {
    if (seed % 4 != 0) {
      context_.paging.elements_min = 8;
      context_.paging.pages = {.leaf_bytes = 128, .children = 4};
    }
    keyspace_.has_registers = seed % 3 != 0;
  }

  void run_batch() {
    now_ms_ += random_() % 10;
    context_.time = now_ms_;
    context_.stamp_above = stamp_at_ms(now_ms_ - 10 + random_() % 30);
    context_.actor = random_() % 8 == 0 ? kLeader + random_() % 3 : context_.actor;
    const StagedKey base = key_;
    const State before = base.full_state();
    for (uint64_t left = 1 + random_() % 5; left > 0; --left) {
      run_one(next_operation());
    }
    ASSERT_TRUE(base.full_state() == before) << "a snapshot has changed";
    if (key_.digest() != base.digest()) {
      check_effect(before, effects_.emplace_back(key_.effect_since(base, context_.actor)));
    }
  }

  /// A replica that receives the effects twice and in any order never holds anything that would
  /// change the leader's state, and ends with the same siblings.
  void check_disorder(bool has_base) {
    std::vector<StagedEffect> shuffled = effects_;
    shuffled.insert(shuffled.end(), effects_.begin(), effects_.end());
    std::shuffle(shuffled.begin(), shuffled.end(), random_);
    const State last = key_.full_state();
    State replica = has_base ? first_ : State();
    for (const StagedEffect& effect : shuffled) {
      replica = with_effect(replica, effect);
      ASSERT_TRUE(merge(replica, last) == last);
    }
    EXPECT_TRUE(merge(replica, first_).siblings == last.siblings);
  }

  size_t deltas = 0;

 private:
  StagingContext reference_context() const {
    StagingContext context = context_;
    context.paging.elements_min = context.paging.bytes_min = SIZE_MAX;
    return context;
  }

  Operation next_operation() {
    switch (random_() % 150) {
      case 0:
        return command(Modification::kDelete);
      case 1:
      case 2:
        return command(StringCall::kExpire, now_ms_ + random_() % 80);
      case 3:
        return command(StringCall::kPersist);
      case 4:
        return command(Modification::kSet, now_ms_ + 10, op_flag::kIfAbsent);
      case 5: {
        Operation write = command(random_() % 2 == 0 ? OpKind::kPut : OpKind::kSet, "string");
        write.expire_at_ms = now_ms_ + 10;
        return write;
      }
      case 6: {
        Operation remove = command(OpKind::kRemove);
        remove.context.covered.raise(99, stamp_at_ms(now_ms_));
        return remove;
      }
      case 7:
        return operation_of(replace_step(type_ == kTypeList ? kTypeList : kTypeSet, {"a", "b"}));
      case 8:
        return operation_of(requests_.write());
      default:
        return operation_of(random_() % 4 == 0 ? requests_.read()
                                               : requests_.action(first_.siblings.size()));
    }
  }

  void run_one(Operation operation) {
    operation.flags |= is_write(operation.kind) ? op_flag::kWantEffects : 0;
    const StagedKey before = reference_;  // the reference therefore never writes in place
    const Outcome actual = key_.run(operation, context_);
    const Outcome expected = reference_.run(operation, reference_context());
    const auto reply = [](const Outcome& of) {
      return std::tuple(of.code, of.integer, of.memory_bytes, of.applied, of.has_value, of.effects,
                        of.events, of.dot.stamp, of.value.bytes());
    };
    ASSERT_EQ(reply(actual), reply(expected));
    ASSERT_TRUE(key_.full_state() == reference_.head());
    ASSERT_EQ(actual.dot.is_zero(), key_.digest() == before.digest());
    ASSERT_EQ(key_.fingerprint(now_ms_), reference_.fingerprint(now_ms_));
  }

  void check_effect(const State& before, const StagedEffect& effect) {
    ASSERT_TRUE(with_effect(before, effect) == key_.full_state());
    if (effect.through.is_zero() || !Collection::should_page(before, {.elements_min = 1})) {
      return;
    }
    ++deltas;
    if (Collection replica(before); replica.can_merge(effect.state)) {
      replica.join(effect.state, effect.locators);
      replica.raise(effect.through.actor, effect.through.stamp);
      ASSERT_EQ(replica.digest(), key_.digest());
    }
  }

  const State first_;
  const uint8_t type_;
  RandomRequests requests_;
  std::mt19937_64 random_;
  Keyspace keyspace_;
  uint64_t now_ms_ = kNowMs;
  StagingContext context_ = context_at(kNowMs, &keyspace_);
  StagedKey key_;
  StagedKey reference_;
  std::vector<StagedEffect> effects_;
};

TEST(StagedKey, EffectsReproduceTheKeyAndConvergeInAnyOrder) {
  for (const uint8_t type : {kTypeHash, kTypeSet, kTypeSortedSet, kTypeList, kTypeStream}) {
    size_t deltas = 0;
    for (uint64_t seed = 1; seed <= 8; ++seed) {
      SCOPED_TRACE(testing::Message() << "type " << int{type} << ", seed " << seed);
      RandomHistory history(type, seed);
      for (int batch = 0; batch < 50; ++batch) {
        ASSERT_NO_FATAL_FAILURE(history.run_batch());
      }
      history.check_disorder(/*has_base=*/true);
      history.check_disorder(/*has_base=*/false);
      deltas += history.deltas;
    }
    EXPECT_GT(deltas, 60U);
  }
}

TEST(StagedKey, DeltaHoldsOnlyWhatChanged) {
  for (const size_t size : {5, 5000}) {
    const StagedKey base(with_elements(kTypeHash, size));
    StagedKey key = base;
    key.run(operation_of({"HSET", "k", "e3", "a"}), context_at());
    key.run(operation_of({"HSET", "k", "e3", "b"}), context_at());
    EXPECT_EQ(key.is_large(), size >= PagingLimits().elements_min);
    const StagedEffect delta = key.effect_since(base, kLeader);
    EXPECT_EQ(delta.state.siblings.size(), 1U);
    EXPECT_EQ(delta.state.context.dots().size(), 2U);
    key.run(command(Modification::kDelete), context_at());
    EXPECT_FALSE(key.is_large());
    EXPECT_TRUE(key.effect_since(base, kLeader).through.is_zero());
  }
}

TEST(StagedKey, SingleDotOfTheActorForcesTheFullState) {
  State state = with_elements(kTypeSet, 5);
  state.context.add_dot({stamp_at_ms(kNowMs - 1), kLeader});
  const StagedKey base(state);
  StagedKey key = base;
  key.run(operation_of({"SADD", "k", "new"}), context_at());
  EXPECT_TRUE(key.effect_since(base, kLeader).through.is_zero());
}

TEST(StagedKey, ElementStampedAfterTheTtlStillExpires) {
  for (const size_t size : {5, 500}) {
    StagedKey key(with_elements(kTypeSet, size));
    StagingContext context = context_at();
    key.run(command(StringCall::kExpire, kNowMs + 10), context);
    context.stamp_above = stamp_at_ms(kNowMs + 50) - 2;
    key.run(operation_of({"SADD", "k", "a", "b", "c"}), context);
    EXPECT_EQ(Elements(key.full_state(), kTypeSet, kNowMs).size(), size + 3);
    EXPECT_FALSE(key.full_state().has_live_sibling(kNowMs + 51));
  }
}

TEST(StagedKey, LockIsHeldExactlyUntilItsExpiry) {
  StagedKey key;
  StagingContext context = context_at();
  const auto lock = [&](uint64_t until_ms) {
    return key.run(command(Modification::kSet, until_ms, op_flag::kIfAbsent), context).applied;
  };
  EXPECT_TRUE(lock(kNowMs + 10));
  context.time = kNowMs + 9;
  EXPECT_FALSE(lock(kNowMs + 100));
  context.time = kNowMs + 10;
  EXPECT_TRUE(lock(kNowMs + 100));
}

TEST(StagedKey, SiblingsAreKeptResolvedOrReported) {
  Keyspace keyspace;
  keyspace.has_registers = false;
  keyspace.resolver = kResolverSiblings;
  StagingContext context = context_at(kNowMs, &keyspace);
  context.limits.siblings_max = 2;
  StagedKey key;
  key.run(command(OpKind::kPut, "a"), context);
  key.run(command(OpKind::kPut, "b"), context);
  EXPECT_EQ(key.run(command(OpKind::kPut, "c"), context).code, OutcomeCode::kTooManySiblings);
  EXPECT_EQ(key.run(command(StringCall::kAppend), context).code, OutcomeCode::kConflict);
  EXPECT_TRUE(key.run(command(StringCall::kExpire, kNowMs + 10), context).applied);
  EXPECT_EQ(living_strings(key.head(), kNowMs), 2U);
  EXPECT_EQ(living_strings(key.head(), kNowMs + 10), 0U);
  keyspace.resolver = "join";
  EXPECT_EQ(key.run(command(OpKind::kRead), context).state.siblings.at(0).value.bytes(), "ab");
  EXPECT_EQ(key.run(command(StringCall::kAppend), context).integer, 3);
  ASSERT_EQ(key.head().siblings.size(), 1U);
  EXPECT_FALSE(key.head().siblings.front().is_register);
}

TEST(StagedKey, NewKeysGetTheDefaultTtl) {
  Keyspace keyspace;
  keyspace.ttl_ms = 500;
  for (const Operation& write : {command(OpKind::kSet, "v"), command(OpKind::kPut, "v"),
                                 command(StringCall::kAppend), operation_of({"RPUSH", "k", "a"})}) {
    StagedKey key;
    key.run(write, context_at(kNowMs, &keyspace));
    EXPECT_TRUE(key.full_state().has_live_sibling(kNowMs + 499));
    EXPECT_FALSE(key.full_state().has_live_sibling(kNowMs + 500));
  }
}

TEST(StagedKey, WatchOfALargeKeyReturnsOnlyItsFingerprint) {
  const State state = with_elements(kTypeHash, 300);
  const Outcome read =
      StagedKey(Collection(state))
          .run(command(OpKind::kRead, "",
                       op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint),
               context_at());
  EXPECT_TRUE(read.state.siblings.empty());
  EXPECT_EQ(version_fingerprint(read, kNowMs), version_fingerprint(state, kNowMs));
}

/// A unit of work stands for one element, or for a part of a page that is rewritten.
void expect_little_work(const Collection& all, const Words& words, size_t units_max = 100) {
  SCOPED_TRACE(testing::PrintToString(words));
  StagedKey key(all);
  Outcome outcome;
  EXPECT_LE(work_of([&] { outcome = key.run(operation_of(words), context_at()); }), units_max);
  EXPECT_EQ(outcome.code, OutcomeCode::kOk);
  EXPECT_FALSE(outcome.value.bytes().starts_with('-')) << outcome.value.bytes();
}

TEST(PagedCollection, JobQueueCommandsTouchFewElements) {
  const Collection list(with_elements(kTypeList, 1000));
  expect_little_work(list, {"LPOP", "k"});
  expect_little_work(list, {"RPUSH", "k", "job"});
  expect_little_work(list, {"LREM", "k", "-1", "e998"});
  expect_little_work(list, {"LREM", "k", "0", "e500"}, 1100);  // It compares each element once.
  expect_little_work(list, {"LPOS", "k", "e2"});

  const Collection sorted(with_elements(kTypeSortedSet, 1000));
  expect_little_work(sorted, {"ZREMRANGEBYRANK", "k", "0", "-999"});
  expect_little_work(sorted, {"ZRANGEBYSCORE", "k", "0", "0", "LIMIT", "0", "1"});
  expect_little_work(sorted, {"ZRANGEBYLEX", "k", "-", "+", "LIMIT", "0", "1"});
  expect_little_work(sorted, {"ZPOPMIN", "k"});
  expect_little_work(sorted, {"ZADD", "k", "1", "job"});
  expect_little_work(sorted, {"ZCARD", "k"});
  expect_little_work(sorted, {"GEOSEARCH", "k", "FROMLONLAT", "0", "0", "BYRADIUS", "1", "km"});

  KeyReplica copy(kActor);
  copy.state = with_elements(kTypeStream, 400);
  copy.call({"XGROUP", "CREATE", "k", "g", "0"});
  const Collection stream(copy.state);
  expect_little_work(stream, {"XADD", "k", "MAXLEN", "~", "310", "5000-0", "field", "value"});
  expect_little_work(stream, {"XTRIM", "k", "MAXLEN", "~", "310"});
  expect_little_work(stream, read_group_step("g", "c", ">", 1));
  expect_little_work(stream, {"XACK", "k", "g", "5000-0"});
}

}  // namespace
}  // namespace kindred::staged_key_test

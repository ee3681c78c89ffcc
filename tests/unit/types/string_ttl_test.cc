#include <gtest/gtest.h>

#include "replication/types/execution/staged_key.h"

namespace kindred::types {
namespace {

/// Two replicas start with the string "1" and then accept writes independently.
class ConcurrentTtl : public testing::Test {
 protected:
  static constexpr uint64_t kSoonMs = 50'000;
  static constexpr uint64_t kLateMs = 90'000;

  ConcurrentTtl() {
    set(east_, "1");
    west_ = east_;
  }

  void set(StagedKey& key, std::string_view value) {
    Operation operation;
    operation.kind = OpKind::kSet;
    operation.value = Value::copied(value);
    run(key, operation);
  }
  void modify(StagedKey& key, Modification modification, uint64_t expire_at_ms = 0) {
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.modification = modification;
    operation.expire_at_ms = expire_at_ms;
    operation.integer = 1;
    run(key, operation);
  }
  void expire(StagedKey& key, uint64_t at_ms) { modify(key, Modification::kExpire, at_ms); }

  State merged() const {
    State both = merge(east_.head(), west_.head());
    EXPECT_EQ(both, merge(west_.head(), east_.head()));
    EXPECT_TRUE(includes(both, east_.head()) && includes(both, west_.head()));
    return both;
  }
  void expect_merged(std::string_view value, uint64_t expire_at_ms) const {
    const State both = merged();
    ASSERT_EQ(both.siblings.size(), 1U);
    EXPECT_EQ(both.siblings[0].value.bytes(), value);
    EXPECT_EQ(both.siblings[0].expire_at_ms, expire_at_ms);
  }

  StagedKey east_;
  StagedKey west_;

 private:
  void run(StagedKey& key, const Operation& operation) {
    const Resolve resolve;
    StagingContext context;
    context.time = MutationTime{++now_ms_};
    context.resolve = &resolve;
    context.actor = &key == &east_ ? 1 : &key == &west_ ? 2 : 3;
    context.stamp_above = stamp_at_ms(now_ms_);
    context.merges_ttl = true;
    ASSERT_TRUE(key.run(operation, context).applied);
  }

  uint64_t now_ms_ = 1000;
};

TEST_F(ConcurrentTtl, DoesNotRestoreADeletedKey) {
  modify(east_, Modification::kDelete);
  expire(west_, kLateMs);
  EXPECT_TRUE(merged().siblings.empty());
}

TEST_F(ConcurrentTtl, AppliesToTheValueOfAnEarlierSet) {
  set(east_, "new");
  expire(west_, kLateMs);
  expect_merged("new", kLateMs);
}

TEST_F(ConcurrentTtl, IsClearedByALaterSet) {
  expire(west_, kLateMs);
  set(east_, "5");
  modify(east_, Modification::kIncrement);
  expect_merged("6", 0);
}

TEST_F(ConcurrentTtl, KeepsBothTheTtlAndTheIncrementsOfARateLimiter) {
  modify(east_, Modification::kIncrement);
  expire(west_, kSoonMs);
  modify(east_, Modification::kIncrement);
  expect_merged("3", kSoonMs);
}

TEST_F(ConcurrentTtl, TheLatestChangeWins) {
  expire(east_, kLateMs);
  expire(west_, kSoonMs);
  expect_merged("1", kSoonMs);
  modify(east_, Modification::kPersist);
  expect_merged("1", 0);
}

TEST_F(ConcurrentTtl, IsVisibleToWatchAndToSetOrdering) {
  expire(west_, kLateMs);
  EXPECT_NE(west_.fingerprint(0), east_.fingerprint(0));
  EXPECT_GT(west_.highest_dot(), east_.highest_dot());
}

TEST_F(ConcurrentTtl, ReplicasThatMergedInDifferentOrdersConverge) {
  StagedKey north = east_;
  expire(west_, kLateMs);
  modify(north, Modification::kDelete);
  modify(east_, Modification::kIncrement);
  const State with_ttl = merge(merged(), north.head());
  const State without_ttl = merge(merge(west_.head(), north.head()), east_.head());
  EXPECT_NE(digest(with_ttl), digest(without_ttl));
  EXPECT_FALSE(includes(without_ttl, with_ttl));
  EXPECT_EQ(merge(without_ttl, with_ttl), with_ttl);
}

}  // namespace
}  // namespace kindred::types

#include <gtest/gtest.h>

#include <string>

#include "replication/types/collections/elements.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/types/redis_commands.h"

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
  void modify(StagedKey& key, calls::Change change, uint64_t expire_at_ms = 0) {
    Operation operation;
    operation.kind = OpKind::kModify;
    calls::set_change(&operation, change);
    operation.expire_at_ms = expire_at_ms;
    run(key, operation);
  }
  void expire(StagedKey& key, uint64_t at_ms) { modify(key, StringCall::kExpire, at_ms); }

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
  uint64_t now_ms_ = 1000;
  bool is_hint_ = false;

  void run(StagedKey& key, const Operation& operation) {
    StagingContext context = redis_commands::staging_context(++now_ms_, &key == &east_   ? 1
                                                                        : &key == &west_ ? 2
                                                                                         : 3);
    context.merges = true;
    context.limits.is_hint = is_hint_;
    context.coverage = ReadCoverage::kPart;
    ASSERT_TRUE(key.run(operation, context).applied);
  }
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
  modify(east_, StringCall::kIncrement);
  expect_merged("6", 0);
}

TEST_F(ConcurrentTtl, KeepsBothTheTtlAndTheIncrementsOfARateLimiter) {
  modify(east_, StringCall::kIncrement);
  expire(west_, kSoonMs);
  modify(east_, StringCall::kIncrement);
  expect_merged("3", kSoonMs);
}

TEST_F(ConcurrentTtl, TheLatestChangeWins) {
  expire(east_, kLateMs);
  expire(west_, kSoonMs);
  expect_merged("1", kSoonMs);
  modify(east_, StringCall::kPersist);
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
  modify(east_, StringCall::kIncrement);
  const State with_ttl = merge(merged(), north.head());
  const State without_ttl = merge(merge(west_.head(), north.head()), east_.head());
  EXPECT_NE(digest(with_ttl), digest(without_ttl));
  EXPECT_FALSE(includes(without_ttl, with_ttl));
  EXPECT_EQ(merge(without_ttl, with_ttl), with_ttl);
}

TEST_F(ConcurrentTtl, DoesNotEndAValueThatWasWrittenAfterIt) {
  expire(west_, kSoonMs);
  now_ms_ = kLateMs;
  modify(east_, StringCall::kIncrement);
  expect_merged("2", 0);
}

TEST_F(ConcurrentTtl, ALargeStringMergesLikeASmallOne) {
  const std::string large(100'000, 'x');
  set(east_, large);
  west_ = east_;
  set(west_, "earlier");
  Operation append;
  append.kind = OpKind::kModify;
  append.value = Value::copied("y");
  calls::set_change(&append, StringCall::kAppend);
  run(east_, append);
  expire(west_, kLateMs);
  expect_merged(large + "y", kLateMs);
}

/// Two replicas start with a set that has the member "a".
class ConcurrentCollections : public ConcurrentTtl {
 protected:
  ConcurrentCollections() {
    modify(east_, Modification::kDelete);
    add(east_, "a");
    west_ = east_;
  }

  void write(StagedKey& key, const redis_commands::Words& words) {
    run(key, redis_commands::operation_of(words));
  }
  void add(StagedKey& key, const std::string& member) { write(key, {"SADD", "k", member}); }
  std::string members() const {
    const State both = merged();
    std::string names;
    for (const Element& element : Elements(both, kTypeSet, now_ms_).all()) {
      names += element.name;
    }
    return names;
  }
};

TEST_F(ConcurrentCollections, ARenewalBeatsAnOlderTtlThatHasRunOut) {
  expire(west_, kSoonMs);
  now_ms_ = kSoonMs + 1000;
  add(east_, "b");
  expire(east_, kLateMs);
  EXPECT_EQ(members(), "ab");
  now_ms_ = kLateMs;
  EXPECT_EQ(members(), "");
}

TEST_F(ConcurrentCollections, ANewTtlDoesNotRestoreWhatItsWriterSawExpire) {
  expire(west_, kSoonMs);
  now_ms_ = kSoonMs + 1000;
  add(west_, "b");
  expire(west_, kLateMs);
  EXPECT_EQ(members(), "b");
}

TEST_F(ConcurrentCollections, AnOlderTtlDoesNotApplyAfterADeletion) {
  expire(west_, kSoonMs);
  modify(east_, Modification::kDelete);
  add(east_, "b");
  now_ms_ = kLateMs;
  EXPECT_EQ(members(), "b");
}

TEST_F(ConcurrentCollections, AnElementThatSurvivesADeletionKeepsItsTtl) {
  add(west_, "b");
  expire(west_, kSoonMs);
  modify(east_, Modification::kDelete);
  EXPECT_EQ(members(), "b");
  now_ms_ = kLateMs;
  EXPECT_EQ(members(), "");
}

TEST_F(ConcurrentCollections, AFieldFromANodeWithoutTheKeyTakesItsType) {
  west_ = {};
  is_hint_ = true;
  write(west_, {"+put-version", "b", "2.5"});
  is_hint_ = false;
  EXPECT_EQ(members(), "ab");
  for (const uint8_t type : {kTypeHash, kTypeSortedSet}) {
    const std::string value = type == kTypeHash ? "2.5" : score_bytes(2.5);
    State known;
    known.siblings.push_back(new_element(type, {"a", value}));
    known.siblings.back().dot = {1, 1};
    const State both = merge(known, west_.head());
    EXPECT_EQ(Elements(both, type, now_ms_).find("b").value_or(Element()).value, value);
    EXPECT_EQ(both.siblings.size(), 2U);
  }
}

TEST_F(ConcurrentCollections, TheNewestTypeWinsForGood) {
  set(west_, "string");
  add(east_, "b");
  EXPECT_EQ(members(), "b");
  EXPECT_EQ(strings_in(merged()), 0U);
  modify(west_, Modification::kDelete);
  write(west_, {"RPUSH", "k", "job"});
  EXPECT_EQ(key_size(merged()), (KeySize{4, 1, kTypeList}));
}

}  // namespace
}  // namespace kindred::types

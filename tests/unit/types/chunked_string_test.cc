// Compares chunked strings with ordinary ones, and merges them with concurrent writes.
#include <gtest/gtest.h>

#include <format>
#include <random>
#include <set>

#include "replication/types/execution/fingerprint.h"
#include "replication/types/execution/staged_key.h"
#include "tests/unit/types/redis_commands.h"

namespace kindred::chunked_string_test {
namespace {

using namespace types;

class ChunkedStrings : public testing::Test {
 protected:
  static constexpr uint32_t kNeverSplits = 1 << 20;

  Outcome run(StagedKey& key, const Operation& operation, ActorId actor = 1,
              uint32_t chunk_bytes = 4) {
    StagingContext context = redis_commands::staging_context(now_ms_, actor);
    context.limits.value_bytes_max = 200;
    context.keyspace = keyspace_;
    context.paging.pages = {.leaf_bytes = 128, .children = 4};
    context.paging.chunk_bytes = chunk_bytes;
    return key.run(operation, context);
  }

  static Operation modify(calls::Change what, std::string_view value = {}, int64_t integer = 0) {
    Operation operation;
    operation.kind = what == Modification::kNone ? OpKind::kSet : OpKind::kModify;
    operation.flags = op_flag::kWantEffects;
    operation.value = Value::copied(value);
    calls::set_change(&operation, what, integer);
    return operation;
  }
  static Operation set(std::string_view value) { return modify(Modification::kNone, value); }
  static Operation put(const State& read, std::string_view value) {
    Operation operation = set(value);
    operation.kind = OpKind::kPut;
    operation.context = context_of_read(read);
    return operation;
  }
  Operation expire(uint64_t after_ms) const {
    Operation operation = modify(StringCall::kExpire);
    operation.expire_at_ms = now_ms_ + after_ms;
    return operation;
  }

  std::string value_of(StagedKey key) {
    const Outcome read = run(key, Operation());
    const Sibling* found = winner(read.state, now_ms_);
    return std::string(found == nullptr ? "nil" : found->value.bytes());
  }
  auto reply_of(const Outcome& outcome) const {
    const Sibling* found = winner(outcome.state, now_ms_);
    const Sibling shown = found == nullptr ? Sibling() : *found;
    return std::tuple(outcome.code, outcome.integer, outcome.applied, outcome.effects,
                      outcome.events, outcome.has_value, std::string(outcome.value.bytes()),
                      found != nullptr, shown.type, shown.expire_at_ms,
                      std::string(shown.value.bytes()));
  }

  uint32_t below(uint32_t limit) { return static_cast<uint32_t>(random_() % limit); }
  std::string random_bytes(uint32_t limit) {
    std::string bytes(below(limit), '\0');
    std::ranges::generate(bytes, [this] { return static_cast<char>(random_()); });
    return bytes;
  }
  redis_commands::Words random_fields(bool writes) {
    constexpr const char* kKinds[] = {"GET", "SET", "INCRBY"};
    constexpr const char* kOverflows[] = {"WRAP", "SAT", "FAIL"};
    redis_commands::Words words = {writes ? "BITFIELD" : "BITFIELD_RO", "k"};
    for (uint32_t left = 1 + below(3); left > 0; --left) {
      const uint32_t kind = !writes ? 0 : left == 1 ? 1 : below(3);
      words.insert(words.end(), {"OVERFLOW", kOverflows[below(3)], kKinds[kind],
                                 std::format("{}{}", below(2) == 0 ? 'i' : 'u', 1 + below(63)),
                                 std::to_string(below(1650))});
      if (kind != 0) {
        words.push_back(std::to_string(below(1000)));
      }
    }
    return words;
  }
  static Operation command(const redis_commands::Words& words) {
    Operation operation = redis_commands::operation_of(words);
    operation.flags |= op_flag::kWantEffects;
    return operation;
  }
  Operation random_edit() {
    const Operation edits[] = {modify(StringCall::kAppend, random_bytes(12)),
                               modify(StringCall::kSetRange, random_bytes(12), below(210)),
                               command(random_fields(true)), modify(Modification::kSplitString)};
    return edits[below(std::size(edits))];
  }
  /// Returns a write that may run without a leader. `read` is what the client has seen.
  Operation random_plain_write(const State& read) {
    const Operation writes[] = {set(random_bytes(80)), put(read, random_bytes(80)),
                                modify(Modification::kDelete), expire(below(30)),
                                modify(StringCall::kPersist)};
    return writes[below(std::size(writes))];
  }
  Operation random_other_write() {
    constexpr const char* kConditions[] = {"NX", "XX", "GT", "LT"};
    const std::string at_ms = std::to_string(now_ms_ + below(30));
    Operation conditional_set = modify(Modification::kSet, random_bytes(80));
    conditional_set.flags |= below(16);  // These bits are NX, XX, GET and KEEPTTL.
    const Operation writes[] = {conditional_set,
                                command({"GETDEL", "k"}),
                                command({"INCR", "k"}),
                                command({"PEXPIREAT", "k", at_ms, kConditions[below(4)]}),
                                command({"GETEX", "k", "PXAT", at_ms}),
                                command({"GETEX", "k", "PERSIST"})};
    return writes[below(std::size(writes))];
  }
  Operation random_query() {
    const std::string first = std::to_string(int64_t{below(500)} - 200);
    const std::string last = std::to_string(int64_t{below(500)} - 200);
    const std::string unit = below(2) == 0 ? "BIT" : "BYTE";
    const std::string bit = below(2) == 0 ? "1" : "0";
    const redis_commands::Words reads[] = {{"STRLEN", "k"},
                                           {"GETRANGE", "k", first, last},
                                           {"BITCOUNT", "k"},
                                           {"BITCOUNT", "k", first, last, unit},
                                           {"BITPOS", "k", bit, first},
                                           {"BITPOS", "k", bit, first, last, unit},
                                           random_fields(false),
                                           {"OBJECT", "ENCODING", "k"},
                                           {"+contents"},
                                           {"PFCOUNT", "k"}};
    return redis_commands::operation_of(reads[below(std::size(reads))]);
  }

  uint64_t now_ms_ = 1'700'000'000'000;
  const Keyspace* keyspace_ = nullptr;
  const std::string long_ = std::string(50, 'v');

 private:
  std::mt19937 random_{1};
};

TEST_F(ChunkedStrings, BehaveLikeOrdinaryStringsAndReplicateByDeltas) {
  StagedKey chunked;
  StagedKey ordinary;
  State follower;
  int deltas = 0;
  for (int step = 0; step < 10'000; ++step, ++now_ms_) {
    const StagedKey before = chunked;
    const Operation write = below(3) > 0    ? random_edit()
                            : below(2) == 0 ? random_plain_write(State())
                                            : random_other_write();
    const Outcome outcome = run(chunked, write);
    if (write.modification != Modification::kSplitString) {
      ASSERT_EQ(reply_of(outcome), reply_of(run(ordinary, write, 1, kNeverSplits))) << step;
    }
    for (const Operation& read : {random_query(), Operation()}) {
      ASSERT_EQ(reply_of(run(chunked, read)), reply_of(run(ordinary, read))) << step;
    }
    if (!outcome.dot.is_zero()) {
      const StagedEffect effect = chunked.effect_since(before, 1);
      follower = merge(follower, effect.state);
      follower.context.raise(1, outcome.dot.stamp);
      deltas += Collection::is_change(effect.state) ? 1 : 0;
    }
    ASSERT_EQ(digest(follower), chunked.digest()) << step;
    ASSERT_EQ(version_fingerprint(follower, now_ms_), chunked.fingerprint(now_ms_)) << step;
  }
  EXPECT_GT(deltas, 2000);
}

TEST_F(ChunkedStrings, MergeIntoAValueThatWasWritten) {
  StagedKey replicas[3];
  std::set<std::string> written = {"nil"};
  State read;
  for (int step = 0; step < 20'000; ++step, ++now_ms_) {
    const uint32_t at = below(3);
    if (below(2) == 0) {
      if (const Operation edit = random_edit(); run(replicas[0], edit).applied) {
        written.insert(value_of(replicas[0]));
      }
    } else if (below(4) == 0) {
      const Operation write = random_plain_write(std::exchange(read, replicas[at].full_state()));
      written.emplace(write.value.bytes());
      run(replicas[at], write, 2 + at);
    } else {
      State merged = merge(replicas[at].full_state(), replicas[below(3)].full_state());
      apply_flush(merged, stamp_at_ms((now_ms_ - 5) / 200 * 200));
      replicas[at] =
          Collection::should_page(merged, {}) ? StagedKey(Collection(merged)) : StagedKey(merged);
      ASSERT_EQ(value_of(replicas[at]), value_of(StagedKey(merged))) << step;
    }
    ASSERT_TRUE(written.contains(value_of(replicas[at]))) << step;
  }
}

TEST_F(ChunkedStrings, ASplitIsNotAWrite) {
  StagedKey key;
  run(key, set(long_), 2);
  StagedKey remote = key;
  const State read = key.full_state();
  ++now_ms_;
  run(remote, set("later"), 3);
  ++now_ms_;
  run(key, modify(Modification::kSplitString));
  ASSERT_TRUE(key.is_large());
  EXPECT_EQ(key.fingerprint(now_ms_), version_fingerprint(read, now_ms_));
  EXPECT_EQ(value_of(StagedKey(merge(key.full_state(), remote.full_state()))), "later");
  run(key, put(read, "replaced"));
  EXPECT_EQ(key.full_state().siblings.size(), 1U);
}

TEST_F(ChunkedStrings, WatchNoticesATtlThatWasAddedAndRemoved) {
  StagedKey key;
  run(key, modify(StringCall::kAppend, long_));
  const uint64_t watched = key.fingerprint(now_ms_);
  run(key, expire(100));
  run(key, modify(StringCall::kPersist));
  EXPECT_NE(key.fingerprint(now_ms_), watched);
  now_ms_ += 200;
  EXPECT_EQ(value_of(key), long_);
}

TEST_F(ChunkedStrings, AFirstTtlSplitsOnlyAVeryLongString) {
  StagedKey key;
  run(key, set(long_));
  run(key, expire(100));
  EXPECT_FALSE(key.is_large());
  run(key, expire(200));
  EXPECT_TRUE(key.is_large());
  run(key, set(std::string(128, 'v')));
  run(key, expire(100), /*actor=*/1, /*chunk_bytes=*/1);
  EXPECT_TRUE(key.is_large());
}

TEST_F(ChunkedStrings, AnOutdatedContextKeepsTheEditedString) {
  StagedKey key;
  run(key, modify(StringCall::kAppend, long_));
  Operation remove = put(key.full_state(), "");
  remove.kind = OpKind::kRemove;
  run(key, modify(StringCall::kAppend, "!"));
  run(key, remove);
  EXPECT_EQ(value_of(key), long_ + "!");
}

TEST_F(ChunkedStrings, AReplicaWithoutTheHeaderCannotRemovePartOfTheString) {
  StagedKey key;
  run(key, modify(StringCall::kAppend, long_));
  const StagedKey before = key;
  run(key, modify(StringCall::kSetRange, "!", 10));
  StagedKey lagging(key.effect_since(before, 1).state);
  EXPECT_EQ(value_of(lagging), "nil");
  Operation remove = put(lagging.full_state(), "");
  remove.kind = OpKind::kRemove;
  run(lagging, remove, 2);
  EXPECT_EQ(value_of(StagedKey(merge(key.full_state(), lagging.full_state()))), "nil");
}

TEST_F(ChunkedStrings, AreJoinedInAKeyspaceThatKeepsSiblings) {
  StagedKey key;
  run(key, modify(StringCall::kAppend, long_));
  Keyspace siblings;
  siblings.resolver = kResolverSiblings;
  keyspace_ = &siblings;
  run(key, expire(100));
  run(key, modify(StringCall::kAppend, "!"));
  EXPECT_FALSE(key.is_large());
  EXPECT_EQ(value_of(key), long_ + "!");
}

}  // namespace
}  // namespace kindred::chunked_string_test

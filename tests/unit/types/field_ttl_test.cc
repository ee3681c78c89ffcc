#include "replication/causal/field_ttl.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

#include "replication/types/collections/difference.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/hash/hash.h"
#include "replication/types/items.h"
#include "tests/unit/types/redis_commands.h"

namespace kindred::types {
namespace {

/// Two replicas start with the field f = 1, and then accept writes independently.
class FieldTtls : public testing::Test {
 protected:
  using Words = redis_commands::Words;
  /// The value and the expiry time of each field.
  using Fields = std::map<std::string, std::pair<std::string, int64_t>>;
  static constexpr int64_t kSoonMs = 50'000;
  static constexpr int64_t kLateMs = 90'000;

  FieldTtls() {
    put(east_, "1");
    west_ = east_;
  }

  Outcome run(StagedKey& key, const Operation& operation) {
    StagingContext context = redis_commands::staging_context(now_ms_, &key == &east_ ? 1 : 2);
    context.stamp_above = std::max(last_stamp_, stamp_at_ms(now_ms_));
    context.paging = paging_;
    context.coverage = coverage_;
    Outcome outcome = key.run(operation, context);
    EXPECT_EQ(outcome.code, OutcomeCode::kOk);
    last_stamp_ = std::max(last_stamp_, outcome.dot.stamp);
    return outcome;
  }
  /// Runs a command, and returns the items of its reply.
  Words ask(StagedKey& key, const Words& words) {
    const Words reply = redis_commands::reply_items(
        run(key, redis_commands::operation_of(words, static_cast<uint32_t>(++commands_))));
    EXPECT_FALSE(reply.size() == 1 && reply[0].starts_with("-ERR")) << reply[0];
    return reply;
  }
  void put(StagedKey& key, const std::string& value, const std::string& name = "f") {
    ask(key, {"HSET", "k", name, value});
  }
  void put_expiring(StagedKey& key, const std::string& value, int64_t time,
                    const std::string& name = "f") {
    ask(key, time == kNoFieldTtl
                 ? Words{"HSETEX", "k", "FIELDS", "1", name, value}
                 : Words{"HSETEX", "k", "PXAT", std::to_string(time), "FIELDS", "1", name, value});
  }
  void expire(StagedKey& key, int64_t time, const std::string& name = "f") {
    ask(key, time == kNoFieldTtl
                 ? Words{"HPERSIST", "k", "FIELDS", "1", name}
                 : Words{"HPEXPIREAT", "k", std::to_string(time), "FIELDS", "1", name});
  }
  /// Returns the names of the flags that the FieldRemoval has.
  std::string clean_up(StagedKey& key, OpFlags flags = 0) {
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.modification = Modification::kRemoveExpiredFields;
    operation.flags = flags;
    operation.expired_by_ms = now_ms_;
    const auto removal = run(key, operation).detail_as<FieldRemoval>();
    return std::string(removal.has_expired ? "expired" : "") +
           (removal.is_emptied ? " emptied" : "") + (removal.may_have_more ? " more" : "");
  }
  int64_t now() const { return static_cast<int64_t>(now_ms_); }
  void page_from(size_t elements) { paging_ = {.elements_min = elements, .pages = {128, 4}}; }

  Fields contents(StagedKey key) {
    const Outcome read = run(key, redis_commands::operation_of({"+contents"}));
    const std::vector<std::string_view> all = split_items(read.value.bytes());
    const auto times = field_expiries_in(all);
    Fields fields;
    for (size_t i = 0; i < all.size() / 2; ++i) {
      fields[std::string(all[2 * i])] = {std::string(all[2 * i + 1]),
                                         times.empty() ? kNoFieldTtl : times[i]};
    }
    return fields;
  }
  StagedKey merged() const {
    State both = merge(east_.full_state(), west_.full_state());
    EXPECT_EQ(both, merge(west_.full_state(), east_.full_state()));
    return StagedKey(std::move(both));
  }
  void expect_merged(const std::string& value, int64_t time) {
    EXPECT_EQ(contents(merged()), (Fields{{"f", {value, time}}}));
  }
  void share_ttl() {
    expire(east_, kSoonMs);
    west_ = east_;
  }

  /// Applies a random write to the key and to `model`.
  void write_randomly(StagedKey& key, Fields& model) {
    now_ms_ += random_() % (random_() % 50 == 0 ? 200 : 4);
    const auto drop_expired = [&] {
      std::erase_if(model, [&](const auto& field) {
        return field.second.second != kNoFieldTtl && field.second.second <= now();
      });
    };
    drop_expired();
    const std::string name = std::to_string(random_() % 10);
    const int64_t time =
        random_() % 12 == 0 ? kNoFieldTtl : now() + static_cast<int64_t>(random_() % 60);
    if (const uint64_t choice = random_() % 16; choice < 6) {
      put_expiring(key, "7", time, name);
      model[name] = {"7", time};
    } else if (choice < 12) {
      expire(key, time, name);
      if (model.contains(name)) {
        model[name].second = time;
      }
    } else if (choice == 12) {
      ask(key, {"HINCRBY", "k", name, "1"});
      std::string& value = model.try_emplace(name, "0", kNoFieldTtl).first->second.first;
      value = std::to_string(std::stoi(value) + 1);
    } else if (choice == 13) {
      clean_up(key, random_() % 2 == 0 ? op_flag::kOnlyRetire : OpFlags{0});
    } else {
      EXPECT_EQ(ask(key, {"HDEL", "k", name}), Words{std::to_string(model.erase(name))});
    }
    drop_expired();
  }

  void expect_shows(StagedKey& key, const Fields& model) {
    ASSERT_EQ(contents(key), model);
    EXPECT_EQ(ask(key, {"HLEN", "k"}), Words{std::to_string(model.size())});
    EXPECT_EQ(run(key, Operation()).state.has_live_sibling(now_ms_), !model.empty());
    for (const char* count : {"1", "-1"}) {
      const Words picked = ask(key, {"HRANDFIELD", "k", count, "WITHVALUES"});
      ASSERT_EQ(picked.empty(), model.empty());
      EXPECT_TRUE(picked.empty() || model.at(picked[0]).first == picked[1]);
    }
    State stripped = key.is_large() ? key.collection()->summary() : key.head();
    strip_values(stripped);
    EXPECT_EQ(stripped.has_live_sibling(now_ms_), !model.empty());
    EXPECT_EQ(ExpiryTimes(stripped).has_retired_fields(),
              ExpiryTimes(key.full_state()).has_retired_fields());
    EXPECT_EQ(key.fingerprint(now_ms_), StagedKey(key.full_state()).fingerprint(now_ms_));
  }

  uint64_t now_ms_ = 1000;
  Stamp last_stamp_ = 0;
  size_t commands_ = 0;
  PagingLimits paging_;
  ReadCoverage coverage_ = ReadCoverage::kPart;
  std::mt19937_64 random_;
  StagedKey east_;
  StagedKey west_;
};

TEST_F(FieldTtls, ALaterValueHasNoTtl) {
  expire(west_, kSoonMs);
  put(east_, "2");
  expect_merged("2", kNoFieldTtl);
}

TEST_F(FieldTtls, ALaterTtlAppliesToTheNewValue) {
  put(east_, "2");
  expire(west_, kSoonMs);
  expect_merged("2", kSoonMs);
}

TEST_F(FieldTtls, ATtlDoesNotRestoreADeletedField) {
  ask(east_, {"HDEL", "k", "f"});
  expire(west_, kSoonMs);
  east_ = merged();
  expect_shows(east_, {});
  EXPECT_EQ(clean_up(east_), "");
  EXPECT_TRUE(east_.head().siblings.empty());
}

TEST_F(FieldTtls, TheLaterChangeOfATtlWins) {
  share_ttl();
  expire(east_, kLateMs);
  expire(west_, kNoFieldTtl);
  expect_merged("1", kNoFieldTtl);
  expire(east_, kSoonMs);
  expect_merged("1", kSoonMs);
}

TEST_F(FieldTtls, AnIncrementDoesNotUndoARenewal) {
  share_ttl();
  expire(west_, kLateMs);
  ask(east_, {"HINCRBY", "k", "f", "1"});
  expect_merged("2", kLateMs);
}

TEST_F(FieldTtls, AnExpiryDoesNotExposeAnOlderVersion) {
  put(west_, "older");
  put_expiring(east_, "newer", kSoonMs);
  now_ms_ = kSoonMs;
  EXPECT_EQ(contents(merged()), Fields());
  clean_up(east_, op_flag::kOnlyRetire);
  EXPECT_EQ(contents(merged()), Fields());
}

TEST_F(FieldTtls, RetiringAFieldOverridesNoUnseenWrite) {
  share_ttl();
  const StagedKey shared = west_;
  put(west_, "2");
  const StagedKey overwritten = std::exchange(west_, shared);
  expire(west_, kLateMs);
  now_ms_ = kSoonMs;
  EXPECT_EQ(clean_up(east_, op_flag::kOnlyRetire), "expired emptied");
  expect_merged("1", kLateMs);
  west_ = overwritten;
  expect_merged("2", kNoFieldTtl);
}

TEST_F(FieldTtls, AnUnseenRenewalRestoresAFieldUnlessItWasDeleted) {
  share_ttl();
  expire(west_, kLateMs);
  now_ms_ = kSoonMs;
  coverage_ = ReadCoverage::kQuorum;
  Operation delete_key;
  delete_key.kind = OpKind::kModify;
  delete_key.modification = Modification::kDelete;
  for (const StagedKey& expired : {east_, StagedKey(Collection(east_.head()))}) {
    east_ = expired;
    put(east_, "1", "g");
    EXPECT_TRUE(contents(merged()).contains("f"));
    east_ = expired;
    EXPECT_EQ(run(east_, delete_key).integer, 0);
    EXPECT_EQ(contents(merged()), Fields());
    east_ = expired;
    EXPECT_EQ(ask(east_, {"HDEL", "k", "f"}), Words{"0"});
    EXPECT_EQ(contents(merged()), Fields());
  }
}

TEST_F(FieldTtls, AKeyWhoseFieldsHaveExpiredIsRecreatedWithoutItsTtl) {
  Operation expire_key;
  expire_key.kind = OpKind::kModify;
  calls::set_change(&expire_key, StringCall::kExpire);
  expire_key.expire_at_ms = kLateMs;
  run(east_, expire_key);
  expire(east_, kSoonMs);
  now_ms_ = kSoonMs;
  page_from(2);
  for (const ReadCoverage coverage : {ReadCoverage::kPart, ReadCoverage::kQuorum}) {
    coverage_ = coverage;
    for (const uint8_t type : {kTypeHash, kTypeSet}) {
      for (StagedKey key : {east_, StagedKey(Collection(east_.head()))}) {
        ask(key, {type == kTypeHash ? "HSET" : "SADD", "k", "g", "g"});
        EXPECT_EQ(ask(key, {type == kTypeHash ? "HLEN" : "SCARD", "k"}), Words{"1"});
        EXPECT_EQ(run(key, Operation()).state.siblings.at(0).expire_at_ms, 0U);
      }
    }
  }
}

TEST_F(FieldTtls, PackedAndPagedHashesMatchAModel) {
  for (const size_t elements_min : {2U, 14U, 256U}) {
    page_from(elements_min);
    StagedKey key;
    Fields model;
    for (int step = 0; step < 1500 && !HasFailure(); ++step) {
      coverage_ = random_() % 2 == 0 ? ReadCoverage::kPart : ReadCoverage::kQuorum;
      write_randomly(key, model);
      expect_shows(key, model);
    }
  }
}

TEST_F(FieldTtls, PagedHashesMergeLikePackedOnes) {
  page_from(2);
  for (int step = 0; step < 2000 && !HasFailure(); ++step) {
    StagedKey& key = random_() % 2 == 0 ? east_ : west_;
    Fields model = contents(key);
    write_randomly(key, model);
    expect_shows(key, model);
    if (key.is_large() && random_() % 8 == 0) {
      const StagedKey expected = merged();
      Collection paged = *key.collection();
      merge_into(&paged, expected.head());
      key = paged.primary().size() == 0 ? expected : StagedKey(paged);
      expect_shows(key, contents(expected));
    }
  }
}

TEST_F(FieldTtls, CommandsDoNotReadTheExpiredFieldsOfALargeHash) {
  constexpr int64_t kFields = 3000;
  StagedKey key;
  for (int64_t i = 1; i <= kFields; ++i) {
    const std::string name = std::to_string(i);
    put_expiring(key, "1", kSoonMs + i, name);
  }
  now_ms_ = kSoonMs + kFields - 3;
  const Words commands[] = {{"HLEN", "k"},
                            {"HRANDFIELD", "k", "2"},
                            {"HSCAN", "k", "0", "COUNT", "2"},
                            {"HGETALL", "k"},
                            {"HGET", "k", "1"},
                            {"HPEXPIRETIME", "k", "FIELDS", "1", "1"},
                            {"HINCRBY", "k", "1", "2"},
                            {"HDEL", "k", "1"}};
  for (const Words& words : commands) {
    EXPECT_LE(redis_commands::work_of([&] { ask(key, words); }), 500U) << words.front();
  }
  size_t scanned = 0;
  std::string cursor = "0";
  do {
    const Words page = ask(key, {"HSCAN", "k", cursor, "COUNT", "100"});
    scanned += page.size() / 2;
    cursor = page.at(0);
  } while (cursor != "0");
  EXPECT_EQ(scanned, 3U);
  now_ms_ = kLateMs;
  EXPECT_EQ(clean_up(key), "expired more");
  clean_up(key);
  EXPECT_EQ(clean_up(key), "expired emptied");
}

}  // namespace
}  // namespace kindred::types

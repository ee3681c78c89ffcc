#include "replication/causal/field_ttl.h"

#include <gtest/gtest.h>

#include <map>
#include <random>

#include "replication/types/collections/difference.h"
#include "replication/types/execution/staged_key.h"
#include "replication/types/hash/field_requests.h"

namespace kindred::types {
namespace {

/// Two replicas start with the field f = 1, and then accept writes independently.
class FieldTtls : public testing::Test {
 protected:
  using What = ElementRequest::What;
  /// The value and the expiry time of each field.
  using Fields = std::map<std::string, std::pair<std::string, int64_t>>;
  static constexpr int64_t kSoonMs = 50'000;
  static constexpr int64_t kLateMs = 90'000;

  FieldTtls() {
    put(east_, "1");
    west_ = east_;
  }

  Outcome run(StagedKey& key, const Operation& operation) {
    const Resolve resolve;
    StagingContext context;
    context.time = MutationTime{now_ms_};
    context.resolve = &resolve;
    context.actor = &key == &east_ ? 1 : 2;
    context.stamp_above = std::max(last_stamp_, stamp_at_ms(now_ms_));
    context.paging = paging_;
    context.coverage = coverage_;
    Outcome outcome = key.run(operation, context);
    EXPECT_EQ(outcome.code, OutcomeCode::kOk);
    last_stamp_ = std::max(last_stamp_, outcome.dot.stamp);
    return outcome;
  }
  Outcome ask(StagedKey& key, const ElementRequest& request) {
    Operation operation;
    operation.kind = request.writes() ? OpKind::kModify : OpKind::kRead;
    operation.modification = request.writes() ? Modification::kElements : Modification::kNone;
    operation.flags = request.writes() ? uint16_t{0} : op_flag::kWantAnswer;
    operation.value = Value::taken(encode_request(request));
    return run(key, operation);
  }
  void put(StagedKey& key, std::string_view value, std::string_view name = "f") {
    ask(key, {.what = What::kPut, .arguments = {name, value}});
  }
  void expire(StagedKey& key, int64_t time, std::string_view name = "f") {
    ask(key, {.what = What::kExpireFields, .integer = time, .arguments = {name}});
  }
  int64_t clean_up(StagedKey& key, uint64_t flags = 0) {
    return ask(key, {.what = What::kRemoveExpiredFields, .integer = now(), .cursor = flags})
        .integer;
  }
  int64_t now() const { return static_cast<int64_t>(now_ms_); }
  void page_from(size_t elements) { paging_ = {.elements_min = elements, .pages = {128, 4}}; }

  static std::vector<std::string> items(const Outcome& outcome) {
    ItemReader reader(outcome.value.bytes());
    std::vector<std::string> all(reader.count());
    std::ranges::generate(all, [&reader] { return reader.next().value_or("nil"); });
    return all;
  }
  Fields contents(StagedKey key) {
    const std::vector<std::string> all = items(ask(key, contents_request(kTypeHash)));
    const auto times = field_expiries_in(std::vector<std::string_view>(all.begin(), all.end()));
    Fields fields;
    for (size_t i = 0; i < all.size() / 2; ++i) {
      fields[all[2 * i]] = {all[2 * i + 1], times.empty() ? kNoFieldTtl : times[i]};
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
      ask(key, {.what = What::kSetFields, .integer = time, .arguments = {name, "7"}});
      model[name] = {"7", time};
    } else if (choice < 12) {
      expire(key, time, name);
      if (model.contains(name)) {
        model[name].second = time;
      }
    } else if (choice == 12) {
      ask(key, {.what = What::kIncrement, .integer = 1, .arguments = {name}});
      std::string& value = model.try_emplace(name, "0", kNoFieldTtl).first->second.first;
      value = std::to_string(std::stoi(value) + 1);
    } else if (choice == 13) {
      clean_up(key, random_() % 2 == 0 ? field_flag::kOnlyRetire : 0);
    } else {
      EXPECT_EQ(ask(key, {.what = What::kRemove, .arguments = {name}}).applied,
                model.erase(name) == 1);
    }
    drop_expired();
  }

  void expect_shows(StagedKey& key, const Fields& model) {
    ASSERT_EQ(contents(key), model);
    EXPECT_EQ(ask(key, {.what = What::kCount}).integer, std::ssize(model));
    EXPECT_EQ(run(key, Operation()).state.has_live_sibling(now_ms_), !model.empty());
    for (const int64_t count : {1, -1}) {
      const auto picked =
          items(ask(key, {.what = What::kPick, .integer = count, .cursor = random_()}));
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
  ask(east_, {.what = What::kRemove, .arguments = {"f"}});
  expire(west_, kSoonMs);
  east_ = merged();
  expect_shows(east_, {});
  EXPECT_EQ(clean_up(east_), 0);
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
  ask(east_, {.what = What::kIncrement, .integer = 1, .arguments = {"f"}});
  expect_merged("2", kLateMs);
}

TEST_F(FieldTtls, AnExpiryDoesNotExposeAnOlderVersion) {
  put(west_, "older");
  ask(east_, {.what = What::kSetFields, .integer = kSoonMs, .arguments = {"f", "newer"}});
  now_ms_ = kSoonMs;
  EXPECT_EQ(contents(merged()), Fields());
  clean_up(east_, field_flag::kOnlyRetire);
  EXPECT_EQ(contents(merged()), Fields());
}

TEST_F(FieldTtls, RetiringAFieldOverridesNoUnseenWrite) {
  share_ttl();
  const StagedKey shared = west_;
  put(west_, "2");
  const StagedKey overwritten = std::exchange(west_, shared);
  expire(west_, kLateMs);
  now_ms_ = kSoonMs;
  EXPECT_EQ(clean_up(east_, field_flag::kOnlyRetire),
            field_removal::kExpired | field_removal::kEmptied);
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
    EXPECT_EQ(ask(east_, {.what = What::kRemove, .arguments = {"f"}}).integer, 0);
    EXPECT_EQ(contents(merged()), Fields());
  }
}

TEST_F(FieldTtls, AKeyWhoseFieldsHaveExpiredIsRecreatedWithoutItsTtl) {
  Operation expire_key;
  expire_key.kind = OpKind::kModify;
  expire_key.modification = Modification::kExpire;
  expire_key.expire_at_ms = kLateMs;
  run(east_, expire_key);
  expire(east_, kSoonMs);
  now_ms_ = kSoonMs;
  page_from(2);
  for (const ReadCoverage coverage : {ReadCoverage::kPart, ReadCoverage::kQuorum}) {
    coverage_ = coverage;
    for (const uint8_t type : {kTypeHash, kTypeSet}) {
      for (StagedKey key : {east_, StagedKey(Collection(east_.head()))}) {
        ask(key, {.what = What::kPut, .type = type, .arguments = {"g", "g"}});
        EXPECT_EQ(ask(key, {.what = What::kCount, .type = type}).integer, 1);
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
    ask(key, {.what = What::kSetFields, .integer = kSoonMs + i, .arguments = {name, "1"}});
  }
  now_ms_ = kSoonMs + kFields - 3;
  for (const What what : {What::kCount, What::kPick, What::kPage, What::kAll, What::kFind,
                          What::kFieldExpiries, What::kIncrement, What::kRemove}) {
    const auto work = [&] { ask(key, {.what = what, .integer = 2, .arguments = {"1"}}); };
    EXPECT_EQ(pages::try_without_blocking(work, 500), pages::PageStatus::kOk);
  }
  size_t scanned = 0;
  uint64_t cursor = 0;
  do {
    const auto page = items(ask(key, {.what = What::kPage, .integer = 100, .cursor = cursor}));
    scanned += page.size() / 2;
    cursor = std::stoull(page.at(0));
  } while (cursor != 0);
  EXPECT_EQ(scanned, 3U);
  now_ms_ = kLateMs;
  EXPECT_EQ(clean_up(key), field_removal::kExpired | field_removal::kMayHaveMore);
  clean_up(key);
  EXPECT_EQ(clean_up(key), field_removal::kExpired | field_removal::kEmptied);
}

}  // namespace
}  // namespace kindred::types

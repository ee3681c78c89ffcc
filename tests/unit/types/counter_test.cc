// Mergeable counters: examples of each rule, and a comparison with a model that keeps every
// increment separately (docs/design/counters.md).
#include "replication/causal/counter.h"

#include <gtest/gtest.h>

#include <array>
#include <cmath>
#include <optional>
#include <random>

#include "replication/types/collections/difference.h"
#include "replication/types/execution/staged_key.h"
#include "tests/unit/types/redis_commands.h"

namespace kindred::types {
namespace {

using redis_commands::Words;

/// Three replicas of one key in a keyspace with mergeable counters.
struct CounterSites {
  static constexpr size_t kEast = 0;
  static constexpr size_t kWest = 1;

  Outcome run(size_t site, const Operation& operation, bool is_logged = false) {
    static const Keyspace keyspace{.pattern = "*", .merges_counters = true};
    StagingContext context = redis_commands::staging_context(
        now_ms, is_logged ? log_actor_of(actor(site)) : actor(site));
    context.stamp_above = std::max(last_stamp, context.stamp_above);
    context.keyspace = is_exact ? nullptr : &keyspace;
    context.merges = true;
    context.merges_counters = !is_exact;
    context.coverage = coverage;
    context.paging = paging;
    Outcome outcome = keys[site].run(operation, context);
    last_stamp = std::max(last_stamp, outcome.dot.stamp);
    return outcome;
  }
  Outcome change(size_t site, calls::Change what, int64_t integer = 1, std::string_view value = {},
                 uint64_t ttl_ms = 0, OpFlags flags = 0) {
    Operation operation;
    operation.kind = OpKind::kModify;
    operation.flags = flags;
    operation.value = Value::copied(value);
    operation.expire_at_ms = ttl_ms == 0 ? 0 : now_ms + ttl_ms;
    calls::set_change(&operation, what, integer);
    return run(site, operation);
  }
  std::string ask(size_t site, const Words& words) {
    Operation operation = redis_commands::operation_of(words);
    operation.flags |= operation.kind == OpKind::kModify ? op_flag::kMergeable : 0;
    return redis_commands::reply_text(run(site, operation));
  }

  int64_t incr(size_t site, int64_t by) { return change(site, StringCall::kIncrement, by).integer; }
  void set(size_t site, const std::string& value, uint64_t ttl_ms = 0, bool if_absent = false) {
    change(site, Modification::kSet, 0, value, ttl_ms, if_absent ? op_flag::kIfAbsent : 0);
  }
  void del(size_t site) { change(site, Modification::kDelete); }
  void expire(size_t site, uint64_t ttl_ms) {
    change(site, ttl_ms == 0 ? StringCall::kPersist : StringCall::kExpire, 0, {}, ttl_ms);
  }
  /// Returns the string, or "nil", followed by the TTL if there is one.
  std::string get(size_t site) {
    const Outcome read = run(site, Operation());
    const Sibling* shown = winner(read.state, now_ms);
    return shown == nullptr           ? "nil"
           : shown->expire_at_ms == 0 ? std::string(shown->value.bytes())
                                      : std::string(shown->value.bytes()) + " for " +
                                            std::to_string(shown->expire_at_ms - now_ms);
  }

  /// Merges in the way of a replica, so that a paged collection updates its indexes.
  void receive(size_t site, const State& other) {
    if (keys[site].is_large() && keys[site].collection()->can_merge(other)) {
      Collection merged = *keys[site].collection();
      merge_into(&merged, other);
      keys[site] =
          merged.primary().size() == 0 ? StagedKey(merged.full_state()) : StagedKey(merged);
      return;
    }
    const State merged = merge(keys[site].full_state(), other);
    keys[site] = Collection::should_page(merged, paging)
                     ? StagedKey(Collection(merged, paging.pages))
                     : StagedKey(merged);
  }
  void heal() {
    for (const size_t site : {1, 2}) {
      receive(0, keys[site].full_state());
    }
    for (const size_t site : {1, 2}) {
      receive(site, keys[0].full_state());
    }
  }
  void fold(const StableWrites& stable) {
    CounterFold request{stable, {}, {}};
    for (Outcome outcome; request.cursor = outcome.value.bytes(), true;) {
      Operation operation;
      operation.kind = OpKind::kModify;
      operation.modification = Modification::kTidyCounters;
      operation.value = Value::copied(encode_fold(request));
      if (outcome = run(0, operation, /*is_logged=*/true); !outcome.has_value) {
        return;
      }
    }
  }
  void heal_and_fold() {
    heal();
    fold({keys[0].head().context, {actor(0), actor(1), actor(2)}, now_ms});
    heal();
  }
  ActorId actor(size_t site) const { return make_actor((site + 1) << 32, 1 + restarts[site]); }
  size_t bytes() const { return keys[0].value_bytes(); }

  std::array<StagedKey, 3> keys;
  std::array<uint64_t, 3> restarts = {};
  uint64_t now_ms = 10'000;
  Stamp last_stamp = 0;
  bool is_exact = false;
  ReadCoverage coverage = ReadCoverage::kPart;
  PagingLimits paging;
};

TEST(ExactSums, NeitherRoundNorOverflow) {
  const ExactSum tiny(0x1p-16445L);
  const ExactSum huge(std::numeric_limits<long double>::max());
  EXPECT_EQ((huge + tiny + huge - huge - huge).rounded(), 0x1p-16445L);
  EXPECT_TRUE(std::isinf((huge + huge).rounded()));
  EXPECT_EQ((ExactSum(INT64_MIN) + ExactSum(INT64_MIN)).integer_text(), "-18446744073709551616");
  EXPECT_EQ(ExactSum(-0.1).rounded(), -0.1);
  EXPECT_EQ(ExactSum(0.5).integer_text(), std::nullopt);
  EXPECT_EQ(ExactSum(0.5) - ExactSum(0.5), ExactSum());
  EXPECT_EQ(ExactSum().integer_text(), "0");
}

class StringCounters : public testing::Test, protected CounterSites {
 protected:
  std::string merged() {
    heal();
    EXPECT_EQ(get(kEast), get(kWest));
    return get(kEast);
  }
};

TEST_F(StringCounters, ConcurrentCreationsCountOnce) {
  for (const size_t site : {kEast, kWest}) {
    set(site, "100", 0, /*if_absent=*/true);
    EXPECT_EQ(incr(site, 5), 105);
  }
  EXPECT_EQ(merged(), "110");
}

TEST_F(StringCounters, ASetOrDeletionRemovesOnlyWhatItSaw) {
  incr(kEast, 10);
  heal();
  set(kWest, "1000");
  EXPECT_EQ(incr(kEast, 1), 11);
  EXPECT_EQ(merged(), "1001");
  del(kWest);
  EXPECT_EQ(get(kWest), "nil");
  incr(kEast, 2);
  EXPECT_EQ(merged(), "2");
}

TEST_F(StringCounters, AValueThatIsNoNumberHidesIncrements) {
  set(kEast, "text");
  incr(kWest, 1);
  EXPECT_EQ(merged(), "text");
  EXPECT_EQ(change(kWest, StringCall::kIncrement, 1).code, OutcomeCode::kNotAnInteger);
}

TEST_F(StringCounters, EachWindowEndsAtItsOwnTime) {
  incr(kEast, 3);
  expire(kEast, 1000);
  incr(kWest, 4);
  expire(kWest, 5000);
  EXPECT_EQ(merged(), "7 for 5000");
  now_ms += 1000;
  EXPECT_EQ(merged(), "4 for 4000");
  now_ms += 4000;
  EXPECT_EQ(merged(), "nil");
}

TEST_F(StringCounters, ARenewalKeepsOnlyWhatItSaw) {
  set(kWest, "0", 1000);
  incr(kWest, 3);
  heal();
  expire(kEast, 9000);
  incr(kWest, 10);
  now_ms += 2000;
  EXPECT_EQ(incr(kWest, 100), 100);
  EXPECT_EQ(merged(), "103 for 7000");
}

TEST_F(StringCounters, ARenewalOutlastsTheWindowsOfAnotherSite) {
  incr(kEast, 100);
  incr(kWest, 10);
  heal();
  expire(kWest, 1000);
  heal();
  expire(kEast, 9000);
  for (int window = 0; window < 4; ++window) {
    now_ms += 1000;
    EXPECT_EQ(incr(kWest, 1), 1);
    expire(kWest, 1000);
    CounterSites healed = *this;
    healed.heal();
    EXPECT_EQ(healed.get(kWest), "111 for 1000");
  }
}

TEST_F(StringCounters, AnIncrementTakesATtlThatArrivesInTime) {
  incr(kEast, 1);
  heal();
  incr(kWest, 1);
  expire(kEast, 1000);
  EXPECT_EQ(merged(), "2 for 1000");
  const CounterSites raced = *this;
  now_ms += 1000;
  EXPECT_EQ(get(kEast), "1");

  static_cast<CounterSites&>(*this) = raced;
  EXPECT_EQ(incr(kEast, 1), 3);
  now_ms += 1000;
  EXPECT_EQ(merged(), "nil");
}

TEST_F(StringCounters, OverflowIsRefusedInASiteAndShownAfterAMerge) {
  incr(kEast, INT64_MAX);
  EXPECT_EQ(change(kEast, StringCall::kIncrement, 1).code, OutcomeCode::kOverflow);
  incr(kWest, 2);
  EXPECT_EQ(merged(), "9223372036854775809");
  EXPECT_EQ(change(kEast, StringCall::kIncrement, 1).code, OutcomeCode::kNotAnInteger);
}

TEST_F(StringCounters, OneSiteRoundsLikeAnExactCounter) {
  CounterSites exact;
  exact.is_exact = true;
  for (const char* by : {"0.1", "5e3", "1e-17", "-0.3", "1e25", "0.7", "-1e25", "3.3"}) {
    EXPECT_EQ(change(kEast, StringCall::kIncrementByFloat, 0, by).value,
              exact.change(kEast, StringCall::kIncrementByFloat, 0, by).value);
    EXPECT_EQ(get(kEast), exact.get(kEast));
  }
}

TEST_F(StringCounters, ChangingTheOptionKeepsTheValue) {
  is_exact = true;
  incr(kEast, 1);
  heal();
  is_exact = false;
  incr(kEast, 2);
  incr(kWest, 4);
  heal();
  incr(kWest, 8);
  is_exact = true;
  EXPECT_EQ(incr(kEast, 16), 23);
  EXPECT_EQ(merged(), "31");
}

TEST_F(StringCounters, AFlushRemovesSumsThatContinueAcrossIt) {
  incr(kEast, 100);
  const Stamp flush = last_stamp;
  incr(kEast, 1);
  incr(kWest, 2);
  heal();
  State state = keys[kEast].full_state();
  apply_flush(state, flush);
  keys[kEast] = StagedKey(state);
  EXPECT_EQ(get(kEast), "2");
}

TEST_F(StringCounters, TheSizeFollowsTheWriters) {
  for (int window = 0; window < 1000; ++window, now_ms += 1000) {
    window % 2 == 0 ? set(kEast, "0", 1000, /*if_absent=*/true) : void();
    set(kWest, "0", 1000, /*if_absent=*/true);
    for (const size_t site : {kEast, kWest, kEast, kWest}) {
      incr(site, 1);
      site == kEast ? expire(site, 1000) : void();
    }
  }
  heal();
  EXPECT_LT(bytes(), 300U);
}

TEST_F(StringCounters, RetiredWritersAreFoldedAway) {
  for (int restart = 0; restart < 50; ++restart) {
    ++restarts[restart % 2];
    incr(restart % 2, 1);
  }
  heal();
  EXPECT_TRUE(needs_folding(keys[0].head()));
  heal_and_fold();
  heal_and_fold();
  EXPECT_EQ(merged(), "50");
  EXPECT_FALSE(needs_folding(keys[0].head()));
  EXPECT_LT(bytes(), 200U);
}

TEST_F(StringCounters, AWriterInUseCarriesNoFoldedSum) {
  incr(kWest, 1);
  incr(2, 10);
  ++restarts[2];
  heal();
  fold({keys[0].head().context, {actor(0), actor(1), actor(2)}, now_ms});
  incr(kWest, 100);
  EXPECT_EQ(merged(), "111");
}

TEST_F(StringCounters, AFoldedWriterMayReturnWithItsMigratedKey) {
  for (restarts[kEast] = 0; restarts[kEast] < 3; ++restarts[kEast]) {
    incr(kEast, 10);
  }
  heal_and_fold();
  for (restarts[kEast] = 0; restarts[kEast] < 3; ++restarts[kEast]) {
    incr(kEast, 1);
  }
  EXPECT_EQ(merged(), "33");
  heal_and_fold();
  EXPECT_EQ(merged(), "33");
}

/// The parameter says whether collections are paged.
class ElementCounters : public testing::TestWithParam<bool>, protected CounterSites {
 protected:
  ElementCounters() {
    paging = GetParam() ? PagingLimits{.elements_min = 2, .pages = {128, 4}} : paging;
  }
  std::string merged(const Words& read = {"HGETALL", "k"}) {
    heal();
    EXPECT_EQ(ask(kEast, read), ask(kWest, read));
    return ask(kEast, read);
  }
  void add(size_t site, const std::string& field, int by) {
    ask(site, {"HINCRBY", "k", field, std::to_string(by)});
  }
  void expire_field(size_t site, uint64_t ttl_ms) {
    ask(site, {"HPEXPIREAT", "k", std::to_string(now_ms + ttl_ms), "FIELDS", "1", "f"});
  }
};
INSTANTIATE_TEST_SUITE_P(, ElementCounters, testing::Bool());

TEST_P(ElementCounters, RanksFollowTheMergedScores) {
  ask(kEast, {"ZADD", "k", "5", "plain"});
  for (const size_t site : {kEast, kWest}) {
    EXPECT_EQ(ask(site, {"ZINCRBY", "k", "3", "both"}), "3");
  }
  ask(kWest, {"ZINCRBY", "k", "4", "west"});
  EXPECT_EQ(merged({"ZRANGE", "k", "0", "-1", "WITHSCORES"}), "west 4 plain 5 both 6");
  EXPECT_EQ(ask(kEast, {"ZREMRANGEBYSCORE", "k", "6", "6"}), "1");
  ask(kWest, {"ZINCRBY", "k", "0.5", "both"});
  EXPECT_EQ(merged({"ZRANGE", "k", "0", "-1", "WITHSCORES"}), "both 0.5 west 4 plain 5");
}

TEST_P(ElementCounters, AnEmptiedCollectionIsGoneAndItsResetsAreRemoved) {
  add(kEast, "f", 1);
  add(kEast, "g", 1);
  EXPECT_EQ(ask(kEast, {"HDEL", "k", "f", "g"}), "2");
  EXPECT_EQ(get(kEast), "nil");
  EXPECT_EQ(ask(kEast, {"HLEN", "k"}), "0");
  heal_and_fold();
  EXPECT_EQ(bytes(), 0U);
}

TEST_P(ElementCounters, AnOldWindowDoesNotReturn) {
  for (const size_t ended : {kEast, kWest}) {
    del(kEast);
    heal();
    for (const size_t site : {kEast, kWest}) {
      add(site, "f", site == ended ? 10 : 1);
      add(site, site == ended ? "old" : "new", 1);
      expire(site, site == ended ? 1000 : 9000);
    }
    now_ms += 2000;
    EXPECT_EQ(merged({"HMGET", "k", "f", "old", "new"}), "1 nil 1");
    add(ended, "f", 1);
    EXPECT_EQ(merged({"HMGET", "k", "f", "old", "new"}), "2 nil 1");
    now_ms += 7000;
    EXPECT_EQ(merged(), "");
  }
}

TEST_P(ElementCounters, ARenewalKeepsWhatAnotherSiteFoundExpired) {
  add(kWest, "f", 10);
  add(kEast, "e", 20);
  heal();
  expire(kWest, 1000);
  heal();
  expire(kWest, 9000);
  now_ms += 2000;
  add(kEast, "g", 1);
  expire(kEast, 5000);
  EXPECT_EQ(merged(), "f 10 e 20 g 1");
}

TEST_P(ElementCounters, ARecreatedCollectionDoesNotInheritAnUnseenTtl) {
  add(kEast, "f", 1);
  add(kEast, "g", 1);
  heal();
  expire(kWest, 1000);
  ask(kEast, {"HDEL", "k", "f"});
  ask(kEast, {"HDEL", "k", "g"});
  add(kEast, "new", 1);
  now_ms += 2000;
  EXPECT_EQ(merged(), "new 1");
}

TEST_P(ElementCounters, ARecreatedCollectionTakesATtlFromAfterItsDeletion) {
  add(kEast, "f", 1);
  del(kEast);
  heal();
  add(kEast, "f", 1);
  expire(kEast, 1000);
  add(kWest, "f", 1);
  heal();
  add(kWest, "f", 1);
  now_ms += 1000;
  EXPECT_EQ(merged(), "");
}

TEST_P(ElementCounters, ARenewalWithoutCopiesOutlastsTheWindowsOfAnotherSite) {
  for (int other = 0; other < 40; ++other) {
    add(kEast, std::to_string(other), 1);
  }
  add(kEast, "f", 1000);
  add(kWest, "f", 100);
  heal();
  expire(kEast, 1000);
  heal();
  expire(kEast, 9000);
  for (int window = 0; window < 4; ++window) {
    now_ms += 1000;
    add(kWest, "f", 1);
    expire(kWest, 1000);
    EXPECT_EQ(ask(kWest, {"HGET", "k", "f"}), "1");
    CounterSites healed = *this;
    healed.heal();
    EXPECT_EQ(healed.ask(kEast, {"HINCRBY", "k", "f", "10"}), "1111") << "window " << window;
  }
}

TEST_P(ElementCounters, ShortWindowsLeaveAMarkerThatAPurgeCanUse) {
  for (int window = 0; window < 100; ++window, now_ms += 100) {
    add(kEast, std::to_string(window), 1);
    expire(kEast, 100);
  }
  EXPECT_NE(ExpiryTimes(keys[kEast].full_state()).last_passed_expiry_ms(now_ms - 5000), 0U);
}

TEST_P(ElementCounters, ANewWindowStartsAtZero) {
  for (int window = 0; window < 300; ++window, now_ms += 1000) {
    EXPECT_EQ(ask(kEast, {"HINCRBY", "k", "f", "1"}), "1");
    expire(kEast, 1000);
    EXPECT_EQ(ask(kEast, {"HINCRBY", "k", "f", "1"}), "2");
  }
  EXPECT_LE(keys[kEast].full_state().siblings.size(), 7U);  // Of the first and last windows.
}

TEST_P(ElementCounters, EachFieldWindowEndsAtItsOwnTime) {
  add(kEast, "f", 3);
  expire_field(kEast, 5000);
  add(kWest, "f", 4);
  expire_field(kWest, 1000);
  add(kWest, "f", 4);
  EXPECT_EQ(merged(), "f 11");
  now_ms += 1000;
  EXPECT_EQ(merged(), "f 3");
  now_ms += 4000;
  EXPECT_EQ(merged({"HLEN", "k"}), "0");
  EXPECT_EQ(ask(kWest, {"HINCRBY", "k", "f", "1"}), "1");
  EXPECT_EQ(merged({"HTTL", "k", "FIELDS", "1", "f"}), "-1");
}

TEST_P(ElementCounters, AWindowThatEndedInBothSitesDoesNotReturn) {
  add(kEast, "f", 10);
  expire(kEast, 1000);
  heal();
  add(kEast, "f", 100);
  expire(kEast, 1500);
  now_ms += 2000;
  add(kWest, "f", 1);
  expire(kWest, 9000);
  EXPECT_EQ(merged(), "f 1");
}

TEST_P(ElementCounters, AnIncrementThatSurvivesADeletionKeepsItsTtl) {
  add(kEast, "f", 10);
  expire(kEast, 1000);
  heal();
  add(kEast, "f", 1);
  del(kWest);
  EXPECT_EQ(merged(), "f 1");
  now_ms += 1000;
  EXPECT_EQ(merged(), "");
}

TEST_P(ElementCounters, ARenewalKeepsTheOldWindowOfAWriterThatStartedAgain) {
  add(kWest, "f", 10);
  expire(kWest, 1000);
  heal();
  expire(kEast, 9000);
  for (int window = 0; window < 3; ++window) {
    now_ms += 1000;
    add(kWest, "f", 1);
    expire(kWest, 1000);
  }
  EXPECT_EQ(merged(), "f 11");
}

TEST_P(ElementCounters, ARenewalKeepsConcurrentValuesButNotConcurrentCounters) {
  ask(kWest, {"HSET", "k", "a", "1", "b", "2"});
  add(kWest, "f", 10);
  expire(kWest, 1000);
  heal();
  expire(kEast, 9000);
  ask(kWest, {"HSET", "k", "plain", "v"});
  add(kWest, "new", 1);
  add(kWest, "f", 1);
  now_ms += 1000;
  // A large collection has no copy of what the renewal saw, so it keeps the writer's whole sum.
  EXPECT_EQ(merged({"HMGET", "k", "f", "plain", "new"}), GetParam() ? "11 v nil" : "10 v nil");
}

TEST_P(ElementCounters, APurgeKeepsTheResetOfALiveCounter) {
  add(kWest, "f", 10);
  heal();
  del(kEast);
  add(kEast, "g", 1);
  expire(kEast, 1000);
  now_ms += 2000;
  add(kWest, "f", 1);
  EXPECT_EQ(merged(), "f 1");
  coverage = ReadCoverage::kQuorum;
  add(kEast, "h", 1);
  EXPECT_EQ(merged(), "f 1 h 1");
}

TEST_P(ElementCounters, AFieldsValueAndItsIncrementsHaveSeparateTtls) {
  ask(kEast, {"HSET", "k", "f", "10"});
  expire_field(kEast, 1000);
  now_ms += 2000;
  add(kWest, "f", 1);
  EXPECT_EQ(merged(), "f 1");
  expire_field(kWest, 1000);
  EXPECT_EQ(merged(), "f 1");
  ask(kWest, {"HSET", "k", "f", "500"});
  add(kEast, "f", 1);
  EXPECT_EQ(merged(), "f 501");
  now_ms += 1000;
  EXPECT_EQ(merged(), "f 500");
}

TEST_P(ElementCounters, AnExpiredFieldIsRetiredOnce) {
  add(kEast, "f", 1);
  expire_field(kEast, 1000);
  add(kWest, "f", 1);
  heal();
  now_ms += 1000;
  Operation retire;
  retire.kind = OpKind::kModify;
  retire.modification = Modification::kRemoveExpiredFields;
  retire.flags = op_flag::kOnlyRetire;
  retire.expired_by_ms = now_ms;
  EXPECT_TRUE(run(kEast, retire).applied);
  EXPECT_FALSE(run(kEast, retire).applied);
  EXPECT_EQ(merged(), "");
}

/// A rate limiter's counter in one of its forms.
struct CounterWindow : CounterSites {
  enum Form : uint8_t { kString, kHash, kSortedSet, kField };

  std::string value(size_t site) {
    const std::string text =
        form == kString ? get(site) : ask(site, {form == kSortedSet ? "ZSCORE" : "HGET", "k", "f"});
    EXPECT_EQ(text == "nil", get(site) == "nil");
    return text.substr(0, text.find(' '));
  }
  void renew(size_t site) {
    form == kField
        ? void(ask(site, {"HPEXPIREAT", "k", std::to_string(now_ms + 2500), "FIELDS", "1", "f"}))
        : expire(site, 2500);
  }
  void hit(size_t site, int64_t by) {
    const bool is_new = value(site) == "nil";
    form == kString
        ? void(incr(site, by))
        : void(ask(site, form == kSortedSet ? Words{"ZINCRBY", "k", std::to_string(by), "f"}
                                            : Words{"HINCRBY", "k", "f", std::to_string(by)}));
    is_new ? renew(site) : void();
  }

  Form form = kString;
};

// CounterModel checks strings against the rule, so they can serve as the reference here.
TEST(CounterWindows, CollectionsFollowStringsThroughAnOutage) {
  using enum CounterWindow::Form;
  const auto history = [](CounterWindow::Form form, uint32_t seed) {
    std::mt19937 random(seed);
    CounterWindow window;
    window.form = form;
    std::string seen;
    for (int step = 0; step < 16; ++step, ++window.now_ms) {
      const size_t site = random() % 2;
      const size_t choice = random() % 12;
      choice < 5    ? window.hit(site, int64_t{1} << step)
      : choice < 8  ? window.renew(site)
      : choice < 11 ? void(window.now_ms += 1000)
                    : window.del(site);
      if (step < 4) {
        window.heal();
      }
      CounterWindow healed = window;
      healed.heal();
      seen += "action " + std::to_string(choice) + " in " + std::to_string(site) + ":";
      for (int second = 0; second < 4; ++second, healed.now_ms += 1000) {
        seen += " " + healed.value(0);
      }
      seen += "\n";
    }
    return seen;
  };
  for (const auto form : {kHash, kSortedSet, kField}) {
    for (uint32_t seed = 0; seed < 400 && !HasFailure(); ++seed) {
      EXPECT_EQ(history(form, seed), history(kString, seed)) << int{form} << ", seed " << seed;
    }
  }
}

// With more than 32 live counters, EXPIRE does not record the sums that it has seen.
TEST(CounterWindows, ALargeCollectionKeepsWhatEitherSiteShows) {
  const auto sum = [](CounterWindow& window, size_t site) {
    const std::string text = window.ask(site, {"HGET", "k", "f"});
    return text == "nil" ? 0 : std::stoll(text);
  };
  for (uint32_t seed = 0; seed < 500 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    CounterWindow window;
    window.form = CounterWindow::kHash;
    for (int other = 0; other < 33; ++other) {
      window.ask(0, {"HINCRBY", "k", std::to_string(other), "1"});
    }
    for (int step = 0; step < 20; ++step, ++window.now_ms) {
      const size_t site = random() % 4 == 0 ? 1 : 0;
      if (step >= 3 && random() % 2 == 0) {
        window.now_ms += 1000;
        continue;
      }
      if (random() % 3 != 0) {
        window.ask(site, {"HINCRBY", "k", "f", std::to_string(int64_t{1} << step)});
      }
      window.renew(site);
      if (step < 3) {
        window.heal();
      }
    }
    const int64_t shown = sum(window, 0) | sum(window, 1);
    window.heal();
    const int64_t merged = sum(window, 0);
    EXPECT_EQ(shown & ~merged, 0);
    for (int write = 0; write < 4; ++write) {
      const size_t site = random() % 2;
      random() % 3 == 0 ? window.renew(site) : void(window.ask(site, {"HINCRBY", "k", "f", "0"}));
      window.heal();
      EXPECT_EQ(sum(window, 0), merged);
    }
  }
}

/// Runs operations on CounterSites, and on a model in which every replica has the set of operations
/// that it has seen. Each increment is a separate bit of the counter's value.
class CounterModel {
 public:
  enum class Action : uint8_t {
    kIncrement,
    kSet,
    kDelete,
    kExpireSoon,
    kExpireLate,
    kReceive,  // Merges the state of the next replica.
    kWait,
    kPersist,
    kRestart,
    kFoldStep,
  };

  CounterModel(uint8_t type, bool is_paged, size_t sites) : type_(type), site_count_(sites) {
    sites_.paging = is_paged ? PagingLimits{.elements_min = 2, .pages = {128, 4}} : PagingLimits{};
  }

  /// A collection has several counters, of which `name` selects one.
  void apply(Action action, size_t site, size_t name = 0) {
    using enum Action;
    switch (action) {
      case kIncrement:
        return increment(site, name);
      case kSet:
      case kDelete:
        return reset(site, name, action == kDelete);
      case kExpireSoon:
      case kExpireLate:
      case kPersist:
        return renew(site, action == kPersist ? 0 : action == kExpireSoon ? 1000 : 2500);
      case kReceive:
        return receive(site, (site + 1) % site_count_);
      case kWait:
        sites_.now_ms += 1000;
        return;
      case kRestart:
        ++sites_.restarts[site];
        return;
      case kFoldStep:
        return fold_step();
    }
  }

  void receive(size_t site, size_t from) {
    sites_.receive(site, sites_.keys[from].full_state());
    seen_[site] |= seen_[from];
  }

  /// Compares the value that the replica shows with the model.
  testing::AssertionResult agrees(size_t site) {
    for (size_t name = 0; name < (type_ == kTypeString ? 1 : kNames); ++name) {
      const auto [least, most] = counted(site, name);
      const uint64_t shown = shown_bits(site, name);
      if ((shown & least) != least || (shown & ~most) != 0) {
        return testing::AssertionFailure() << "site " << site << " shows " << std::hex << shown
                                           << " instead of " << least << " to " << most;
      }
    }
    if (!sites_.keys[site].is_large()) {
      return testing::AssertionSuccess();
    }
    CounterSites packed = sites_;
    packed.keys[site] = StagedKey(sites_.keys[site].full_state());
    const bool is_hash = type_ == kTypeHash;
    for (const Words& read :
         {Words{is_hash ? "HLEN" : "ZCARD", "k"},
          is_hash ? Words{"HGETALL", "k"} : Words{"ZRANGE", "k", "0", "-1", "WITHSCORES"}}) {
      if (sites_.ask(site, read) != packed.ask(site, read)) {
        return testing::AssertionFailure() << "the indexes disagree about " << read.front();
      }
    }
    return testing::AssertionSuccess();
  }

  State state(size_t site) const { return sites_.keys[site].full_state(); }
  uint64_t now_ms() const { return sites_.now_ms; }
  bool is_full() const { return events_.size() >= 50; }

  static constexpr size_t kNames = 3;
  /// If set, any increment of a collection may expire, but no write may change what else it shows.
  bool expires_collections = false;

 private:
  /// An increment has one expiry time. A reset or a renewal has a bit for each event that it saw.
  struct Event {
    Action action = Action::kIncrement;
    size_t name = 0;
    CounterTtl ttl = {};
    uint64_t seen = 0;
    uint64_t renewed = 0;  // The increments that had not expired.
  };

  void record(size_t site, Event event) {
    seen_[site] |= uint64_t{1} << events_.size();
    events_.push_back(std::move(event));
  }
  static bool includes(uint64_t events, size_t event) { return (events >> event & 1) != 0; }
  bool has_seen(size_t site, size_t event) const { return includes(seen_[site], event); }

  /// Returns the expiry times that an increment may have, or none if it was reset. The last
  /// one is that of the latest renewal. Only if a TTL change has found the increment expired may an
  /// earlier renewal, which that change had not seen, keep it.
  std::vector<uint64_t> expiries_of(size_t site, size_t increment) const {
    std::optional<CounterTtl> latest;
    std::vector<uint64_t> times;
    for (size_t i = 0; i < events_.size(); ++i) {
      const Event& event = events_[i];
      if (!has_seen(site, i) || !includes(event.seen, increment)) {
        continue;
      }
      if (event.action == Action::kSet) {
        return {};
      }
      if (includes(event.renewed, increment)) {
        latest = std::max(latest.value_or(event.ttl), event.ttl);
        continue;
      }
      for (size_t other = 0; other < events_.size(); ++other) {
        if (includes(seen_[site] & ~event.seen, other) &&
            includes(events_[other].renewed, increment)) {
          times.push_back(events_[other].ttl.expire_at_ms);
        }
      }
    }
    times.push_back(latest.value_or(events_[increment].ttl).expire_at_ms);
    return times;
  }

  /// Returns the increments that must count, and those that may.
  std::pair<uint64_t, uint64_t> counted(size_t site, size_t name) const {
    const auto is_alive = [this](uint64_t at_ms) { return at_ms == 0 || at_ms > sites_.now_ms; };
    uint64_t least = 0;
    uint64_t most = 0;
    for (size_t i = 0; i < events_.size(); ++i) {
      if (has_seen(site, i) && events_[i].action == Action::kIncrement && events_[i].name == name) {
        const std::vector<uint64_t> times = expiries_of(site, i);
        least |= uint64_t{!times.empty() && is_alive(times.back())} << i;
        most |= uint64_t{std::ranges::any_of(times, is_alive)} << i;
      }
    }
    return {expires_collections ? 0 : least, most};
  }

  uint64_t shown_bits(size_t site, size_t name) {
    const std::string text =
        type_ == kTypeString
            ? sites_.get(site)
            : sites_.ask(site, {type_ == kTypeHash ? "HGET" : "ZSCORE", "k", std::to_string(name)});
    return text == "nil" ? 0 : static_cast<uint64_t>(std::stold(text));
  }

  std::array<uint64_t, kNames> all_bits(size_t site) {
    return {shown_bits(site, 0), shown_bits(site, 1), shown_bits(site, 2)};
  }

  void increment(size_t site, size_t name) {
    const int64_t bit = int64_t{1} << events_.size();
    if (type_ != kTypeString) {
      const std::string field = std::to_string(name);
      std::array<uint64_t, kNames> expected = all_bits(site);
      expected[name] |= static_cast<uint64_t>(bit);
      sites_.ask(site, type_ == kTypeHash ? Words{"HINCRBY", "k", field, std::to_string(bit)}
                                          : Words{"ZINCRBY", "k", std::to_string(bit), field});
      EXPECT_EQ(all_bits(site), expected);
      return record(site, {Action::kIncrement, name});
    }
    const CounterTtl held = string_counter_ttl(state(site), sites_.now_ms);
    const bool repeats_ttl = has_increments_without_ttl(state(site), sites_.now_ms);
    const uint64_t alive = shown_bits(site, 0) | static_cast<uint64_t>(bit);
    sites_.incr(site, bit);
    record(site, {Action::kIncrement, 0, held});
    if (repeats_ttl) {
      record_renewal(site, held, alive);
    }
  }

  void reset(size_t site, size_t name, bool deletes) {
    const bool is_whole = type_ == kTypeString || (deletes && name == 0);
    const std::string field = std::to_string(name);
    // Expired elements may have been discarded, and a concurrent renewal then keeps them.
    const uint64_t held = expires_collections
                              ? shown_bits(site, 0) | shown_bits(site, 1) | shown_bits(site, 2)
                              : seen_[site];
    if (is_whole) {
      deletes ? sites_.del(site) : sites_.set(site, "0", events_.size() % 2 * 1000);
    } else if (type_ == kTypeHash) {
      sites_.ask(site, deletes ? Words{"HDEL", "k", field} : Words{"HSET", "k", field, "0"});
    } else {
      sites_.ask(site, deletes ? Words{"ZREM", "k", field} : Words{"ZADD", "k", "0", field});
    }
    Event event{Action::kSet};
    for (size_t i = 0; i < events_.size(); ++i) {
      if (includes(held, i) && (is_whole || events_[i].name == name)) {
        event.seen |= uint64_t{1} << i;
      }
    }
    record(site, std::move(event));
  }

  void renew(size_t site, uint64_t ttl_ms) {
    if (type_ == kTypeString) {
      const uint64_t alive = shown_bits(site, 0);
      const Stamp before = sites_.last_stamp;
      sites_.expire(site, ttl_ms);
      if (sites_.last_stamp != before) {
        record_renewal(site,
                       {std::max(before, stamp_at_ms(sites_.now_ms)) + 1,
                        ttl_ms == 0 ? 0 : sites_.now_ms + ttl_ms},
                       alive);
      }
    } else if (expires_collections) {
      const std::array<uint64_t, kNames> before = all_bits(site);
      if (type_ == kTypeHash && ttl_ms != 0 && events_.size() % 2 == 0) {
        sites_.ask(site,
                   {"HPEXPIREAT", "k", std::to_string(now_ms() + ttl_ms), "FIELDS", "1", "1"});
      } else {
        sites_.expire(site, ttl_ms);
      }
      EXPECT_EQ(all_bits(site), before);
    }
  }

  void record_renewal(size_t site, const CounterTtl& ttl, uint64_t alive) {
    record(site, {Action::kExpireLate, 0, ttl, seen_[site], alive});
  }

  /// Takes one step of CounterFolder, so that other operations come between them.
  void fold_step() {
    const size_t step = fold_steps_++ % 6;
    if (step == 0) {
      stable_ = {sites_.keys[0].head().context, {}, sites_.now_ms};
    }
    if (step < 2) {
      receive(step + 1, 0);
    } else if (step == 2) {
      stable_.in_use = {sites_.actor(0), sites_.actor(1), sites_.actor(2)};
    } else if (step < 5) {
      receive(0, step - 2);
    } else {
      sites_.fold(stable_);
    }
  }

  uint8_t type_;
  size_t site_count_;
  CounterSites sites_;
  std::vector<Event> events_;
  std::array<uint64_t, 3> seen_ = {};
  size_t fold_steps_ = 0;
  StableWrites stable_;
};

/// Tries every sequence of `depth` operations in two sites.
bool holds_from(const CounterModel& model, int depth) {
  using Action = CounterModel::Action;
  for (size_t choice = 0; depth > 0 && choice <= 2 * static_cast<size_t>(Action::kWait); ++choice) {
    CounterModel next = model;
    next.apply(static_cast<Action>(choice / 2), choice % 2);
    CounterModel healed = next;
    healed.receive(0, 1);
    const testing::AssertionResult result = healed.agrees(0);
    EXPECT_TRUE(result);
    if (!result || !holds_from(next, depth - 1)) {
      ADD_FAILURE() << "after action " << choice / 2 << " in site " << choice % 2;
      return false;
    }
  }
  return true;
}

TEST(CounterSmallWorlds, EveryShortHistoryFollowsTheRule) {
  CounterModel model(kTypeString, /*is_paged=*/false, 2);
  model.apply(CounterModel::Action::kIncrement, 0);
  model.receive(1, 0);
  EXPECT_TRUE(holds_from(model, 5));
}

class CounterHistories : public testing::TestWithParam<std::pair<uint8_t, bool>> {};
INSTANTIATE_TEST_SUITE_P(, CounterHistories,
                         testing::Values(std::pair(kTypeString, false), std::pair(kTypeHash, false),
                                         std::pair(kTypeHash, true),
                                         std::pair(kTypeSortedSet, false),
                                         std::pair(kTypeSortedSet, true)));

TEST_P(CounterHistories, FollowTheRuleAndMergeInAnyOrder) {
  using enum CounterModel::Action;
  constexpr std::array kActions = {
      kIncrement, kIncrement, kIncrement, kIncrement, kIncrement, kRestart,    kRestart,
      kRestart,   kFoldStep,  kFoldStep,  kFoldStep,  kFoldStep,  kReceive,    kReceive,
      kReceive,   kSet,       kDelete,    kWait,      kPersist,   kExpireSoon, kExpireLate};
  const auto [type, is_paged] = GetParam();
  for (uint32_t seed = 0; seed < (type == kTypeString ? 500U : 100U) && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    CounterModel model(type, is_paged, 3);
    model.expires_collections = type != kTypeString && seed % 4 != 0;
    while (!model.is_full()) {
      const size_t site = random() % 3;
      const CounterModel::Action action = kActions[random() % kActions.size()];
      model.apply(action, site, type == kTypeString ? 0 : random() % CounterModel::kNames);
      ASSERT_TRUE(model.agrees(action == kFoldStep ? 0 : site));

      const State a = model.state(0);
      const State b = model.state(1);
      const State c = model.state(2);
      ASSERT_EQ(merge(a, a), a);
      ASSERT_EQ(merge(a, b), merge(b, a));
      // merge() names two exceptions to associativity, which concern only the TTL of other
      // siblings.
      const auto records = [](State state) {
        erase_siblings(state, [](const Sibling& one) { return one.type == kTypeExpiryMarker; });
        for (Sibling& sibling : state.siblings) {
          sibling.expire_at_ms = sibling.ttl_stamp = 0;
        }
        return state;
      };
      ASSERT_EQ(records(merge(merge(a, b), c)), records(merge(a, merge(b, c))));
    }
  }
}

}  // namespace
}  // namespace kindred::types

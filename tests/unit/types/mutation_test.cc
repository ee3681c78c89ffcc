#include "replication/types/mutation.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>

#include "tests/unit/types/keys.h"

namespace kindred {

using namespace types;

namespace {

using namespace mutation_test;

Operation with_flags(Operation operation, unsigned flags) {
  operation.flags = static_cast<OpFlags>(flags);
  return operation;
}

TEST(Winner, IsTheHighestDotAlive) {
  EXPECT_EQ(winner(missing(), kNowMs), nullptr);
  EXPECT_EQ(winner(expired("x"), kNowMs), nullptr);
  const State state = siblings();
  ASSERT_NE(winner(state, kNowMs), nullptr);
  EXPECT_EQ(winner(state, kNowMs)->value.bytes(), "9");
  EXPECT_EQ(winner(state, kNowMs - 10)->value.bytes(), "100");
}

TEST(Set, IfAbsentAndIfPresent) {
  struct Case {
    unsigned flags;
    State before;
    bool applied;
  };
  const Case cases[] = {
      {op_flag::kIfAbsent, missing(), true},      {op_flag::kIfAbsent, live("o"), false},
      {op_flag::kIfAbsent, expired("o"), true},   {op_flag::kIfAbsent, siblings(), false},
      {op_flag::kIfPresent, missing(), false},    {op_flag::kIfPresent, live("o"), true},
      {op_flag::kIfPresent, expired("o"), false}, {op_flag::kIfPresent, siblings(), true},
  };
  for (const Case& one : cases) {
    const Written result =
        run(with_flags(modification(Modification::kSet, "new"), one.flags), one.before);
    EXPECT_EQ(result.outcome.applied, one.applied);
    EXPECT_EQ(result.effect, one.applied ? Effect::kWritten : Effect::kNothing);
    EXPECT_FALSE(result.outcome.has_value);
  }
}

TEST(Set, ReturnsTheOldValueAlsoIfItIsRefused) {
  const unsigned refused = op_flag::kIfAbsent | op_flag::kReturnOld;
  Written result = run(with_flags(modification(Modification::kSet, "new"), refused), live("old"));
  EXPECT_EQ(result.effect, Effect::kNothing);
  EXPECT_EQ(result.outcome.value.bytes(), "old");
  EXPECT_TRUE(result.outcome.has_value);
  EXPECT_TRUE(result.outcome.value.is_owned());
  result = run(with_flags(modification(Modification::kSet, "new"), refused), missing());
  EXPECT_EQ(result.effect, Effect::kWritten);
  EXPECT_FALSE(result.outcome.has_value);
  result =
      run(with_flags(modification(Modification::kSet, "new"), op_flag::kReturnOld), siblings());
  EXPECT_EQ(result.outcome.value.bytes(), "9");
  EXPECT_EQ(result.value.bytes(), "new");
}

TEST(Set, KeepsOrReplacesTheExpiry) {
  Operation keep = with_flags(modification(Modification::kSet, "new"), op_flag::kKeepExpiry);
  EXPECT_EQ(run(keep, live("o", kExpiresMs)).expire_at_ms, kExpiresMs);
  EXPECT_EQ(run(keep, missing()).expire_at_ms, 0U);
  Operation plain = with_flags(modification(Modification::kSet, "new"), op_flag::kReturnOld);
  EXPECT_EQ(run(plain, live("o", kExpiresMs)).expire_at_ms, 0U);
  plain.expire_at_ms = kNowMs + 5;
  EXPECT_EQ(run(plain, live("o")).expire_at_ms, kNowMs + 5);
}

TEST(Set, WithAPastExpiryDeletes) {
  Operation past = with_flags(modification(Modification::kSet, "new"), op_flag::kReturnOld);
  past.expire_at_ms = kNowMs;
  Written result = run(past, live("old"));
  EXPECT_EQ(result.effect, Effect::kDeleted);
  EXPECT_TRUE(result.outcome.applied);
  EXPECT_EQ(result.outcome.value.bytes(), "old");
  result = run(past, missing());
  EXPECT_EQ(result.effect, Effect::kNothing);
  EXPECT_TRUE(result.outcome.applied) << "Redis answers OK";
}

TEST(Set, ReplacesAnyTypeUnlessItsValueIsAskedFor) {
  EXPECT_EQ(run(modification(Modification::kSet, "new"), of_unknown_type()).effect,
            Effect::kWritten);
  EXPECT_EQ(run(with_flags(modification(Modification::kSet, "new"), op_flag::kReturnOld),
                of_unknown_type())
                .outcome.code,
            OutcomeCode::kWrongType);
}

TEST(Delete, CountsWhatWasAlive) {
  for (const State& gone : {missing(), expired("x")}) {
    const Written result = run(modification(Modification::kDelete), gone);
    EXPECT_EQ(result.effect, Effect::kNothing);
    EXPECT_EQ(result.outcome.integer, 0);
    EXPECT_FALSE(result.outcome.applied);
  }
  for (const State& held : {live("x"), siblings(), of_unknown_type()}) {
    const Written result = run(modification(Modification::kDelete), held);
    EXPECT_EQ(result.effect, Effect::kDeleted);
    EXPECT_EQ(result.outcome.integer, 1);
    EXPECT_TRUE(result.outcome.applied);
    EXPECT_FALSE(result.outcome.has_value);
  }
}

TEST(GetDelete, ReturnsTheWinner) {
  EXPECT_FALSE(run(modification(StringCall::kGetDelete), missing()).outcome.has_value);
  const Written result = run(modification(StringCall::kGetDelete), siblings());
  EXPECT_EQ(result.effect, Effect::kDeleted);
  EXPECT_EQ(result.outcome.value.bytes(), "9");
  EXPECT_EQ(run(modification(StringCall::kGetDelete), of_unknown_type()).outcome.code,
            OutcomeCode::kWrongType);
}

TEST(Append, JoinsAndKeepsTheExpiry) {
  const Written result = run(modification(StringCall::kAppend, "!"), live("hey", kExpiresMs));
  EXPECT_EQ(result.effect, Effect::kWritten);
  EXPECT_EQ(result.value.bytes(), "hey!");
  EXPECT_EQ(result.outcome.integer, 4);
  EXPECT_EQ(result.expire_at_ms, kExpiresMs);
  EXPECT_EQ(run(modification(StringCall::kAppend, "!"), missing()).value.bytes(), "!");
  EXPECT_EQ(run(modification(StringCall::kAppend, "!"), expired("x")).value.bytes(), "!");
  EXPECT_EQ(run(modification(StringCall::kAppend, "!"), siblings()).value.bytes(), "9!");
}

TEST(Append, StopsAtTheLimit) {
  EXPECT_EQ(run(modification(StringCall::kAppend, "cd"), live("ab"), 4).outcome.integer, 4);
  EXPECT_EQ(run(modification(StringCall::kAppend, "cd"), live("ab"), 3).outcome.code,
            OutcomeCode::kTooLong);
}

TEST(SetRange, PatchesAndPads) {
  Written result = run(modification(StringCall::kSetRange, "XY", 1), live("hello", kExpiresMs));
  EXPECT_EQ(result.value.bytes(), "hXYlo");
  EXPECT_EQ(result.outcome.integer, 5);
  EXPECT_EQ(result.expire_at_ms, kExpiresMs);
  result = run(modification(StringCall::kSetRange, "z", 7), live("hXYlo"));
  EXPECT_EQ(result.value.bytes(), std::string_view("hXYlo\0\0z", 8));
  EXPECT_EQ(result.outcome.integer, 8);
  result = run(modification(StringCall::kSetRange, "ab", 2), missing());
  EXPECT_EQ(result.value.bytes(), std::string_view("\0\0ab", 4));
  EXPECT_EQ(run(modification(StringCall::kSetRange, "0", 1), siblings()).value.bytes(), "90");
}

TEST(SetRange, AnEmptyValueWritesNothing) {
  Written result = run(modification(StringCall::kSetRange, "", 10), live("hello"));
  EXPECT_EQ(result.effect, Effect::kNothing);
  EXPECT_EQ(result.outcome.integer, 5);
  result = run(modification(StringCall::kSetRange, "", 5), missing());
  EXPECT_EQ(result.effect, Effect::kNothing);
  EXPECT_EQ(result.outcome.integer, 0);
  EXPECT_EQ(run(modification(StringCall::kSetRange, "", 536870912), live("x")).outcome.code,
            OutcomeCode::kOk);
}

TEST(SetRange, RefusesBadOffsets) {
  EXPECT_EQ(call({"SETRANGE", "k", "-1", "a"}, live("x")).reply(), "-ERR offset is out of range");
  EXPECT_EQ(call({"SETRANGE", "k", "-1", ""}, missing()).reply(), "-ERR offset is out of range");
  EXPECT_EQ(run(modification(StringCall::kSetRange, "ab", 536870911), live("x")).outcome.code,
            OutcomeCode::kTooLong);
  EXPECT_EQ(run(modification(StringCall::kSetRange, "a", INT64_MAX), missing()).outcome.code,
            OutcomeCode::kTooLong);
}

struct ExpireCase {
  redis_commands::Words options;
  uint64_t before_ms;  // The previous expiry time, or 0 for none.
  uint64_t wanted_ms;
  bool applied;
};

TEST(Expire, HonoursItsConditions) {
  const uint64_t sooner = kExpiresMs - 50'000;
  const uint64_t later = kExpiresMs + 100'000;
  const ExpireCase cases[] = {
      {{}, 0, later, true},
      {{}, kExpiresMs, sooner, true},
      {{"GT"}, 0, later, false},
      {{"LT"}, 0, later, true},
      {{"NX"}, 0, later, true},
      {{"XX"}, 0, later, false},
      {{"GT"}, kExpiresMs, sooner, false},
      {{"GT"}, kExpiresMs, kExpiresMs, false},
      {{"GT"}, kExpiresMs, later, true},
      {{"LT"}, kExpiresMs, sooner, true},
      {{"LT"}, kExpiresMs, kExpiresMs, false},
      {{"LT"}, kExpiresMs, later, false},
      {{"NX"}, kExpiresMs, later, false},
      {{"XX"}, kExpiresMs, sooner, true},
      {{"GT", "XX"}, 0, later, false},
  };
  for (const ExpireCase& one : cases) {
    redis_commands::Words words = {"PEXPIREAT", "k", std::to_string(one.wanted_ms)};
    words.insert(words.end(), one.options.begin(), one.options.end());
    const Written result = call(words, live("v", one.before_ms));
    EXPECT_EQ(result.reply(), one.applied ? "1" : "0") << testing::PrintToString(words);
    EXPECT_EQ(result.effect, one.applied ? Effect::kWritten : Effect::kNothing);
    EXPECT_EQ(result.expire_at_ms, one.applied ? one.wanted_ms : one.before_ms);
  }
}

TEST(Expire, InThePastDeletesIfItsConditionHolds) {
  EXPECT_EQ(call({"PEXPIREAT", "k", "1"}, live("v")).effect, Effect::kDeleted);
  EXPECT_EQ(call({"PEXPIREAT", "k", "-1"}, live("v")).reply(), "1");
  EXPECT_EQ(call({"PEXPIREAT", "k", "1", "GT"}, live("v", kExpiresMs)).effect, Effect::kNothing);
  EXPECT_EQ(call({"PEXPIREAT", "k", "1", "LT"}, live("v", kExpiresMs)).effect, Effect::kDeleted);
}

TEST(Expire, KeepsSiblingsAndIgnoresMissingKeys) {
  const std::string at_ms = std::to_string(kExpiresMs);
  EXPECT_EQ(call({"PEXPIREAT", "k", at_ms}, siblings()).versions, 2U);
  EXPECT_EQ(call({"PEXPIREAT", "k", at_ms}, siblings()).expire_at_ms, kExpiresMs);
  EXPECT_EQ(call({"PEXPIREAT", "k", at_ms}, of_unknown_type()).effect, Effect::kWritten);
  for (const State& gone : {missing(), expired("x")}) {
    EXPECT_EQ(call({"PEXPIREAT", "k", at_ms}, gone).effect, Effect::kNothing);
    EXPECT_EQ(call({"PEXPIREAT", "k", at_ms}, gone).reply(), "0");
  }
  const redis_commands::Words getex = {"GETEX", "k", "PXAT", at_ms};
  EXPECT_EQ(call(getex, live("v")).outcome.value.bytes(), "v");
  EXPECT_EQ(call(getex, missing()).reply(), "nil");
  EXPECT_EQ(call(getex, of_unknown_type()).outcome.code, OutcomeCode::kWrongType);
}

TEST(Expire, CountsFromTheTimeOfTheClientsNode) {
  const Command commands[] = {
      {.name = "pexpire", .args = {"pexpire", "k", "1000"}, .sent_ms = kNowMs - 300},
      {.name = "getex", .args = {"getex", "k", "ex", "1"}, .sent_ms = kNowMs - 300}};
  for (const Command& command : commands) {
    std::string bytes;
    encode_command(command, &bytes);
    EXPECT_EQ(run(modification(Modification::kValueCommand, bytes), live("v")).expire_at_ms,
              kNowMs + 700);
  }
}

TEST(Persist, TakesTheExpiryAway) {
  const Written result = call({"PERSIST", "k"}, live("v", kExpiresMs));
  EXPECT_EQ(result.value.bytes(), "v");
  EXPECT_EQ(result.expire_at_ms, 0U);
  EXPECT_EQ(result.reply(), "1");
  EXPECT_EQ(call({"PERSIST", "k"}, live("v")).effect, Effect::kNothing);
  EXPECT_EQ(call({"PERSIST", "k"}, missing()).reply(), "0");
}

TEST(OtherTypes, AreNotReadAsStrings) {
  for (StringCall what : {StringCall::kAppend, StringCall::kSetRange, StringCall::kIncrement,
                          StringCall::kIncrementByFloat}) {
    EXPECT_EQ(run(modification(what, "1", 1), of_unknown_type()).outcome.code,
              OutcomeCode::kWrongType);
  }
}

TEST(StagedKey, RefusesRequestsThatItCannotRun) {
  for (const Modification what :
       {Modification::kNone, Modification::kProcedure, Modification::kCommand,
        Modification::kValueCommand, Modification::kMigrate}) {
    EXPECT_EQ(run(modification(what), live("v")).outcome.code, OutcomeCode::kStorageFailed);
  }
}

}  // namespace
}  // namespace kindred

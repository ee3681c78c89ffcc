#include <gtest/gtest.h>

#include <string>

#include "tests/unit/types/keys.h"

namespace kindred {

using namespace types;

namespace {

using namespace mutation_test;

TEST(Bitfield, GrowsTheStringAndKeepsTheExpiry) {
  const Written result = call({"SETBIT", "k", "17", "1"}, live("a", kExpiresMs));
  EXPECT_EQ(result.value.bytes(), std::string_view("a\0\x40", 3));
  EXPECT_EQ(result.expire_at_ms, kExpiresMs);
  EXPECT_EQ(result.reply(), "0");
}

TEST(Bitfield, RefusesWhatWouldBeTooLong) {
  EXPECT_EQ(call({"SETBIT", "k", "80", "1"}, missing(), 10).outcome.code, OutcomeCode::kTooLong);
  EXPECT_EQ(call({"SETBIT", "k", "80", "1"}, missing(), 11).outcome.code, OutcomeCode::kOk);
}

TEST(Bitfield, RefusesTypesThatItDoesNotKnow) {
  EXPECT_EQ(call({"SETBIT", "k", "1", "1"}, of_unknown_type()).outcome.code,
            OutcomeCode::kWrongType);
}

// The key's node does not rely on the checks of the client's node.
TEST(Bitfield, InvalidOperationsDoNothing) {
  const redis_commands::Words commands[] = {{"BITFIELD", "k", "SET", "u64", "0", "1"},
                                            {"BITFIELD", "k", "SET", "i0", "0", "1"},
                                            {"BITFIELD", "k", "SET", "i8", "0"},
                                            {"SETBIT", "k", "9223372036854775807", "1"}};
  for (const redis_commands::Words& words : commands) {
    const Written result = call(words, live("a"));
    EXPECT_EQ(result.effect, Effect::kNothing);
    EXPECT_TRUE(result.reply().starts_with("-ERR")) << testing::PrintToString(words);
  }
}

TEST(Bitfield, ResultsOfRefusedOverflowsAreNothing) {
  const redis_commands::Words words = {"BITFIELD", "k", "OVERFLOW", "FAIL", "INCRBY", "u2",
                                       "0",        "3", "INCRBY",   "u2",   "0",      "1"};
  EXPECT_EQ(call(words, missing()).reply(), "3 nil");
}

}  // namespace
}  // namespace kindred

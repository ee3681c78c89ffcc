#include "replication/types/outcome_bytes.h"

#include <gtest/gtest.h>

#include "tests/unit/peer/hex.h"
#include "tests/unit/types/keys.h"

namespace kindred::outcome_bytes_test {
namespace {

auto fields(const Outcome& of) {
  return std::tie(of.code, of.needed, of.seen, of.unmet, of.strict, of.has_value, of.applied,
                  of.is_answered, of.is_abridged, of.is_waiting, of.memory_bytes, of.effects,
                  of.integer, of.dot, of.value, of.state, of.context);
}

std::string encode(const Outcome& outcome) {
  return types::encode_logged_reply(outcome, {});
}

bool decode(std::string_view bytes, Outcome* outcome) {
  std::vector<KeyVersion> versions;
  return types::decode_logged_reply(bytes, outcome, &versions);
}

Outcome with_every_field() {
  Outcome outcome = failure(OutcomeCode::kLocksLost);
  outcome.needed = 3;
  outcome.seen = 2;
  outcome.unmet = QuorumPart::kDurable;
  outcome.strict = false;
  outcome.has_value = outcome.applied = outcome.is_answered = true;
  outcome.effects = effect::kCreated | 8;  // Version 1.0 stored that bit for SETBIT.
  outcome.is_abridged = outcome.is_waiting = true;
  outcome.memory_bytes = 300;
  outcome.integer = INT64_MIN;
  outcome.dot = {40, 4};
  outcome.value = Value::copied("value");
  outcome.state = mutation_test::siblings();
  outcome.state.floor = {5, 1};
  outcome.context = context_of_read(outcome.state);
  outcome.context.covered.add_dot(outcome.dot);
  return outcome;
}

TEST(OutcomeBytes, EveryFieldSurvives) {
  Outcome decoded;
  for (const Outcome& outcome : {with_every_field(), Outcome{}}) {
    ASSERT_TRUE(decode(encode(outcome), &decoded));
    EXPECT_TRUE(fields(decoded) == fields(outcome));
  }
}

TEST(OutcomeBytes, EventsSurviveAndAreReset) {
  Outcome outcome = with_every_field();
  Outcome decoded;
  for (const uint64_t events : {uint64_t{1} << 63 | 1, uint64_t{0}}) {
    outcome.events = events;
    ASSERT_TRUE(decode(encode(outcome), &decoded));
    EXPECT_TRUE(fields(decoded) == fields(outcome));
    EXPECT_EQ(decoded.events, events);
  }
}

TEST(OutcomeBytes, DetailsSurviveAndAreReset) {
  Outcome outcome;
  Outcome decoded;
  const auto pass = [&](const auto& detail) {
    outcome.detail = detail;
    EXPECT_TRUE(decode(encode(outcome), &decoded));
    EXPECT_EQ(decoded.detail.index(), outcome.detail.index());
    return decoded.detail_as<std::remove_cvref_t<decltype(detail)>>();
  };
  EXPECT_EQ(pass(VersionFingerprint{UINT64_MAX}).hash, UINT64_MAX);
  EXPECT_EQ(pass(ElementCount{300}).total, 300U);
  const KeyUsage usage = pass(KeyUsage{8, 9});
  EXPECT_TRUE(usage.accessed_ms == 8 && usage.frequency == 9);
  const FieldRemoval removal = pass(FieldRemoval{true, false, true});
  EXPECT_TRUE(removal.has_expired && !removal.is_emptied && removal.may_have_more);
  pass(std::monostate());
}

// Logs store these bytes, so a change needs a new format number.
TEST(OutcomeBytes, IntegerReplyHasAStableFormat) {
  Outcome outcome;
  outcome.applied = true;
  outcome.integer = -2;
  EXPECT_EQ(hex(encode(outcome)),
            "0000050000000000000000000000000000000000000000000000000000000300000000000000");
}

TEST(OutcomeBytes, MalformedInputIsRejected) {
  std::string bytes = encode(with_every_field());
  Outcome decoded;
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(decode(bytes.substr(0, size), &decoded)) << size;
  }
  EXPECT_FALSE(decode(bytes + "x", &decoded));
  bytes[0] = '\xff';  // Corrupt the outcome code.
  EXPECT_FALSE(decode(bytes, &decoded));
}

}  // namespace
}  // namespace kindred::outcome_bytes_test

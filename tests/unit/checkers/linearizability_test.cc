#include "tests/sim/checkers/linearizability.h"

#include <gtest/gtest.h>

#include <optional>
#include <vector>

namespace kindred::sim {
namespace {

using Kind = Effect::Kind;
using Verdict = LinearizabilityResult::Verdict;

constexpr uint64_t kUnknown = Call::kNever;

Effect effect(Kind kind, int64_t value, std::optional<int64_t> returned, uint32_t key = 0) {
  Effect result;
  result.kind = kind;
  result.key = key;
  result.value = value;
  result.returned = returned;
  return result;
}

Call call(uint64_t began_us, uint64_t ended_us, std::vector<Effect> effects) {
  Call result;
  result.began_us = began_us;
  result.ended_us = ended_us;
  result.effects = std::move(effects);
  return result;
}

Call incr(uint64_t began_us, uint64_t ended_us, int64_t returned) {
  return call(began_us, ended_us, {effect(Kind::kAdd, 1, returned)});
}

Call left(uint64_t at_us, std::optional<int64_t> returned) {
  Call result = call(at_us, at_us, {effect(Kind::kRead, 0, returned)});
  result.is_last = true;
  return result;
}

Verdict judge(std::vector<Call> calls, uint32_t keys = 1) {
  return find_order(std::move(calls), keys, 0).verdict;
}

TEST(Linearizability, AcceptsSequentialCalls) {
  EXPECT_EQ(judge({}), Verdict::kLinearizable);
  EXPECT_EQ(judge({incr(0, 1, 1), incr(2, 3, 2), left(4, 2)}), Verdict::kLinearizable);
}

TEST(Linearizability, OrdersConcurrentCallsByTheirReplies) {
  EXPECT_EQ(judge({incr(0, 10, 2), incr(1, 9, 3), incr(2, 8, 1), left(11, 3)}),
            Verdict::kLinearizable);
}

TEST(Linearizability, DetectsADuplicateCounterValue) {
  const LinearizabilityResult found =
      find_order({incr(0, 10, 1), incr(5, 15, 1), left(20, 1)}, 1, 0);
  EXPECT_EQ(found.verdict, Verdict::kNotLinearizable);
  EXPECT_EQ(found.at_us, 15U) << "where it went wrong";
  EXPECT_NE(found.text.find("INCRBY 1"), std::string::npos) << found.text;
}

TEST(Linearizability, DetectsDecreasingReplies) {
  EXPECT_EQ(judge({incr(0, 1, 2), incr(2, 3, 1)}), Verdict::kNotLinearizable);
}

TEST(Linearizability, FindsAnIncrementThatVanished) {
  EXPECT_EQ(judge({incr(0, 1, 1), incr(2, 3, 2), left(4, 1)}), Verdict::kNotLinearizable);
}

TEST(Linearizability, LetsAnUnknownOutcomeHappenOnceAtAnyTimeOrNever) {
  const Call unknown = incr(0, kUnknown, 0);
  EXPECT_EQ(judge({unknown, incr(2, 3, 1), left(4, 1)}), Verdict::kLinearizable);
  EXPECT_EQ(judge({unknown, incr(2, 3, 1), left(4, 2)}), Verdict::kLinearizable);
  EXPECT_EQ(judge({unknown, incr(2, 3, 2), left(4, 2)}), Verdict::kLinearizable);
  EXPECT_EQ(judge({unknown, incr(2, 3, 2), left(4, 3)}), Verdict::kNotLinearizable);
  EXPECT_EQ(judge({incr(2, 3, 2), incr(5, kUnknown, 0)}), Verdict::kNotLinearizable)
      << "it had not been asked for yet";
}

TEST(Linearizability, AllowsOnlyOneSetIfAbsentToWin) {
  const auto take = [](uint64_t began_us, uint64_t ended_us, int64_t token, int64_t returned) {
    return call(began_us, ended_us, {effect(Kind::kSetAbsent, token, returned)});
  };
  const auto remove = [](uint64_t at_us, int64_t returned) {
    return call(at_us, at_us + 1, {effect(Kind::kDelete, 0, returned)});
  };
  EXPECT_EQ(judge({take(0, 5, 7, 1), take(1, 4, 8, 0), remove(6, 1), take(8, 9, 9, 1)}),
            Verdict::kLinearizable);
  EXPECT_EQ(judge({take(0, 5, 7, 1), take(1, 4, 8, 1)}), Verdict::kNotLinearizable);
  EXPECT_EQ(judge({take(0, 1, 7, 0)}), Verdict::kNotLinearizable) << "refused, though it was free";
  EXPECT_EQ(judge({take(0, kUnknown, 6, 0), take(2, 3, 7, 0), take(4, 5, 8, 1)}),
            Verdict::kLinearizable)
      << "the first may have shown, and not stayed";
}

TEST(Linearizability, ModelsExpiry) {
  const auto take = [](uint64_t at_us, int64_t returned) {
    Effect taken = effect(Kind::kSetAbsent, 7, returned);
    taken.ttl_us = 100;
    return call(at_us, at_us + 1, {taken});
  };
  EXPECT_EQ(judge({take(0, 1), take(150, 1)}), Verdict::kLinearizable);
  EXPECT_EQ(judge({take(0, 1), take(50, 1)}), Verdict::kNotLinearizable);
  EXPECT_EQ(judge({take(0, 1), take(150, 0)}), Verdict::kNotLinearizable);
  EXPECT_EQ(find_order({take(0, 1), take(50, 1)}, 1, 60).verdict, Verdict::kLinearizable)
      << "clocks may differ by so much";
}

TEST(Linearizability, RequiresAtomicTransactions) {
  const Call paid = call(0, 1, {effect(Kind::kAdd, 1, 1, 0)});
  const Call moved = call(2, 9, {effect(Kind::kAdd, -1, 0, 0), effect(Kind::kAdd, 1, 1, 1)});
  const auto look = [](std::optional<int64_t> first, std::optional<int64_t> second) {
    // The increment keeps this transaction from being read-only.
    return call(3, 8,
                {effect(Kind::kRead, 0, first, 0), effect(Kind::kRead, 0, second, 1),
                 effect(Kind::kAdd, 5, 5, 2)});
  };
  EXPECT_EQ(judge({paid, moved, look(1, std::nullopt)}, 3), Verdict::kLinearizable);
  EXPECT_EQ(judge({paid, moved, look(0, 1)}, 3), Verdict::kLinearizable);
  EXPECT_EQ(judge({paid, moved, look(0, std::nullopt)}, 3), Verdict::kNotLinearizable);
  EXPECT_EQ(judge({paid, moved, look(1, 1)}, 3), Verdict::kNotLinearizable);
}

TEST(Linearizability, EnforcesWatch) {
  Effect set = effect(Kind::kSet, 9, std::nullopt);
  set.is_watched = true;
  set.watched = 1;
  EXPECT_EQ(judge({incr(0, 1, 1), call(2, 3, {set}), left(4, 9)}), Verdict::kLinearizable);
  EXPECT_EQ(judge({incr(0, 1, 1), incr(2, 3, 2), call(4, 5, {set}), left(6, 9)}),
            Verdict::kNotLinearizable);
}

TEST(Linearizability, TakesLongHistories) {
  constexpr int64_t kCalls = 5'000;
  std::vector<Call> calls;
  for (int64_t i = 0; i < kCalls; ++i) {
    const auto at_us = static_cast<uint64_t>(i) * 10;
    const bool is_known = i % 20 != 0;  // Every second call with an unknown outcome took effect.
    calls.push_back(incr(at_us, is_known ? at_us + 35 : kUnknown, i + 1 - (i + 20) / 40));
  }
  EXPECT_EQ(judge(calls), Verdict::kLinearizable);
  calls[kCalls / 2 + 1].effects.front().returned = 1;
  EXPECT_NE(judge(calls), Verdict::kLinearizable);
}

}  // namespace
}  // namespace kindred::sim

#include "server/session/script_claims.h"

#include <gtest/gtest.h>

#include <vector>

#include "server/session/script_turns.h"

namespace kindred {

namespace {

TEST(ScriptClaimsTest, TheOldestClaimOfASlotGoesFirst) {
  ScriptClaims claims;
  const auto older = ScriptClaims::ticket(7, 1'800'000'000'000, 255);
  const auto newer = ScriptClaims::ticket(7, 1'800'000'000'001, 0);
  claims.claim(newer, 0);
  claims.claim(older, 0);
  EXPECT_FALSE(claims.waits(older, 1, 0));
  EXPECT_TRUE(claims.waits(newer, 2, 0));
  EXPECT_TRUE(claims.waits(ScriptClaims::last_ticket(7), 3, 0));
  EXPECT_FALSE(claims.waits(ScriptClaims::last_ticket(6), 4, 0));
  EXPECT_FALSE(claims.waits(ScriptClaims::last_ticket(8), 5, 0));
  claims.release(older);
  EXPECT_EQ(claims.take_ready(1), std::vector<ClientToken>{2});
  claims.release(newer);
  EXPECT_EQ(claims.take_ready(2), std::vector<ClientToken>{3});
  EXPECT_TRUE(claims.is_idle());
}

TEST(ScriptClaimsTest, NobodyWaitsLongForOneThatIsRenewedOrNeverReleased) {
  ScriptClaims claims;
  const auto held = ScriptClaims::ticket(16383, 1, 0);
  claims.claim(held, 0);
  ASSERT_TRUE(claims.waits(ScriptClaims::last_ticket(16383), 1, 0));
  claims.claim(held, 100);
  EXPECT_EQ(claims.take_ready(ScriptClaims::kHoldMs), std::vector<ClientToken>{1});
  EXPECT_TRUE(claims.take_ready(100 + ScriptClaims::kHoldMs).empty());
  EXPECT_TRUE(claims.is_idle());
}

TEST(ScriptTurnsTest, WorkersGoInTheOrderInWhichTheyCame) {
  ScriptTurns turns;
  const ScriptTurns::Script first{nullptr, 1}, second{nullptr, 2}, third{nullptr, 3};
  EXPECT_TRUE(turns.enter(7, first));
  EXPECT_FALSE(turns.enter(7, second));
  EXPECT_FALSE(turns.enter(7, third));
  EXPECT_TRUE(turns.enter(8, second));
  EXPECT_EQ(turns.leave(7, second), std::nullopt);
  EXPECT_EQ(turns.leave(7, first), third);
  EXPECT_EQ(turns.leave(7, third), std::nullopt);
  EXPECT_TRUE(turns.enter(7, first));
}

}  // namespace

}  // namespace kindred

#include "replication/types/fingerprint.h"

#include <gtest/gtest.h>

#include "tests/unit/types/keys.h"

namespace kindred::mutation_test {
namespace {

TEST(Witness, ChangesWithEveryWriteThatIsSeen) {
  const State state = live("v");
  State rewritten = state;
  add(rewritten, {11, 1}, "v");
  State deleted;
  apply_register(deleted, {12, 1}, nullptr);
  EXPECT_EQ(witness(state, kNowMs), witness(live("v"), kNowMs));
  EXPECT_NE(witness(state, kNowMs), witness(rewritten, kNowMs));
  EXPECT_NE(witness(missing(), kNowMs), witness(state, kNowMs));
  EXPECT_NE(witness(missing(), kNowMs), witness(deleted, kNowMs)) << "made and deleted in between";
}

TEST(Witness, ChangesIfAValueExpires) {
  const State state = live("v", kExpiresMs);
  EXPECT_NE(witness(state, kNowMs), witness(state, kExpiresMs));
  EXPECT_EQ(witness(expired("v"), kNowMs), witness(expired("v"), kNowMs + 1));
}

}  // namespace
}  // namespace kindred::mutation_test

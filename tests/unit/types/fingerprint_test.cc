#include "replication/types/execution/fingerprint.h"

#include <gtest/gtest.h>

#include "tests/unit/types/keys.h"

namespace kindred::mutation_test {

using namespace types;

namespace {

TEST(VersionFingerprint, ChangesWithEveryWriteThatIsSeen) {
  const State state = live("v");
  State rewritten = state;
  add(rewritten, {11, 1}, "v");
  State deleted;
  apply_register(deleted, {12, 1}, nullptr);
  EXPECT_EQ(version_fingerprint(state, kNowMs), version_fingerprint(live("v"), kNowMs));
  EXPECT_NE(version_fingerprint(state, kNowMs), version_fingerprint(rewritten, kNowMs));
  EXPECT_NE(version_fingerprint(missing(), kNowMs), version_fingerprint(state, kNowMs));
  EXPECT_NE(version_fingerprint(missing(), kNowMs), version_fingerprint(deleted, kNowMs))
      << "made and deleted in between";
}

TEST(VersionFingerprint, ChangesIfAValueExpires) {
  const State state = live("v", kExpiresMs);
  EXPECT_NE(version_fingerprint(state, kNowMs), version_fingerprint(state, kExpiresMs));
  EXPECT_EQ(version_fingerprint(expired("v"), kNowMs),
            version_fingerprint(expired("v"), kNowMs + 1));
}

}  // namespace
}  // namespace kindred::mutation_test

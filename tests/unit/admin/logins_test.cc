#include "server/console/console.h"

#include <gtest/gtest.h>

namespace kindred::console {
namespace {

TEST(Logins, EndWhenIdle) {
  Logins logins;
  const std::string token = logins.add("alice", "pw", 0);
  EXPECT_EQ(logins.use(token, Logins::kIdleMs - 1), "alice");
  EXPECT_FALSE(logins.use(token, 2 * Logins::kIdleMs - 1));
}

TEST(Logins, EndEvenIfInUse) {
  Logins logins;
  const std::string token = logins.add("alice", "pw", 0);
  for (uint64_t now_ms = 0; now_ms < Logins::kLifetimeMs; now_ms += Logins::kIdleMs / 2) {
    ASSERT_TRUE(logins.use(token, now_ms));
  }
  EXPECT_FALSE(logins.use(token, Logins::kLifetimeMs));
}

TEST(Logins, DisplaceOnlyThoseOfTheSameUser) {
  Logins logins;
  const std::string other = logins.add("bob", "pw", 0);
  const std::string first = logins.add("alice", "pw", 1);
  const std::string second = logins.add("alice", "pw", 2);
  for (size_t i = 1; i < Logins::kPerUserMax; ++i) {
    logins.add("alice", "pw", 3);
  }
  EXPECT_FALSE(logins.use(first, 4));
  EXPECT_EQ(logins.use(second, 4), "alice");
  EXPECT_EQ(logins.use(other, 4), "bob");
}

}  // namespace
}  // namespace kindred::console

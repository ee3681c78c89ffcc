#include "server/tools/client/endpoint.h"

#include <gtest/gtest.h>

namespace kindred::client {
namespace {

TEST(Endpoint, ReadsEveryPartOfAUrl) {
  Endpoint endpoint;
  std::optional<uint64_t> database;
  ASSERT_TRUE(endpoint.set_url("rediss://ann:p@s%2fs:%25@[::1]:7001/3", &database));
  EXPECT_TRUE(endpoint.tls.is_enabled);
  EXPECT_EQ(endpoint.user, "ann");
  EXPECT_EQ(endpoint.password, "p@s/s:%");
  EXPECT_EQ(endpoint.host, "::1");
  EXPECT_EQ(endpoint.address(), "[::1]:7001");
  EXPECT_EQ(database, 3U);
}

TEST(Endpoint, KeepsWhatAUrlLeavesOut) {
  Endpoint endpoint;
  std::optional<uint64_t> database;
  ASSERT_TRUE(endpoint.set_url("redis://secret@example/", &database));
  EXPECT_EQ(endpoint.user, "");
  EXPECT_EQ(endpoint.password, "secret");
  EXPECT_EQ(endpoint.address(), "example:6379");
  EXPECT_FALSE(database);
}

TEST(Endpoint, RefusesInvalidUrls) {
  for (const char* url : {"", "http://a", "redis://", "redis://a:", "redis://a:0",
                          "redis://a:70000", "redis://a/x"}) {
    std::optional<uint64_t> database;
    EXPECT_FALSE(Endpoint().set_url(url, &database)) << url;
  }
}

}  // namespace
}  // namespace kindred::client

#include "server/scripting/runtime/call_site.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace kindred {
namespace {

bool ends_with_publish_statement(std::string_view source) {
  return scripting::is_call_statement(
      source, static_cast<int>(std::ranges::count(source, '\n')) + 1, "publish");
}

TEST(CallSite, RecognisesACallOnALineOfItsOwn) {
  for (const char* source : {"redis.call('publish', 'c', 1)",
                             "if a then\n  -- notify\n\n  rcall(\"publish\", c, tostring(1))",
                             "f()\r\nredis.pcall('publish', c, 1)"}) {
    EXPECT_TRUE(ends_with_publish_statement(source)) << source;
  }
}

TEST(CallSite, RejectsEveryCallWhoseResultMayBeUsed) {
  for (const char* source :
       {"return redis.call('publish', c, 1)", "return\nredis.call('publish', c, 1)",
        "local n = -- count\nredis.call('publish', c, 1)",
        "local n =\n-- count\nredis.call('publish', c, 1)",
        "local n = --[[\ncount ]]\nredis.call('publish', c, 1)",
        "local t = {1;\nredis.call('publish', c, 1)}",
        "local s = a ..\nredis.call('publish', c, 1)",
        "redis.call('publish', c, redis.call('publish', d, 1))",
        "redis.call('publish', c, 1)\nlocal n = redis.call(ARGV[1], c, 1)"}) {
    EXPECT_FALSE(ends_with_publish_statement(source)) << source;
  }
  EXPECT_FALSE(scripting::is_call_statement("redis.call('publish', c, 1)", -1, "publish"));
}

}  // namespace
}  // namespace kindred


#include <gtest/gtest.h>

#include <array>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/rdb/payload.h"
#include "tests/unit/rdb/samples.h"

namespace kindred::rdb {
namespace {

constexpr uint64_t kBytesMax = size_t{1} << 20;

/// Returns Redis 7.0.15's FUNCTION DUMP of one library. Redis compresses strings over 20 bytes.
std::string redis_payload() {
  return from_hex(
      "f5c3405a408e1f23216c7561206e616d653d6c69620a72656469732e72656769737465725f66750b"
      "6e6374696f6e282766272c20e0000d186b6579732c2061726773292072657475726e203120656e64"
      "29e0113f0067e0163f0032203f0164290a00b9b44e3f9d432d5c");
}

TEST(RdbFunctions, DecodesARedisPayload) {
  const auto libraries = decode_functions(redis_payload(), kBytesMax);
  ASSERT_TRUE(libraries) << libraries.error();
  EXPECT_EQ(*libraries, std::vector<std::string>{
                            "#!lua name=lib\n"
                            "redis.register_function('f', function(keys, args) return 1 end)\n"
                            "redis.register_function('g', function(keys, args) return 2 end)"});
}

TEST(RdbFunctions, DecodesThePayloadOfALaterRedis) {
  std::string payload = redis_payload();
  payload.resize(payload.size() - kFooterBytes);
  end_payload(12, &payload);
  EXPECT_TRUE(decode_functions(payload, kBytesMax));
}

TEST(RdbFunctions, RoundTrips) {
  const std::string large(100'000, 'x');
  const std::array<std::string_view, 3> libraries = {"one", large, "three"};
  EXPECT_EQ(decode_functions(encode_functions(libraries), kBytesMax).value(),
            std::vector<std::string>(libraries.begin(), libraries.end()));
  // The payload without libraries matches Redis's.
  EXPECT_EQ(encode_functions({}), from_hex("0a005d9b5c400f7fa2da"));
  EXPECT_EQ(decode_functions(encode_functions({}), kBytesMax).value(), std::vector<std::string>{});
}

TEST(RdbFunctions, DecodesTheReleaseCandidateFormat) {
  // The body holds one library: its name, its engine, no description, and its code.
  const std::string body = std::string("\xf6\x01") + "a" + "\x03" + "LUA" + std::string(1, '\0') +
                           "\x04" + "code" + std::string("\x0a\0", 2);
  EXPECT_EQ(decode_functions(body + from_hex("88b4e1904ad27069"), kBytesMax).value(),
            std::vector<std::string>{"#!LUA name=a\ncode"});
}

TEST(RdbFunctions, RefusesWhatWasAltered) {
  const std::string whole = redis_payload();
  for (size_t i = 0; i < whole.size(); ++i) {
    std::string altered = whole;
    altered[i] = static_cast<char>(altered[i] ^ 1);
    EXPECT_FALSE(decode_functions(altered, kBytesMax));
    EXPECT_FALSE(decode_functions(whole.substr(0, i), kBytesMax));
  }
  EXPECT_FALSE(decode_functions(whole, 20)) << "it unpacks to more";
}

// Without a limit, every two bytes of payload would allocate a string.
TEST(RdbFunctions, ManyEmptyLibrariesAreRefused) {
  const std::vector<std::string_view> libraries(100'000);
  EXPECT_FALSE(decode_functions(encode_functions(libraries), kBytesMax));
}

}  // namespace
}  // namespace kindred::rdb

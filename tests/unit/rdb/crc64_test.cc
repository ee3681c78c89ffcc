#include "protocol/rdb/fields.h"

#include <gtest/gtest.h>

#include <string>

namespace kindred::rdb {
namespace {

TEST(Crc64Test, HasTheKnownSum) {
  EXPECT_EQ(crc64(0, "123456789"), 0xe9c6d914c4b8d9caULL);
  EXPECT_EQ(crc64(0, ""), 0U);
}

TEST(Crc64Test, IsIncremental) {
  std::string text;
  for (int i = 0; i < 100; ++i) {
    text.push_back(static_cast<char>(i * 37));
  }
  const uint64_t whole = crc64(0, text);
  for (size_t cut = 0; cut <= text.size(); ++cut) {
    const std::string_view view = text;
    EXPECT_EQ(crc64(crc64(0, view.substr(0, cut)), view.substr(cut)), whole);
  }
}

}  // namespace
}  // namespace kindred::rdb

#include "protocol/resp/number.h"

#include <gtest/gtest.h>

#include <cmath>
#include <cstdint>
#include <string>

namespace kindred {

using namespace resp;

namespace {

TEST(Number, ReadsCanonicalIntegersOnly) {
  EXPECT_EQ(parse_int64("0"), 0);
  EXPECT_EQ(parse_int64("-1"), -1);
  EXPECT_EQ(parse_int64("10"), 10);
  EXPECT_EQ(parse_int64("9223372036854775807"), INT64_MAX);
  EXPECT_EQ(parse_int64("-9223372036854775808"), INT64_MIN);
  for (const char* text : {"", "-", "+1", " 1", "1 ", "01", "-0", "-01", "1.0", "1e3", "0x1", "a",
                           "9223372036854775808", "-9223372036854775809", "18446744073709551616",
                           "100000000000000000000"}) {
    EXPECT_EQ(parse_int64(text), std::nullopt) << text;
  }
}

TEST(Number, ReadsFloats) {
  EXPECT_EQ(parse_double("3.5"), 3.5);
  EXPECT_EQ(parse_double("+1e3"), 1000);
  EXPECT_EQ(parse_double("0x1p3"), 8);
  EXPECT_EQ(parse_double("-inf"), -INFINITY);
  for (const char* text : {"", " 1", "1 ", "nan", "-nan", "1e400", "1e-400", "1.2.3", "a"}) {
    EXPECT_EQ(parse_double(text), std::nullopt) << text;
  }
  EXPECT_EQ(parse_double(std::string_view("1\0", 2)), std::nullopt);
  EXPECT_EQ(parse_double(std::string(5 * 1024, '1')), std::nullopt);
}

TEST(Number, PrintsFloatsAsRedisDoes) {
  EXPECT_EQ(format_double(3.0), "3");
  EXPECT_EQ(format_double(3.1), "3.1");
  for (const char* text :
       {"0", "-0", "0.000001", "1e-7", "0.0012345678", "1.2345678e-4", "1234.1234567",
        "1.23451234567e+4", "-0.30000000000000004", "4611686018427387904", "9223372036854776000",
        "1e+19", "5e-324", "1.7976931348623157e+308"}) {
    EXPECT_EQ(format_double(*parse_double(text)), text);
  }
  EXPECT_EQ(format_double(INFINITY), "inf");
}

}  // namespace
}  // namespace kindred

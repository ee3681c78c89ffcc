#include "replication/base/fields.h"

#include <gtest/gtest.h>

#include <map>
#include <vector>

namespace kindred::fields_test {
namespace {

using namespace std::string_literals;

struct Counts {
  uint16_t small = 0;
  int64_t difference = 0;
  std::vector<uint8_t> few = {};

  static void fields(auto& io, auto& self) {
    io.varint(self.small, self.difference);
    io.list(self.few, 2);
  }
  friend bool operator==(const Counts&, const Counts&) = default;
};

TEST(FieldCodec, VarintsKeepTheirExtremeValues) {
  for (const int64_t difference : {INT64_MIN, int64_t{-1}, int64_t{0}, INT64_MAX}) {
    const Counts counts{UINT16_MAX, difference, {1, 2}};
    EXPECT_EQ(codec::decode<Counts>(codec::encode(counts)), counts);
  }
}

TEST(FieldCodec, AVarintMustFitItsField) {
  EXPECT_TRUE(codec::decode<Counts>("\xff\xff\x03\0\0"s));
  EXPECT_FALSE(codec::decode<Counts>("\x80\x80\x04\0\0"s));
}

TEST(FieldCodec, AListMustRespectItsLimit) {
  EXPECT_FALSE(codec::decode<Counts>(codec::encode(Counts{.few = {1, 2, 3}})));
}

TEST(FieldCodec, TheKeysOfAMapMustAscend) {
  using Map = std::map<uint8_t, uint8_t>;
  EXPECT_EQ(codec::decode<Map>("\2\1\7\2\7"), (Map{{1, 7}, {2, 7}}));
  EXPECT_FALSE(codec::decode<Map>("\2\2\7\1\7"));
  EXPECT_FALSE(codec::decode<Map>("\2\1\7\1\7"));
}

TEST(FieldCodec, AVariantMustNameAnAlternative) {
  using Variant = std::variant<uint8_t, bool>;
  EXPECT_EQ(codec::decode<Variant>("\1\1"), Variant(true));
  EXPECT_FALSE(codec::decode<Variant>("\2"));
}

}  // namespace
}  // namespace kindred::fields_test

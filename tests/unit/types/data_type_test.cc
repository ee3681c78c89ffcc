#include "replication/types/data_type.h"

#include <gtest/gtest.h>

#include <string>

#include "replication/types/type_table.h"
#include "replication/types/zset/sorted_set.h"

// Checks the rules of the DataType interface for every type in the table, including new ones.

namespace kindred {

using namespace types;

namespace {

TEST(DataTypes, AreFoundByTag) {
  for (const auto instance : kDataTypes) {
    EXPECT_EQ(&data_type(instance().tag()), &instance());
    EXPECT_FALSE(instance().traits().name.empty());
  }
}

TEST(DataTypes, DecodeWhatTheyEncode) {
  for (const auto instance : kDataTypes) {
    const TypeTraits& traits = instance().traits();
    const std::string value = traits.has_values ? score_bytes(1.5) : "";
    for (const size_t length : {0U, 1U, 254U, 255U, 1000U}) {
      const std::string name(length, 'n');
      const Sibling stored = new_element(traits.tag, {name, value});
      EXPECT_EQ(element_of(stored).name, name) << traits.name;
      EXPECT_EQ(element_of(stored).value, value) << traits.name;
    }
  }
}

TEST(DataTypes, SurviveRequestsWithoutArguments) {
  for (const auto instance : kDataTypes) {
    const DataType& type = instance();
    for (int kind = 0; kind <= UINT8_MAX; ++kind) {
      const ElementRequest request{.what = static_cast<ElementRequest::What>(kind),
                                   .type = type.tag()};
      if (!type.accepts(request.what)) {
        continue;
      }
      State state;
      const Outcome outcome =
          request.writes() ? type.write(request, &state, 1, {}) : type.read(request, state, 1, {});
      EXPECT_TRUE(outcome.applied || state.siblings.empty()) << type.traits().name << " " << kind;
    }
  }
}

TEST(DataTypes, RejectRequestsOfOtherTypes) {
  const auto can_push_to = [](uint8_t tag) {
    ElementRequest decoded;
    return decode_request(encode_request({.what = ElementRequest::What::kPush, .type = tag}),
                          &decoded);
  };
  EXPECT_TRUE(can_push_to(kTypeList));
  EXPECT_FALSE(can_push_to(kTypeHash));
  EXPECT_FALSE(can_push_to(kTypeExpiryMarker));
}

}  // namespace
}  // namespace kindred

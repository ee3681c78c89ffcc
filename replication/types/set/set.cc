#include "replication/types/collections/named_elements.h"

#include <algorithm>
#include <vector>

#include "replication/types/data_type.h"
#include "replication/types/integers.h"

namespace kindred::types {
namespace {

/// Each member of a set is an element with a name and no value.
class SetType final : public DataType {
 public:
  SetType()
      : DataType({.tag = kTypeSet,
                  .name = "set",
                  .has_fields = true,
                  .ordered_elements_max = kPackedElementsMax}) {}

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    constexpr size_t kIntegersMax = 512;  // The Redis default of set-max-intset-entries.
    const std::vector<Element> all = elements(state, now_ms);
    const bool are_integers = std::ranges::all_of(all, [](const Element& member) {
      int64_t number = 0;
      return parse_integer(member.name, &number);
    });
    if (are_integers && all.size() <= kIntegersMax) {
      return "intset";
    }
    return fits_listpack(all, kPackedElementsMax) ? "listpack" : traits().encoding;
  }

  std::vector<Element> ordered_elements(const State& state, uint64_t now_ms) const override {
    std::vector<Element> all = DataType::ordered_elements(state, now_ms);
    sort_leading_integers(all);
    return all;
  }
};

}  // namespace

const DataType& set_type() {
  static const SetType type;
  return type;
}

void sort_leading_integers(std::span<Element> members) {
  using Numbered = std::pair<int64_t, Element>;
  std::vector<Numbered> integers;
  for (const Element& member : members) {
    int64_t number = 0;
    if (!parse_integer(member.name, &number)) {
      break;
    }
    integers.emplace_back(number, member);
  }
  std::ranges::sort(integers, {}, &Numbered::first);
  std::ranges::transform(integers, members.begin(), &Numbered::second);
}

}  // namespace kindred::types

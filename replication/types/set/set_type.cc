#include <algorithm>

#include "replication/types/collections/collection_type.h"
#include "replication/types/integers.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;

constexpr EventName kSetEvents[] = {
    {What::kPut, "sadd"}, {What::kRemove, "srem"}, {What::kTake, "spop"}};

/// Each member of a set is an element with a name and no value.
class SetType final : public CollectionType {
 public:
  SetType()
      : CollectionType({.tag = kTypeSet,
                        .name = "set",
                        .events = event_class::kSet,
                        .event_names = kSetEvents,
                        .has_fields = true}) {}

  std::string_view object_encoding(const State& state, uint64_t now_ms) const override {
    constexpr size_t kIntegersMax = 512;  // The Redis default of set-max-intset-entries.
    const std::vector<Element> all = elements(state, now_ms);
    const bool are_integers = std::ranges::all_of(all, [](const Element& member) {
      int64_t number = 0;
      return parse_integer(member.name, &number);
    });
    return are_integers && all.size() <= kIntegersMax ? "intset" : "hashtable";
  }
};

}  // namespace

const DataType& set_type() {
  static const SetType type;
  return type;
}

}  // namespace kindred::types

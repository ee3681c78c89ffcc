#include "replication/types/data_type.h"

#include <algorithm>
#include <array>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"
#include "replication/types/type_table.h"

namespace kindred::types {

namespace {

class UnknownType final : public DataType {
 public:
  constexpr UnknownType() : DataType({.name = "unknown"}) {}
};

using TypesByTag = std::array<const DataType*, 256>;

TypesByTag index_types_by_tag() {
  static const UnknownType unknown;
  TypesByTag types;
  types.fill(&unknown);
  for (const auto instance : kDataTypes) {
    const DataType& type = instance();
    KINDRED_ASSERT(types[type.tag()] == &unknown && type.tag() != kTypeExpiryMarker,
                   "Each data type has its own tag.");
    types[type.tag()] = &type;
  }
  return types;
}

}  // namespace

const DataType& data_type(uint8_t tag) {
  static const TypesByTag types = index_types_by_tag();
  return *types[tag];
}

LeaderlessMode leaderless_mode(const Operation& operation) {
  if (operation.kind != OpKind::kModify) {
    return is_write(operation.kind)          ? LeaderlessMode::kAdds
           : operation.kind == OpKind::kRead ? LeaderlessMode::kUses
                                             : LeaderlessMode::kRefused;
  }
  switch (operation.modification) {
    case Modification::kDelete:
    case Modification::kExpire:
    case Modification::kPersist:
      return LeaderlessMode::kUses;
    case Modification::kCommand:
    case Modification::kEvict:
    case Modification::kProcedure:
      return !operation.has_flag(op_flag::kMergeable)  ? LeaderlessMode::kRefused
             : operation.has_flag(op_flag::kAddsFirst) ? LeaderlessMode::kAdds
                                                       : LeaderlessMode::kUses;
    default:
      return LeaderlessMode::kRefused;
  }
}

std::vector<Element> DataType::ordered_elements(const State& state, uint64_t now_ms) const {
  std::vector<Element> all = elements(state, now_ms);
  if (!std::ranges::is_sorted(all, {}, &Element::position)) {
    std::ranges::stable_sort(all, {}, &Element::position);
  }
  return all;
}

std::string DataType::name_key(std::string_view name) const {
  std::string key;
  ByteWriter(&key).sortable(scan_hash(name));
  return key;
}

}  // namespace kindred::types

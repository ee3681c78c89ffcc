#include "replication/types/data_type.h"

#include <algorithm>
#include <array>

#include "replication/base/assert.h"
#include "replication/pages/varints.h"
#include "replication/types/outcomes.h"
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
    case Modification::kEvict:
    case Modification::kProcedure:
      return !operation.has_flag(op_flag::kMergeable)  ? LeaderlessMode::kRefused
             : operation.has_flag(op_flag::kAddsFirst) ? LeaderlessMode::kAdds
                                                       : LeaderlessMode::kUses;
    default: {
      const auto write = element_write_of(operation);
      return write ? data_type(write->type).leaderless_mode(*write) : LeaderlessMode::kRefused;
    }
  }
}

Outcome DataType::read(const ElementRequest&, const State&, uint64_t, const MutationLimits&) const {
  return malformed_request();
}

Outcome DataType::write(const ElementRequest&, State*, uint64_t, const MutationLimits&) const {
  return malformed_request();
}

LeaderlessMode DataType::leaderless_mode(const ElementWriteHead& request) const {
  switch (request.what) {
    case ElementRequest::What::kPut:
    case ElementRequest::What::kPutVersion:
      return LeaderlessMode::kAdds;
    case ElementRequest::What::kRemove:
    case ElementRequest::What::kRemoveVersion:
      return LeaderlessMode::kUses;
    default:
      return LeaderlessMode::kRefused;
  }
}

std::string_view DataType::event_name(const ElementRequest& request) const {
  const auto found = std::ranges::find(traits_.event_names, request.what, &EventName::first);
  return found == traits_.event_names.end() ? std::string_view() : found->second;
}

std::string DataType::name_key(std::string_view name) const {
  std::string key;
  pages::put_sortable(&key, scan_hash(name));
  return key;
}

}  // namespace kindred::types

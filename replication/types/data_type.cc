#include "replication/types/data_type.h"

#include <algorithm>
#include <array>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"
#include "replication/types/collections/counters.h"

namespace kindred::types {

namespace {

/// A type whose value is not divided into elements.
class OpaqueType final : public DataType {
 public:
  explicit OpaqueType(std::string_view name) : DataType({.name = name, .is_collection = false}) {}
};

/// The records of a mergeable counter that is a string.
class CounterType final : public DataType {
 public:
  CounterType()
      : DataType({.tag = kTypeCounter,
                  .name = "string",
                  .is_collection = false,
                  .appears_as_string = true}) {}

  Value as_string(const State& state, uint64_t now_ms) const override {
    return string_counter_value(state, now_ms);
  }
};

using TypesByTag = std::array<const DataType*, 256>;

TypesByTag index_types_by_tag() {
  static const OpaqueType unknown("unknown");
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

/// A string has no elements. string_read.h and string_write.h have its functions.
const DataType& string_type() {
  static const OpaqueType type("string");
  return type;
}

const DataType& counter_type() {
  static const CounterType type;
  return type;
}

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
      return LeaderlessMode::kUses;
    case Modification::kSet:
    case Modification::kValueCommand:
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

std::optional<Operation> as_counter_write(const Operation& operation) {
  if ((operation.kind != OpKind::kSet && operation.modification != Modification::kSet) ||
      operation.has_flag(op_flag::kMergeable | op_flag::kReturnOld)) {
    return std::nullopt;
  }
  std::optional<Operation> write = operation;
  write->kind = OpKind::kModify;
  write->modification = Modification::kSet;
  // Without a replica, a conditional SET would take the key for missing and overwrite it.
  const bool is_conditional = operation.has_flag(op_flag::kIfPresent | op_flag::kIfAbsent);
  write->flags |= op_flag::kMergeable | (is_conditional ? 0 : op_flag::kAddsFirst);
  return write;
}

std::vector<Element> DataType::ordered_elements(const State& state, uint64_t now_ms) const {
  std::vector<Element> all;
  if (traits_.order) {
    for (const Sibling* element : sorted(state, now_ms)) {
      all.push_back(decode(*element));
    }
    return all;
  }
  all = elements(state, now_ms);
  if (!std::ranges::is_sorted(all, {}, &Element::position)) {
    std::ranges::stable_sort(all, {}, &Element::position);
  }
  return all;
}

bool DataType::can_restore(std::span<const std::string_view> items) const {
  return layout_ != ElementLayout::kOpaque && !items.empty() &&
         items.size() % traits_.items_per_element() == 0;
}

std::string DataType::name_key(std::string_view name) const {
  std::string key;
  ByteWriter(&key).sortable(scan_hash(name));
  return key;
}

bool fits_listpack(const std::vector<Element>& elements, size_t count_max) {
  return elements.size() <= count_max && std::ranges::all_of(elements, [](const Element& element) {
           return element.name.size() <= kListpackItemBytesMax &&
                  element.value.size() <= kListpackItemBytesMax;
         });
}

}  // namespace kindred::types

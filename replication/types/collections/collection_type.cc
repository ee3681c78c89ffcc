#include "replication/types/collections/collection_type.h"

#include <algorithm>

#include "replication/causal/element_bytes.h"
#include "replication/causal/field_ttl.h"
#include "replication/pages/page_access.h"
#include "replication/types/collections/collection.h"
#include "replication/types/packing.h"

namespace kindred::types {
namespace {

/// The Redis default of hash-max-listpack-value and the like.
constexpr size_t kListpackItemBytesMax = 64;

}  // namespace

Element CollectionType::decode(const Sibling& stored) const {
  if (is_ttl_record(stored)) {
    return {field_name_of(stored), {}};
  }
  std::string_view bytes = stored.value.bytes();
  const Stamp position = take_element_position(&bytes);
  if (!traits().has_values) {
    return {bytes, {}, position};
  }
  const auto [name, value] = split_name_and_value(bytes);
  return {name, value, position};
}

Value CollectionType::encode(const Element& element) const {
  const bool has_header =
      element.position != 0 || (!traits().has_values && element.name.starts_with(kPositionPrefix));
  if (!traits().has_values && !has_header) {
    return Value::copied(element.name);
  }
  std::string bytes;
  bytes.reserve((has_header ? kPositionHeaderBytes : 0) + 1 + sizeof(uint32_t) +
                element.name.size() + element.value.size());
  if (has_header) {
    put(&bytes.append(kPositionPrefix), element.position);
  }
  if (!traits().has_values) {
    return Value::taken(std::move(bytes.append(element.name)));
  }
  if (element.name.size() < kLongName) {
    put(&bytes, static_cast<uint8_t>(element.name.size()));
  } else {
    put(&bytes, kLongName, static_cast<uint32_t>(element.name.size()));
  }
  bytes.append(element.name).append(element.value);
  return Value::taken(std::move(bytes));
}

bool CollectionType::can_restore(std::span<const std::string_view> items) const {
  return !items.empty() && items.size() % traits().items_per_element() == 0;
}

/// Clients of Redis expect a compact collection in the order of insertion, which only the full
/// state has.
bool CollectionType::visit_indexed(const Collection& all,
                                   FunctionRef<void(const Element&)> visit) const {
  if (!traits().has_fields || all.count() <= kCompactElementsMax || all.has_field_ttls() ||
      !all.has_no_hidden_versions()) {
    return false;
  }
  pages::charge_work(all.count(), all.value_bytes());
  all.primary().visit(0, [&](const Sibling& element) {
    visit(decode(element));
    return true;
  });
  return true;
}

bool fits_listpack(const std::vector<Element>& elements, size_t count_max) {
  return elements.size() <= count_max && std::ranges::all_of(elements, [](const Element& element) {
           return element.name.size() <= kListpackItemBytesMax &&
                  element.value.size() <= kListpackItemBytesMax;
         });
}

bool may_be_compact(const Collection& all) {
  constexpr size_t kStoredBytesMax = kPositionHeaderBytes + 1 + 2 * kListpackItemBytesMax;
  return all.value_bytes() <= kListpackBytesMax ||
         (all.count() <= kCompactElementsMax && all.value_bytes() <= all.size() * kStoredBytesMax);
}

bool may_be_one_scan_page(const Collection& all) {
  return all.count() <= kPackedElementsMax ||
         (all.count() <= kCompactElementsMax && may_be_compact(all));
}

}  // namespace kindred::types

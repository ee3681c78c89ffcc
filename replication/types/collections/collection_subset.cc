#include "replication/types/collections/collection_subset.h"

#include <algorithm>
#include <utility>

#include "replication/pages/page_access.h"
#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"

namespace kindred::types {

namespace {

size_t random_rank(size_t size, uint64_t* random_state) {
  // This is Knuth's MMIX generator.
  *random_state = *random_state * 0x5851f42d4c957f2dULL + 0x14057b7ef767814fULL;
  return static_cast<size_t>((*random_state >> 17) % size);
}

/// Returns the newest version of a name. Its dot is zero if there is none.
Sibling visible_version(const Collection& all, std::string_view name) {
  Sibling newest;
  all.visit_versions(name, [&newest](const Sibling& version) {
    if (version.dot > newest.dot && !is_ttl_record(version)) {
      newest = version;
    }
  });
  return newest;
}

}  // namespace

Sibling random_element(const Collection& all, uint64_t now_ms, uint64_t* random_state) {
  if (all.has_field_ttls()) {
    const size_t rank = all.field_expiries().first_unexpired(all.secondary(), now_ms) +
                        random_rank(all.count_at(now_ms), random_state);
    if (rank < all.secondary().size()) {
      return visible_version(all, all.secondary().at(rank).value.bytes());
    }
  }
  // Only the elements without a TTL remain to choose from.
  while (true) {
    Sibling element = all.primary().at(random_rank(all.primary().size(), random_state));
    const std::string_view name = element_of(element).name;
    if (all.has_field_ttls() &&
        (is_ttl_record(element) || all.resolve_field(name).expire_at_ms() != 0)) {
      continue;
    }
    if (all.has_no_hidden_versions() || visible_version(all, name).dot == element.dot) {
      return element;
    }
  }
}

bool CollectionSubset::add_names(std::span<const std::string_view> names) {
  for (const std::string_view name : names) {
    add_name(name);
  }
  return true;
}

bool CollectionSubset::add_names_of(std::span<const Element> elements) {
  for (const Element& element : elements) {
    add_name(element.name);
  }
  return true;
}

/// Selects a hash field's versions together with its TTL records.
void CollectionSubset::add_field(std::string_view name) {
  ResolvedField added;
  all_.visit_versions(name, [&](const Sibling& sibling) {
    if (selected_.emplace(sibling.dot, sibling).second) {
      added.add(sibling);
    }
  });
  counted_ += added.is_alive(now_ms_) ? 1 : 0;
}

void CollectionSubset::add_expiring_fields(size_t first, size_t count) {
  for (const Sibling& entry : all_.secondary().range(first, count)) {
    add_field(entry.value.bytes());
  }
}

bool CollectionSubset::add_all_alive() {
  const size_t alive = all_.count_at(now_ms_);
  if (alive >= all_.count() / 4 || all_.persistent_fields() > 0) {
    return false;
  }
  add_expiring_fields(all_.secondary().size() - alive, alive);
  return true;
}

void CollectionSubset::add_element(const Sibling& element) {
  if (all_.has_field_ttls()) {
    return add_field(field_name_of(element));
  }
  if (!selected_.emplace(element.dot, element).second) {
    return;
  }
  const DataType& type = data_type(all_.type());
  counted_ += type.is_counted(element) ? 1 : 0;
  if (!all_.has_no_hidden_versions()) {
    all_.primary().visit_key(type.primary_key(element), [&](const Sibling& other) {
      if (type.is_same_element(element, other)) {
        selected_.emplace(other.dot, other);
      }
      return true;
    });
  }
}

void CollectionSubset::add_ranks(const pages::ElementTree& index, size_t first, size_t count) {
  for (const Sibling& element : index.range(first, count)) {
    add_element(element);
  }
}

void CollectionSubset::add_name(std::string_view name) {
  pages::charge_work(0, name.size());
  if (all_.has_field_ttls()) {
    return add_field(name);
  }
  all_.visit_versions(name, [this](const Sibling& version) { add_element(version); });
}

bool CollectionSubset::add_random(int64_t count, uint64_t seed) {
  // Sampling would take long to find the last few elements of a large share.
  if (count < 0 || static_cast<uint64_t>(count) > all_.count_at(now_ms_) / 2) {
    return add_all_alive();
  }
  while (counted_ < static_cast<size_t>(count)) {
    add_element(random_element(all_, now_ms_, &seed));
  }
  return true;
}

State CollectionSubset::state() const {
  State state = all_.head();
  Siblings& siblings = state.siblings;
  siblings.reserve(selected_.size() + all_.expiry_markers().size());
  siblings.assign(all_.expiry_markers().begin(), all_.expiry_markers().end());
  for (const auto& [dot, element] : selected_) {
    siblings.push_back(element);
  }
  sort_by_dot({siblings.data(), siblings.size()});
  return state;
}

OmittedElements CollectionSubset::omitted() const {
  OmittedElements omitted;
  omitted.type = all_.type();
  omitted.count = all_.count_at(now_ms_) - counted_;
  omitted.siblings = all_.primary().size() - selected_.size();
  omitted.bytes = all_.value_bytes();
  for (const auto& [dot, element] : selected_) {
    omitted.bytes -= element.value.size();
  }
  return omitted;
}

}  // namespace kindred::types

#include "replication/types/collections/elements.h"

#include <algorithm>
#include <utility>

#include "replication/types/data_type.h"

namespace kindred::types {

namespace {

/// Up to this many names are searched linearly.
constexpr size_t kFewNames = 4;

/// A lookup table for the field or member names that a request lists.
class NameIndex {
 public:
  static constexpr size_t kNone = SIZE_MAX;

  explicit NameIndex(std::span<const std::string_view> names) {
    for (size_t i = 0; i < names.size(); ++i) {
      indexes_.emplace_back(names[i], i);
    }
    if (indexes_.size() > kFewNames) {
      std::sort(indexes_.begin(), indexes_.end());
    }
  }

  /// Returns the index of the name's last occurrence in the request, or kNone.
  size_t find(std::string_view name) const {
    if (indexes_.size() > kFewNames) {
      const auto behind =
          std::upper_bound(indexes_.begin(), indexes_.end(), std::pair(name, kNone));
      return behind != indexes_.begin() && std::prev(behind)->first == name
                 ? std::prev(behind)->second
                 : kNone;
    }
    for (size_t i = indexes_.size(); i > 0; --i) {
      if (indexes_[i - 1].first == name) {
        return indexes_[i - 1].second;
      }
    }
    return kNone;
  }

 private:
  std::vector<std::pair<std::string_view, size_t>> indexes_;
};

/// FNV-1a with a final mixing step.
uint64_t hash_of_name(std::string_view name) {
  uint64_t hash = 0xcbf29ce484222325ULL;
  for (const char byte : name) {
    hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3ULL;
  }
  hash = (hash ^ (hash >> 32)) * 0xd6e8feb86659fd93ULL;
  return hash ^ (hash >> 32);
}

/// A counting hash filter that cheaply identifies names that occur only once.
class NameFilter {
 public:
  explicit NameFilter(size_t names) : seen_(names * kBucketsPerName + 1) {}

  void add(std::string_view name) {
    uint8_t& seen = seen_[bucket_of(name)];
    seen = static_cast<uint8_t>(std::min(seen + 1, 2));
  }
  /// Returns true if the name was certainly added only once.
  bool is_unique(std::string_view name) const { return seen_[bucket_of(name)] == 1; }

 private:
  static constexpr size_t kBucketsPerName = 8;

  size_t bucket_of(std::string_view name) const { return hash_of_name(name) % seen_.size(); }

  std::vector<uint8_t> seen_;
};

Stamp insertion_stamp(const Element& element, const Sibling& stored) {
  return element.position != 0 ? element.position : stored.dot.stamp;
}

/// Removes all versions of the `count` names. Returns the position that each had, or nullopt if it
/// did not exist, indexed as by NameIndex::find().
std::vector<std::optional<Stamp>> remove_versions(State* state, uint8_t type,
                                                  const NameIndex& names, size_t count,
                                                  uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  const DataType& codec = data_type(type);
  std::vector<std::optional<Stamp>> positions(count);
  erase_siblings(*state, [&](const Sibling& sibling) {
    if (sibling.type != type) {
      return false;
    }
    const Element element = codec.decode(sibling);
    const size_t index = names.find(element.name);
    if (index == NameIndex::kNone) {
      return false;
    }
    if (expiry.is_alive(sibling, now_ms)) {
      positions[index] = insertion_stamp(element, sibling);
    }
    return true;
  });
  return positions;
}

bool records_past_expiry(const Sibling& sibling, const ExpiryTimes& expiry, uint64_t now_ms) {
  return sibling.type == kTypeExpiryMarker && sibling.expired(now_ms) &&
         expiry.is_in_effect(sibling);
}

/// Inserts a TTL marker at the front. The last new entry gets the write id that DPUT returns to the
/// client, and that entry must be the element.
Sibling& insert_marker(State* state, uint64_t expiry_ms) {
  const Sibling marker{{}, expiry_ms, {}, kTypeExpiryMarker, /*is_register=*/true};
  return *state->siblings.insert(state->siblings.begin(), marker);
}

}  // namespace

/// The upper 36 bits hash all but the name's last two bytes, which form the lower 16. Consecutive
/// ids are therefore neighbours in a large collection, and a batch of them changes few pages.
uint64_t scan_hash(std::string_view name) {
  const size_t hashed = name.size() - std::min<size_t>(name.size(), 2);
  uint64_t ending = 0;
  for (const char byte : name.substr(hashed)) {
    ending = ending << 8 | static_cast<uint8_t>(byte);
  }
  return hash_of_name(name.substr(0, hashed)) >> 28 << 16 | ending;
}

Element element_of(const Sibling& sibling) {
  return data_type(sibling.type).decode(sibling);
}

Sibling new_element(uint8_t type, const Element& element) {
  Sibling sibling;
  sibling.type = type;
  sibling.is_register = true;  // This flag lets a later SET overwrite the element.
  sibling.value = data_type(type).encode(element);
  return sibling;
}

std::optional<Sibling> collection_of(const State& state, uint64_t now_ms) {
  if (!has_elements(state)) [[likely]] {
    return std::nullopt;
  }
  const ExpiryTimes expiry(state);
  const bool may_be_dead = expiry.has_expiry_markers() || expiry.has_field_ttls();
  Sibling shown;
  shown.type = kTypeExpiryMarker;
  shown.is_register = true;
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeString || sibling.type == kTypeExpiryMarker ||
        ((may_be_dead || sibling.type == kTypeChunk) && !expiry.is_alive(sibling, now_ms))) {
      continue;
    }
    shown.type = sibling.type;
    shown.dot = std::max(shown.dot, sibling.dot);
  }
  shown.expire_at_ms = expiry.next_expiry_ms(now_ms);
  if (const DataType& type = data_type(shown.type); type.traits().appears_as_string) {
    shown.type = kTypeString;
    shown.value = type.as_string(state, now_ms);
  }
  return shown.type == kTypeExpiryMarker ? std::nullopt : std::optional(shown);
}

bool is_collection(const State& state, uint64_t now_ms) {
  if (!has_elements(state)) [[likely]] {
    return false;
  }
  if (const Sibling& last = state.siblings.back();
      last.dot.is_zero() && last.type != kTypeString && last.type != kTypeExpiryMarker) {
    return true;  // The current command added this element, so it cannot have expired.
  }
  const ExpiryTimes expiry(state);
  return std::ranges::any_of(state.siblings, [&](const Sibling& sibling) {
    return sibling.type != kTypeString && expiry.is_alive(sibling, now_ms);
  });
}

bool holds_collection(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  return std::ranges::any_of(state.siblings, [&](const Sibling& sibling) {
    return sibling.type != kTypeString && expiry.is_alive(sibling, now_ms) &&
           !data_type(sibling.type).traits().appears_as_string;
  });
}

std::optional<Element> Elements::find(std::string_view name) const {
  for (size_t i = state_.siblings.size(); i > 0; --i) {
    const Sibling& sibling = state_.siblings[i - 1];
    if (is_living(sibling) && element_of(sibling).name == name) {
      return element_of(sibling);
    }
  }
  return std::nullopt;
}

std::vector<std::optional<Element>> Elements::find(std::span<const std::string_view> names) const {
  const NameIndex wanted(names);
  std::vector<std::optional<Element>> found(names.size());
  const DataType& codec = data_type(type_);
  for (size_t i = state_.siblings.size(); i > 0; --i) {
    const Sibling& sibling = state_.siblings[i - 1];
    const Element element = codec.decode(sibling);
    const size_t index = is_living(sibling) ? wanted.find(element.name) : NameIndex::kNone;
    if (index != NameIndex::kNone && !found[index]) {
      found[index] = element;
    }
  }
  for (size_t i = 0; i < names.size(); ++i) {
    found[i] = found[wanted.find(names[i])];
  }
  return found;
}

std::vector<Element> Elements::all() const {
  return data_type(type_).elements(state_, now_ms_);
}

std::vector<Element> newest_elements(const State& state, uint8_t type, uint64_t now_ms) {
  const DataType& codec = data_type(type);
  const ExpiryTimes expiry(state);
  NameFilter filter(state.siblings.size());
  std::vector<Element> elements;
  elements.reserve(state.siblings.size());
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == type && expiry.is_alive(sibling, now_ms)) {
      Element& element = elements.emplace_back(codec.decode(sibling));
      element.position = insertion_stamp(element, sibling);
      filter.add(element.name);
    }
  }
  std::vector<std::string_view> maybe_repeated;
  for (const Element& element : elements) {
    if (!filter.is_unique(element.name)) {
      maybe_repeated.push_back(element.name);
    }
  }
  if (maybe_repeated.empty()) [[likely]] {
    return elements;
  }
  const NameIndex indexes(maybe_repeated);  // The last occurrence of a name is its newest version.
  size_t index = 0;
  std::erase_if(elements, [&](const Element& element) {
    return !filter.is_unique(element.name) && indexes.find(element.name) != index++;
  });
  return elements;
}

size_t remove_elements(State* state, uint8_t type, std::span<const std::string_view> names,
                       uint64_t now_ms) {
  const auto positions = remove_versions(state, type, NameIndex(names), names.size(), now_ms);
  return static_cast<size_t>(
      std::ranges::count_if(positions, [](const auto& position) { return position.has_value(); }));
}

size_t put_elements(State* state, uint8_t type, std::span<const Element> elements, uint64_t now_ms,
                    bool keeps_positions) {
  std::vector<std::string_view> names;
  names.reserve(elements.size());
  for (const Element& element : elements) {
    names.push_back(element.name);
  }
  const NameIndex indexes(names);
  const auto positions = remove_versions(state, type, indexes, names.size(), now_ms);
  std::vector<bool> is_written(names.size());
  size_t added = 0;
  for (const std::string_view name : names) {
    if (const size_t last = indexes.find(name); !is_written[last]) {
      is_written[last] = true;
      added += positions[last] ? 0 : 1;
      const Stamp position = keeps_positions ? positions[last].value_or(0) : 0;
      state->siblings.push_back(new_element(type, {name, elements[last].value, position}));
    }
  }
  return added;
}

void remove_contents(State* state, uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return !records_past_expiry(sibling, expiry, now_ms);
  });
}

void drop_dead_elements(State* state, uint64_t now_ms, bool keeps_markers) {
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    const uint64_t at_ms = expiry.key_expiry_ms(sibling);
    return sibling.type == kTypeExpiryMarker
               ? !keeps_markers && sibling.expire_at_ms != 0 &&
                     (sibling.expired(now_ms) || !expiry.is_in_effect(sibling))
               : sibling.type != kTypeString && at_ms != 0 && at_ms <= now_ms;
  });
}

void drop_elements(State* state) {
  erase_siblings(*state, [](const Sibling& sibling) { return sibling.type != kTypeString; });
}

void set_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms) {
  // A cancelled marker would take effect again if it outlived the marker that cancelled it.
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker && !records_past_expiry(sibling, expiry, now_ms);
  });
  if (expiry_ms != 0) {
    insert_marker(state, expiry_ms);
  }
}

void renew_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms) {
  const Stamp last_expiry = stamp_at_ms(ExpiryTimes(*state).last_passed_expiry_ms(now_ms));
  set_collection_expiry(state, 0, now_ms);
  insert_marker(state, expiry_ms).ttl_stamp = std::max<Stamp>(last_expiry, 1);
}

void end_collection_expiry(State* state, uint64_t now_ms) {
  set_collection_expiry(state, 0, now_ms);
  insert_marker(state, 0);
}

}  // namespace kindred::types

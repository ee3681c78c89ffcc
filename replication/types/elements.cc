#include "replication/types/elements.h"

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/hyperloglog.h"
#include "replication/types/list_positions.h"

namespace kindred {

namespace {

/// A field name has a one-byte length prefix. This value means that a four-byte length follows.
constexpr uint8_t kLongName = 0xff;
/// A sorted set element stores its score before the member name.
constexpr size_t kScoreBytes = sizeof(double);
/// Up to this many names are searched linearly.
constexpr size_t kFewNames = 4;

template <typename Predicate>
void erase_siblings(State& state, Predicate predicate) {
  state.siblings.erase(std::remove_if(state.siblings.begin(), state.siblings.end(), predicate),
                       state.siblings.end());
}

/// A lookup table for the field or member names that a request lists.
class Names {
 public:
  static constexpr size_t kNone = SIZE_MAX;

  explicit Names(std::span<const std::string_view> names) {
    for (size_t i = 0; i < names.size(); ++i) {
      places_.emplace_back(names[i], i);
    }
    if (places_.size() > kFewNames) {
      std::sort(places_.begin(), places_.end());
    }
  }

  /// Returns the index of the name's last occurrence in the request, or kNone.
  size_t find(std::string_view name) const {
    if (places_.size() > kFewNames) {
      const auto behind = std::upper_bound(places_.begin(), places_.end(), std::pair(name, kNone));
      return behind != places_.begin() && std::prev(behind)->first == name
                 ? std::prev(behind)->second
                 : kNone;
    }
    for (size_t i = places_.size(); i > 0; --i) {
      if (places_[i - 1].first == name) {
        return places_[i - 1].second;
      }
    }
    return kNone;
  }

 private:
  std::vector<std::pair<std::string_view, size_t>> places_;
};

/// A counting hash filter that cheaply identifies names that occur only once.
class NameFilter {
 public:
  explicit NameFilter(size_t names) : seen_(names * kBytesAName + 1) {}

  void add(std::string_view name) {
    uint8_t& seen = seen_[place_of(name)];
    seen = static_cast<uint8_t>(std::min(seen + 1, 2));
  }
  /// Returns true if the name was certainly added only once.
  bool is_alone(std::string_view name) const { return seen_[place_of(name)] == 1; }

 private:
  static constexpr size_t kBytesAName = 8;

  size_t place_of(std::string_view name) const {
    uint64_t hash = 0xcbf29ce484222325ULL;  // FNV-1a
    for (const char byte : name) {
      hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3ULL;
    }
    return (hash ^ (hash >> 32)) % seen_.size();
  }

  std::vector<uint8_t> seen_;
};

}  // namespace

/// FNV-1a with a final mixing step.
uint64_t scan_hash(std::string_view name) {
  uint64_t hash = 0xcbf29ce484222325ULL;
  for (const char byte : name) {
    hash = (hash ^ static_cast<uint8_t>(byte)) * 0x100000001b3ULL;
  }
  hash = (hash ^ (hash >> 32)) * 0xd6e8feb86659fd93ULL;
  return (hash ^ (hash >> 32)) >> 12;
}

Element element_of(const Sibling& sibling) {
  std::string_view bytes = sibling.value.bytes();
  if (sibling.type == kTypeSortedSet && bytes.size() >= kScoreBytes) {
    return {bytes.substr(kScoreBytes), bytes.substr(0, kScoreBytes)};
  }
  if (sibling.type == kTypeList) {
    return {bytes_of_element(sibling), {}};
  }
  if ((sibling.type != kTypeHash && sibling.type != kTypeStream) || bytes.empty()) {
    return {bytes, {}};
  }
  size_t length = static_cast<uint8_t>(bytes.front());
  bytes.remove_prefix(1);
  if (length == kLongName) {
    uint32_t long_length = 0;
    if (bytes.size() < sizeof long_length) {
      return {};
    }
    std::memcpy(&long_length, bytes.data(), sizeof long_length);
    bytes.remove_prefix(sizeof long_length);
    length = long_length;
  }
  length = std::min(length, bytes.size());
  return {bytes.substr(0, length), bytes.substr(length)};
}

Sibling new_element(uint8_t type, const Element& element) {
  Sibling sibling;
  sibling.type = type;
  sibling.is_register = true;  // This flag lets a later SET overwrite the element.
  if (type == kTypeSet) {
    sibling.value = Value::copied(element.name);
    return sibling;
  }
  if (type == kTypeSortedSet) {
    sibling.value = Value::taken(std::move(std::string(element.value).append(element.name)));
    return sibling;
  }
  std::string bytes;
  bytes.reserve(1 + sizeof(uint32_t) + element.name.size() + element.value.size());
  if (element.name.size() < kLongName) {
    bytes.push_back(static_cast<char>(element.name.size()));
  } else {
    const auto length = static_cast<uint32_t>(element.name.size());
    bytes.push_back(static_cast<char>(kLongName));
    bytes.append(reinterpret_cast<const char*>(&length), sizeof length);
  }
  bytes.append(element.name).append(element.value);
  sibling.value = Value::taken(std::move(bytes));
  return sibling;
}

std::optional<Sibling> collection_of(const State& state, uint64_t now_ms) {
  if (!has_elements(state)) [[likely]] {
    return std::nullopt;
  }
  const ExpiryTimes lifetimes(state);
  const bool may_be_dead = lifetimes.has_expiry_markers();
  Sibling shown;
  shown.type = kTypeExpiryMarker;
  shown.is_register = true;
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type == kTypeString || sibling.type == kTypeExpiryMarker ||
        (may_be_dead && !lifetimes.is_alive(sibling, now_ms))) {
      continue;
    }
    shown.type = KINDRED_BUG(higher_type_shows) && shown.type != kTypeExpiryMarker
                     ? std::max(shown.type, sibling.type)
                     : std::min(shown.type, sibling.type);
    shown.dot = std::max(shown.dot, sibling.dot);
  }
  shown.expire_at_ms = lifetimes.next_expiry_ms(now_ms);
  if (shown.type == kTypeHyperLogLog) {
    shown.type = kTypeString;
    shown.value = merged_hyperloglog(state, now_ms);
  }
  return shown.type == kTypeExpiryMarker ? std::nullopt : std::optional(shown);
}

bool is_collection(const State& state, uint64_t now_ms) {
  if (!has_elements(state)) [[likely]] {
    return false;
  }
  const ExpiryTimes lifetimes(state);
  return std::any_of(state.siblings.begin(), state.siblings.end(), [&](const Sibling& sibling) {
    return sibling.type != kTypeString && lifetimes.is_alive(sibling, now_ms);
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
  const Names wanted(names);
  std::vector<std::optional<Element>> found(names.size());
  for (size_t i = state_.siblings.size(); i > 0; --i) {
    const Sibling& sibling = state_.siblings[i - 1];
    const Element element = element_of(sibling);
    const size_t place = is_living(sibling) ? wanted.find(element.name) : Names::kNone;
    if (place != Names::kNone && !found[place]) {
      found[place] = element;
    }
  }
  for (size_t i = 0; i < names.size(); ++i) {
    found[i] = found[wanted.find(names[i])];
  }
  return found;
}

std::vector<Element> Elements::all() const {
  if (type_ == kTypeList) {
    const std::vector<uint32_t> order = list_order(state_, now_ms_);
    std::vector<Element> elements(order.size());
    std::transform(order.begin(), order.end(), elements.begin(),
                   [this](uint32_t place) { return element_of(state_.siblings[place]); });
    return elements;
  }
  NameFilter filter(state_.siblings.size());
  std::vector<Element> elements;
  elements.reserve(state_.siblings.size());
  for (const Sibling& sibling : state_.siblings) {
    if (is_living(sibling)) {
      elements.push_back(element_of(sibling));
      filter.add(elements.back().name);
    }
  }
  std::vector<std::string_view> unsure;
  for (const Element& element : elements) {
    if (!filter.is_alone(element.name)) {
      unsure.push_back(element.name);
    }
  }
  if (unsure.empty()) [[likely]] {
    return elements;
  }
  const Names places(unsure);  // The last occurrence of a name is its newest version.
  size_t place = 0;
  elements.erase(std::remove_if(elements.begin(), elements.end(),
                                [&](const Element& element) {
                                  return !filter.is_alone(element.name) &&
                                         places.find(element.name) != place++;
                                }),
                 elements.end());
  return elements;
}

size_t remove_elements(State* state, uint8_t type, std::span<const std::string_view> names,
                       uint64_t now_ms) {
  const Names wanted(names);
  const ExpiryTimes lifetimes(*state);
  std::vector<bool> was_there(names.size());
  erase_siblings(*state, [&](const Sibling& sibling) {
    if (sibling.type != type || !lifetimes.is_alive(sibling, now_ms)) {
      return false;
    }
    const size_t place = wanted.find(element_of(sibling).name);
    if (place == Names::kNone) {
      return false;
    }
    was_there[place] = true;
    return true;
  });
  return static_cast<size_t>(std::count(was_there.begin(), was_there.end(), true));
}

size_t put_elements(State* state, uint8_t type, std::span<const Element> elements,
                    uint64_t now_ms) {
  std::vector<std::string_view> names;
  names.reserve(elements.size());
  for (const Element& element : elements) {
    names.push_back(element.name);
  }
  const size_t were_there = remove_elements(state, type, names, now_ms);
  const Names places(names);
  size_t written = 0;
  for (size_t i = 0; i < elements.size(); ++i) {
    if (places.find(elements[i].name) == i) {
      state->siblings.push_back(new_element(type, elements[i]));
      ++written;
    }
  }
  return written - were_there;
}

void remove_living(State* state, uint64_t now_ms) {
  const ExpiryTimes lifetimes(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker
               ? sibling.expire_at_ms > now_ms
               : sibling.type == kTypeString || lifetimes.is_alive(sibling, now_ms);
  });
}

void drop_dead_elements(State* state, uint64_t now_ms) {
  const ExpiryTimes lifetimes(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker
               ? sibling.expire_at_ms <= now_ms
               : sibling.type != kTypeString && !lifetimes.is_alive(sibling, now_ms);
  });
}

void drop_elements(State* state) {
  erase_siblings(*state, [](const Sibling& sibling) { return sibling.type != kTypeString; });
}

void set_collection_expiry(State* state, uint64_t end_ms, uint64_t now_ms) {
  erase_siblings(*state, [now_ms](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker && sibling.expire_at_ms > now_ms;
  });
  if (end_ms != 0) {
    Sibling end;
    end.type = kTypeExpiryMarker;
    end.is_register = true;
    end.expire_at_ms = end_ms;
    // Insert the TTL marker at the front. The last new entry gets the write id that DPUT returns to
    // the client, and that entry must be the element.
    state->siblings.insert(state->siblings.begin(), end);
  }
}

}  // namespace kindred

#include "replication/types/list/list_positions.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <set>
#include <utility>

namespace kindred::types {

namespace {

/// The first byte of a stored list element is one of the following kinds. For a pushed element, it
/// is also the first byte of the sort key, so LPUSH elements sort before RPUSH elements.
constexpr uint8_t kPositioned = 0;  // Followed by a one-byte length and an explicit sort key.
constexpr uint8_t kPushedFirst = 0x7f;
constexpr uint8_t kPushedLast = 0x80;
constexpr size_t kPositionedHeadBytes = 2;  // The kind and the length.

/// The sort key of a pushed element: the kind byte, the write's timestamp and the writer's id. For
/// LPUSH, the bits of the timestamp and id are inverted, so that the newest element sorts first.
using PushedPosition = std::array<char, 1 + sizeof(Stamp) + sizeof(ActorId)>;

uint8_t kind_of(const Sibling& sibling) {
  return sibling.value.size() == 0 ? kPushedLast
                                   : static_cast<uint8_t>(sibling.value.bytes().front());
}

PushedPosition pushed_position(const Sibling& sibling) {
  constexpr uint64_t kNewest = std::numeric_limits<uint64_t>::max();
  const Dot dot = sibling.dot.is_zero() ? Dot{kNewest, kNewest} : sibling.dot;
  const uint8_t kind = kind_of(sibling);
  const uint64_t inverted = kind == kPushedFirst ? kNewest : 0;
  PushedPosition position;
  size_t at = 0;
  position[at++] = static_cast<char>(kind);
  for (const uint64_t number : {dot.stamp ^ inverted, dot.actor ^ inverted}) {
    const uint64_t highest_first = __builtin_bswap64(number);
    std::memcpy(&position[at], &highest_first, sizeof highest_first);
    at += sizeof highest_first;
  }
  return position;
}

Sibling list_sibling(std::string_view stored) {
  Sibling sibling;
  sibling.type = kTypeList;
  sibling.is_register = true;  // This flag lets a later SET overwrite the element.
  sibling.value = Value::copied(stored);
  return sibling;
}

bool has_explicit_position(const Sibling& sibling) {
  return kind_of(sibling) == kPositioned;
}

std::string_view explicit_position(const Sibling& sibling) {
  const std::string_view bytes = sibling.value.bytes();
  return bytes.size() < kPositionedHeadBytes
             ? std::string_view()
             : bytes.substr(kPositionedHeadBytes, static_cast<uint8_t>(bytes[1]));
}

}  // namespace

Sibling pushed_element(ListEnd end, std::string_view bytes) {
  std::string value;
  value.reserve(1 + bytes.size());
  value.push_back(static_cast<char>(end == ListEnd::kFirst ? kPushedFirst : kPushedLast));
  value.append(bytes);
  return list_sibling(value);
}

Sibling positioned_element(std::string_view position, std::string_view bytes) {
  std::string value;
  value.reserve(2 + position.size() + bytes.size());
  value.push_back(static_cast<char>(kPositioned));
  value.push_back(static_cast<char>(position.size()));
  value.append(position).append(bytes);
  return list_sibling(value);
}

void add_hidden(const State& state, std::vector<uint32_t>* selected) {
  std::set<std::string_view> positions;
  for (const uint32_t i : *selected) {
    if (has_explicit_position(state.siblings[i])) {
      positions.insert(explicit_position(state.siblings[i]));
    }
  }
  for (uint32_t i = 0; !positions.empty() && i < state.siblings.size(); ++i) {
    const Sibling& sibling = state.siblings[i];
    if (sibling.type == kTypeList && has_explicit_position(sibling) &&
        positions.contains(explicit_position(sibling))) {
      selected->push_back(i);
    }
  }
}

Sibling replacement_element(const Sibling& old, std::string_view bytes) {
  return positioned_element(list_position_of(old), bytes);
}

std::string_view bytes_of_element(const Sibling& sibling) {
  const std::string_view bytes = sibling.value.bytes();
  const size_t before =
      has_explicit_position(sibling) ? kPositionedHeadBytes + explicit_position(sibling).size() : 1;
  return bytes.substr(std::min(before, bytes.size()));
}

std::string list_position_of(const Sibling& sibling) {
  if (has_explicit_position(sibling)) {
    return std::string(explicit_position(sibling));
  }
  const PushedPosition position = pushed_position(sibling);
  return {position.data(), position.size()};
}

int compare_positions(const Sibling& a, const Sibling& b) {
  if (has_explicit_position(a) || has_explicit_position(b)) {
    return list_position_of(a).compare(list_position_of(b));
  }
  return std::memcmp(pushed_position(a).data(), pushed_position(b).data(), sizeof(PushedPosition));
}

std::string position_between(std::string_view before, std::string_view after, ListEnd nearer) {
  constexpr unsigned kDigits = 256;
  const auto low_digit = [before](size_t i) {
    return i < before.size() ? static_cast<uint8_t>(before[i]) : 0U;
  };
  size_t i = 0;
  while (i < after.size() && low_digit(i) == static_cast<uint8_t>(after[i])) {
    ++i;
  }
  std::string position(after.substr(0, i));
  unsigned high = i < after.size() ? static_cast<uint8_t>(after[i]) : kDigits;
  // While no byte value fits between the bounds, copy a byte of `before` and try the next one.
  for (; high - low_digit(i) < 2; ++i) {
    position.push_back(static_cast<char>(low_digit(i)));
    high = kDigits;
  }
  position.push_back(static_cast<char>(nearer == ListEnd::kFirst ? low_digit(i) + 1 : high - 1));
  return position;
}

// This is list labelling as in Bender et al., "Two simplified algorithms for maintaining order in a
// list" (2002). A wider window must allow shorter positions, so rewriting W elements makes room for
// a proportional number of insertions, and an insertion rewrites O(log N) elements on average.
std::optional<IndexRange> insertion_window(size_t at, size_t length,
                                           const std::function<Sibling(size_t)>& element_at) {
  constexpr size_t kWidening = 4;
  constexpr size_t kSpareBytesPerWidening = 16;  // This exceeds the suffix of a new position.
  IndexRange window;
  for (size_t reach = 1, spare = kSpareBytesPerWidening; window.count < length;
       reach *= kWidening, spare += kSpareBytesPerWidening) {
    window.first = at - std::min(at, reach);
    window.count = std::min(length, at + reach) - window.first;
    const Sibling low = element_at(window.first);
    const Sibling high = element_at(window.first + window.count - 1);
    if (position_between(list_position_of(low), list_position_of(high), ListEnd::kFirst).size() +
            spare <=
        kPositionBytesMax) {
      return window;
    }
  }
  return std::nullopt;
}

std::vector<uint32_t> list_order(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  const bool may_be_dead = expiry.has_expiry_markers();
  std::vector<uint32_t> pushed;  // Elements pushed to the head, which are reversed below.
  std::vector<uint32_t> last;
  std::vector<std::pair<std::string_view, uint32_t>> positioned;
  last.reserve(state.siblings.size());
  for (uint32_t i = 0; i < state.siblings.size(); ++i) {
    const Sibling& sibling = state.siblings[i];
    if (sibling.type != kTypeList || (may_be_dead && !expiry.is_alive(sibling, now_ms))) {
      continue;
    }
    const uint8_t kind = kind_of(sibling);
    if (kind == kPositioned) {
      positioned.emplace_back(explicit_position(sibling), i);
    } else {
      (kind == kPushedFirst ? pushed : last).push_back(i);
    }
  }
  if (pushed.empty()) {
    pushed = std::move(last);
  } else {
    std::reverse(pushed.begin(), pushed.end());
    pushed.insert(pushed.end(), last.begin(), last.end());
  }
  if (positioned.empty()) {
    return pushed;
  }
  if (!std::is_sorted(positioned.begin(), positioned.end())) {
    std::sort(positioned.begin(), positioned.end());
  }
  std::vector<uint32_t> order;
  order.reserve(pushed.size() + positioned.size());
  auto from = pushed.begin();
  for (size_t i = 0; i < positioned.size(); ++i) {
    const auto& [position, sibling] = positioned[i];
    if (i + 1 < positioned.size() && positioned[i + 1].first == position) {
      continue;  // Of two concurrent writes to the same list element, the newer wins.
    }
    const auto to = std::upper_bound(
        from, pushed.end(), position, [&state](std::string_view wanted, uint32_t other) {
          const PushedPosition its = pushed_position(state.siblings[other]);
          return wanted < std::string_view(its.data(), its.size());
        });
    order.insert(order.end(), from, to);
    order.push_back(sibling);
    from = to;
  }
  order.insert(order.end(), from, pushed.end());
  return order;
}

}  // namespace kindred::types

#include "replication/types/list/list.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>
#include <optional>
#include <utility>

#include "replication/types/data_type.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"

// List elements are sorted by their position, a byte string that is compared lexicographically. A
// pushed element's position is derived from its dot (unique write id) and the end that it was
// pushed to, so concurrent pushes have the same order on every replica. Elements written by LSET or
// LINSERT store their position explicitly.

namespace kindred::types {
namespace {

/// The first byte of a stored list element is one of the following kinds. For a pushed element, it
/// is also the first byte of the sort key, so LPUSH elements sort before RPUSH elements.
constexpr uint8_t kPositioned = 0;  // Followed by a one-byte length and an explicit sort key.
constexpr uint8_t kPushedFirst = 0x7f;
constexpr uint8_t kPushedLast = 0x80;
constexpr size_t kPositionedHeadBytes = 2;  // The kind and the length.
constexpr size_t kPositionBytesMax = 255;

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

/// Returns an empty string for a pushed element.
std::string_view explicit_position(const Sibling& sibling) {
  const std::string_view bytes = sibling.value.bytes();
  return bytes.size() < kPositionedHeadBytes || !has_explicit_position(sibling)
             ? std::string_view()
             : bytes.substr(kPositionedHeadBytes, static_cast<uint8_t>(bytes[1]));
}

/// Encodes an element that is pushed to the given end of a list. The caller assigns its dot (write
/// id) later.
Sibling pushed_element(ListEnd end, std::string_view bytes) {
  std::string value;
  value.reserve(1 + bytes.size());
  value.push_back(static_cast<char>(end == ListEnd::kFirst ? kPushedFirst : kPushedLast));
  value.append(bytes);
  return list_sibling(value);
}

/// Encodes a list element with the explicit sort key `position`, which may have at most
/// `kPositionBytesMax` bytes.
Sibling positioned_element(std::string_view position, std::string_view bytes) {
  std::string value;
  value.reserve(2 + position.size() + bytes.size());
  value.push_back(static_cast<char>(kPositioned));
  value.push_back(static_cast<char>(position.size()));
  value.append(position).append(bytes);
  return list_sibling(value);
}

/// Returns a list element's value as clients see it, without the header that determines its order.
std::string_view bytes_of_element(const Sibling& sibling) {
  const std::string_view bytes = sibling.value.bytes();
  const size_t before =
      has_explicit_position(sibling) ? kPositionedHeadBytes + explicit_position(sibling).size() : 1;
  return bytes.substr(std::min(before, bytes.size()));
}

/// Returns the byte string by which a list element is sorted. A newly pushed element that has no
/// write id yet sorts before (LPUSH) or after (RPUSH) all others.
std::string list_position_of(const Sibling& sibling) {
  if (has_explicit_position(sibling)) {
    return std::string(explicit_position(sibling));
  }
  const PushedPosition position = pushed_position(sibling);
  return {position.data(), position.size()};
}

/// Compares two elements by their order in the list, with a result like that of memcmp().
int compare_positions(const Sibling& a, const Sibling& b) {
  if (has_explicit_position(a) || has_explicit_position(b)) {
    return list_position_of(a).compare(list_position_of(b));
  }
  return std::memcmp(pushed_position(a).data(), pushed_position(b).data(), sizeof(PushedPosition));
}

/// Returns the elements that an insertion before index `at` involves, where 0 < at < length. The
/// first and the last of them keep their positions, and those in between get new ones. Usually the
/// window has just the two neighbours. It widens when repeated insertions have made their positions
/// too long. Returns nullopt if the entire list must be rewritten.
///
/// This is list labelling as in Bender et al., "Two simplified algorithms for maintaining order in
/// a list" (2002). A wider window must allow shorter positions, so rewriting W elements makes room
/// for a proportional number of insertions, and an insertion rewrites O(log N) elements on average.
std::optional<IndexRange> insertion_window(size_t at, size_t length, const ElementRange& elements) {
  constexpr size_t kWidening = 4;
  constexpr size_t kSpareBytesPerWidening = 16;  // This exceeds the suffix of a new position.
  IndexRange window;
  for (size_t reach = 1, spare = kSpareBytesPerWidening; window.count < length;
       reach *= kWidening, spare += kSpareBytesPerWidening) {
    window.first = at - std::min(at, reach);
    window.count = std::min(length, at + reach) - window.first;
    const Sibling low = elements.at(window.first);
    const Sibling high = elements.at(window.first + window.count - 1);
    if (position_between(list_position_of(low), list_position_of(high), ListEnd::kFirst).size() +
            spare <=
        kPositionBytesMax) {
      return window;
    }
  }
  return std::nullopt;
}

/// Returns the list's unexpired elements from head to tail. The siblings must be sorted by dot.
std::vector<const Sibling*> list_order(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  const bool may_be_dead = expiry.has_expiry_markers();
  std::vector<const Sibling*> pushed;  // Elements pushed to the head, which are reversed below.
  std::vector<const Sibling*> last;
  std::vector<std::pair<std::string_view, const Sibling*>> positioned;
  last.reserve(state.siblings.size());
  for (const Sibling& sibling : state.siblings) {
    if (sibling.type != kTypeList || (may_be_dead && !expiry.is_alive(sibling, now_ms))) {
      continue;
    }
    const uint8_t kind = kind_of(sibling);
    if (kind == kPositioned) {
      positioned.emplace_back(explicit_position(sibling), &sibling);
    } else {
      (kind == kPushedFirst ? pushed : last).push_back(&sibling);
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
  std::vector<const Sibling*> order;
  order.reserve(pushed.size() + positioned.size());
  auto from = pushed.begin();
  for (size_t i = 0; i < positioned.size(); ++i) {
    const auto& [position, sibling] = positioned[i];
    if (i + 1 < positioned.size() && positioned[i + 1].first == position) {
      continue;  // Of two concurrent writes to the same list element, the newer wins.
    }
    const auto to = std::upper_bound(from, pushed.end(), position,
                                     [](std::string_view wanted, const Sibling* other) {
                                       const PushedPosition its = pushed_position(*other);
                                       return wanted < std::string_view(its.data(), its.size());
                                     });
    order.insert(order.end(), from, to);
    order.push_back(sibling);
    from = to;
  }
  order.insert(order.end(), from, pushed.end());
  return order;
}

/// Fails the key and returns false if the list would exceed its byte limit with `written`, or its
/// element limit with `added` more elements. Removals are not checked, because merging after a
/// network partition can leave a list above the limits.
bool list_has_room(Key& key, Names written, size_t added, const Elements& list,
                   const MutationLimits& limits) {
  uint64_t bytes = 0;
  for (const std::string_view element : written) {
    bytes += element.size();
  }
  if (list.paged() != nullptr || bytes + list.stored_bytes() <= limits.value_bytes_max) {
    bytes += list.stored_bytes();
  } else {
    // A write without a quorum keeps the expired elements, which must not count.
    list.visit([&bytes](const Element& element) { bytes += element.stored->value.size(); });
  }
  const OutcomeCode code = bytes > limits.value_bytes_max ? OutcomeCode::kTooLong
                           : added > 0 && list.size() + added > kElementsMax
                               ? OutcomeCode::kTooManyElements
                               : OutcomeCode::kOk;
  key.fail(code);
  return code == OutcomeCode::kOk;
}

/// Returns the elements from index `first` to `last`, following the rules of LRANGE. They are
/// counted from the nearer end, because hidden versions make that a scan.
ElementRange list_slice_of(const Elements& list, int64_t first, int64_t last) {
  const size_t length = list.size();
  const IndexRange range = index_range(first, last, length);
  const size_t behind = length - range.first - range.count;
  const bool from_end = behind < range.first;
  return list.index(Index::kPrimary)
      .drop(from_end ? behind : range.first, from_end)
      .take(range.count, from_end);
}

/// Replaces the `moved` elements with copies, among which `element` is inserted at index `at`.
/// `encode(bytes)` is called for each of them in list order.
void rewrite_with(ElementEditor& list, const ElementRange& moved, size_t at,
                  std::string_view element, FunctionRef<Sibling(std::string_view)> encode) {
  const auto rewrite = [&](const Element& old) {
    list.add(encode(old.name));
    list.erase(*old.stored);
  };
  moved.take(at).for_each(rewrite);
  list.add(encode(element));
  moved.drop(at).for_each(rewrite);
}

/// Inserts the element of an LINSERT between the indexes `at - 1` and `at`.
void insert_between(ElementEditor& list, size_t at, bool is_after, std::string_view element,
                    uint32_t random) {
  const ElementRange all = list.index(Index::kPrimary);
  const auto window = insertion_window(at, list.size(), all);
  if (!window) {
    return rewrite_with(list, all, at, element, [](std::string_view bytes) {
      return pushed_element(ListEnd::kLast, bytes);
    });
  }
  const ElementRange rest = all.drop(window->first);
  std::string position =
      position_between(list_position_of(rest.at(0)), list_position_of(rest.at(window->count - 1)),
                       is_after ? ListEnd::kLast : ListEnd::kFirst);
  // A random suffix gives concurrent insertions at the same spot different sort keys, so that
  // neither overwrites the other.
  put(&position, random);
  const ElementRange moved = rest.drop(1).take(window->count - 2);
  uint32_t number = 0;
  rewrite_with(list, moved, at - window->first - 1, element, [&](std::string_view bytes) {
    return positioned_element(
        moved.empty() ? position : position + pack_fields(__builtin_bswap32(++number)), bytes);
  });
}

/// The number of elements that LTRIM removes from the head and from the tail of a list.
std::pair<size_t, size_t> trimmed_off(int64_t first, int64_t last, size_t length) {
  const auto size = static_cast<int64_t>(length);
  const auto within = [size](int64_t count) {
    return static_cast<size_t>(std::clamp<int64_t>(count, 0, size));
  };
  return {within(first < 0 ? first + size : first),
          within(last < 0 ? -(last + 1) : size - 1 - last)};
}

/// A list element is identified by its position instead of by a name.
/// Element::name holds the bytes that the client pushed.
class ListType final : public DataType {
 public:
  ListType()
      : DataType({.tag = kTypeList,
                  .name = "list",
                  .has_names = false,
                  .encoding = "quicklist",
                  .order = Index::kPrimary}) {}

  Element decode(const Sibling& stored) const override {
    return {bytes_of_element(stored), {}, 0, &stored};
  }

  Value encode(const Element& element) const override {
    return pushed_element(ListEnd::kLast, element.name).value;
  }

  std::string_view object_encoding(const State& state, uint64_t) const override {
    // A listpack adds two bytes to a short element, of which the stored form already has one.
    const size_t bytes = value_bytes(state) + state.siblings.size();
    return bytes <= kListpackBytesMax ? "listpack" : traits().encoding;
  }

  std::vector<Element> elements(const State& state, uint64_t now_ms) const override {
    return ordered_elements(state, now_ms);
  }

  std::vector<const Sibling*> sorted(const State& state, uint64_t now_ms) const override {
    return list_order(state, now_ms);
  }

  std::string_view identity(const Sibling& element) const override {
    return explicit_position(element);
  }

  std::string primary_key(const Sibling& element) const override {
    return list_position_of(element);
  }

  bool is_same_element(const Sibling& a, const Sibling& b) const override {
    return compare_positions(a, b) == 0;
  }
};

}  // namespace

const DataType& list_type() {
  static const ListType type;
  return type;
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

void List::visit_range(int64_t first, int64_t last, ElementVisitor visit) {
  const Elements list = key_.read(kTypeList);
  list_slice_of(list, first, last).for_each(visit);
}

std::vector<size_t> List::find(std::string_view element, const Search& search) {
  const bool from_end = search.rank < 0;
  // Use the bitwise complement, because negating INT64_MIN would overflow.
  auto skipped = static_cast<uint64_t>(from_end ? ~search.rank : search.rank - 1);
  const Elements list = key_.read(kTypeList);
  const size_t length = list.size();
  std::vector<size_t> found;
  size_t compared = 0;
  const auto compare = [&](const Sibling& stored) {
    const bool matches = bytes_of_element(stored) == element;
    if (matches && skipped > 0) {
      --skipped;
    } else if (matches) {
      found.push_back(from_end ? length - 1 - compared : compared);
    }
    return ++compared != search.compared_max &&
           (search.matches_max == 0 || found.size() < search.matches_max);
  };
  list.index(Index::kPrimary).visit(compare, from_end);
  return found;
}

size_t List::push(ListEnd end, Names elements, bool only_if_present) {
  size_t length = 0;
  key_.write(kTypeList, [&](ElementEditor& list, const MutationLimits& limits) {
    length = list.size();
    if ((length == 0 && only_if_present) ||
        !list_has_room(key_, elements, elements.size(), list, limits)) {
      return false;
    }
    for (const std::string_view element : elements) {
      list.add(pushed_element(end, element));
    }
    length += elements.size();
    return true;
  });
  return length;
}

size_t List::pop(ListEnd end, size_t count, ElementVisitor visit) {
  size_t length = 0;
  key_.write(kTypeList, [&](ElementEditor& list, const MutationLimits&) {
    length = list.size();
    const auto take = [&](const Element& element) {
      visit(element);
      list.erase(*element.stored);
    };
    const bool from_end = end == ListEnd::kLast;
    list.index(Index::kPrimary).take(count, from_end).for_each(take, from_end);
    return !list.removed().empty();
  });
  return length;
}

bool List::set(int64_t index, std::string_view element) {
  return key_.write(kTypeList, [&](ElementEditor& list, const MutationLimits& limits) {
    const ElementRange target = list_slice_of(list, index, index);
    if (target.empty() || !list_has_room(key_, {&element, 1}, 0, list, limits)) {
      return false;
    }
    const Sibling old = target.at(0);
    list.erase(old);
    list.add(positioned_element(list_position_of(old), element));
    return true;
  });
}

int64_t List::insert(std::string_view pivot, bool is_after, std::string_view element,
                     uint32_t random) {
  size_t length = 0;
  const auto apply = [&](ElementEditor& list, const MutationLimits& limits) {
    length = list.size();
    size_t before_pivot = 0;
    list.index(Index::kPrimary).visit([&](const Sibling& other) {
      const bool differs = bytes_of_element(other) != pivot;
      before_pivot += differs ? 1 : 0;
      return differs;
    });
    if (before_pivot == length || !list_has_room(key_, {&element, 1}, 1, list, limits)) {
      return false;
    }
    if (const size_t at = before_pivot + (is_after ? 1 : 0); at == 0 || at == length) {
      list.add(pushed_element(at == 0 ? ListEnd::kFirst : ListEnd::kLast, element));
    } else {
      insert_between(list, at, is_after, element, random);
    }
    return true;
  };
  return key_.write(kTypeList, apply) ? static_cast<int64_t>(length) + 1 : length == 0 ? 0 : -1;
}

size_t List::remove(int64_t count, std::string_view element) {
  const size_t wanted = count == 0  ? SIZE_MAX
                        : count < 0 ? 0 - static_cast<size_t>(count)
                                    : static_cast<size_t>(count);
  size_t removed = 0;
  key_.write(kTypeList, [&](ElementEditor& list, const MutationLimits&) {
    const auto erase_if_equal = [&](const Sibling& stored) {
      if (bytes_of_element(stored) == element) {
        list.erase(stored);
        ++removed;
      }
      return removed < wanted;
    };
    list.index(Index::kPrimary).visit(erase_if_equal, /*from_end=*/count < 0);
    return removed > 0;
  });
  return removed;
}

size_t List::trim(int64_t first, int64_t last) {
  size_t length = 0;
  key_.write(kTypeList, [&](ElementEditor& list, const MutationLimits&) {
    length = list.size();
    const auto [head, tail] = trimmed_off(first, last, length);
    const ElementRange all = list.index(Index::kPrimary);
    list.erase(all.take(head));
    list.erase(all.take(std::min(tail, length - head), /*from_end=*/true));
    return !list.removed().empty();
  });
  return length;
}

}  // namespace kindred::types

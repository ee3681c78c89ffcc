#include "replication/types/list/list.h"

#include <algorithm>
#include <utility>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/collection_type.h"
#include "replication/types/collections/visible_elements.h"
#include "replication/types/integers.h"
#include "replication/types/packing.h"
#include "replication/types/type_table.h"

namespace kindred::types {
namespace {

/// The positions of a list's elements in State::siblings, from the list's head to its tail.
using Order = std::vector<uint32_t>;

/// Returns the elements from index `first` to `last`, following the rules of LRANGE.
std::span<const uint32_t> list_part_of(const Order& order, int64_t first, int64_t last) {
  const IndexRange range = index_range(first, last, order.size());
  return std::span(order).subspan(range.first, range.count);
}

/// Returns up to `count` elements from one end of the list, in the order they would be popped.
Order taken_from(const Order& order, ListEnd end, size_t count) {
  const auto wanted = static_cast<std::ptrdiff_t>(std::min(order.size(), count));
  return end == ListEnd::kFirst ? Order(order.begin(), order.begin() + wanted)
                                : Order(order.rbegin(), order.rbegin() + wanted);
}

void visit_indexes(std::span<const uint32_t> indexes, const State& state, ElementVisitor visit) {
  for (const uint32_t index : indexes) {
    visit({bytes_of_element(state.siblings[index]), {}});
  }
}

/// Removes the list elements at these indexes of `state->siblings`. Older versions that concurrent
/// LSETs left behind are removed too, so that they do not reappear.
void remove_from_list(State* state, Order indexes) {
  add_hidden(*state, &indexes);
  std::vector<bool> is_removed(state->siblings.size());
  for (const uint32_t index : indexes) {
    is_removed[index] = true;
  }
  erase_siblings(*state, [&](const Sibling& sibling) -> bool {
    return is_removed[static_cast<size_t>(&sibling - state->siblings.data())];
  });
}

/// Fails the key and returns false if the list would exceed its byte limit with `written`, or its
/// element limit with `added` more elements. Removals are not checked, because merging after a
/// network partition can leave a list above the limits.
bool list_has_room(Key& key, Names written, size_t added, const State& state, const Order& order,
                   const MutationLimits& limits) {
  size_t bytes = limits.omitted.bytes;
  for (const std::string_view element : written) {
    bytes += element.size();
  }
  for (const uint32_t index : order) {
    bytes += state.siblings[index].value.size();
  }
  const OutcomeCode code = bytes > limits.value_bytes_max ? OutcomeCode::kTooLong
                           : added > 0 && order.size() + limits.omitted.count + added > kElementsMax
                               ? OutcomeCode::kTooManyElements
                               : OutcomeCode::kOk;
  key.fail(code);
  return code == OutcomeCode::kOk;
}

/// Replaces the `moved` elements with copies, among which `element` is inserted at index `at`.
/// `encode(bytes)` is called for each of them in list order.
template <typename Encode>
void rewrite_with(State* state, std::span<const uint32_t> moved, size_t at,
                  std::string_view element, Encode encode) {
  std::vector<Sibling> written;
  for (size_t i = 0; i <= moved.size(); ++i) {
    written.push_back(
        encode(i == at ? element : bytes_of_element(state->siblings[moved[i < at ? i : i - 1]])));
  }
  remove_from_list(state, Order(moved.begin(), moved.end()));
  state->siblings.insert(state->siblings.end(), written.begin(), written.end());
}

/// Inserts the element of an LINSERT between `order[at - 1]` and `order[at]`.
void insert_between(State* state, std::span<const uint32_t> order, size_t at, bool is_after,
                    std::string_view element, uint32_t random) {
  const auto element_at = [&](size_t index) { return state->siblings[order[index]]; };
  const auto window = insertion_window(at, order.size(), element_at);
  if (!window) {
    rewrite_with(state, order, at, element,
                 [](std::string_view bytes) { return pushed_element(ListEnd::kLast, bytes); });
    return;
  }
  const auto side = is_after ? ListEnd::kLast : ListEnd::kFirst;
  std::string position =
      position_between(list_position_of(element_at(window->first)),
                       list_position_of(element_at(window->first + window->count - 1)), side);
  // A random suffix gives concurrent insertions at the same spot different sort keys, so that
  // neither overwrites the other.
  put(&position, random);
  const auto moved = order.subspan(window->first + 1, window->count - 2);
  uint32_t number = 0;
  rewrite_with(state, moved, at - window->first - 1, element, [&](std::string_view bytes) {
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

// The following functions use the index of a large list.

/// Returns the elements from index `first` to `last`, following the rules of LRANGE. They are
/// counted from the nearer end, because hidden versions make that a scan.
VisibleElements list_slice_of(const Collection& all, int64_t first, int64_t last) {
  const IndexRange range = index_range(first, last, all.count());
  const size_t behind = all.count() - range.first - range.count;
  const bool from_end = behind < range.first;
  return VisibleElements(all)
      .take((from_end ? behind : range.first) + range.count, from_end)
      .take(range.count, !from_end);
}

void visit_slice(const VisibleElements& elements, ElementVisitor visit) {
  elements.visit([&visit](const Sibling& element) {
    visit({bytes_of_element(element), {}});
    return true;
  });
}

/// Selects the elements around the point at which LINSERT inserts; see insertion_window().
void select_around_pivot(std::string_view wanted, bool is_after, CollectionSubset* subset) {
  const Collection& all = subset->source();
  size_t pivot = 0;
  VisibleElements(all).visit([&](const Sibling& element) {
    const bool differs = bytes_of_element(element) != wanted;
    pivot += differs ? 1 : 0;
    return differs;
  });
  if (pivot == all.count()) {
    return;
  }
  const auto slice = [&all](IndexRange indexes) {
    return VisibleElements(all)
        .take(indexes.first + indexes.count)
        .take(indexes.count, /*from_end=*/true);
  };
  const auto element_at = [&slice](size_t index) {
    Sibling found;
    slice({index, 1}).visit([&found](const Sibling& element) {
      found = element;
      return false;
    });
    return found;
  };
  const size_t at = pivot + (is_after ? 1 : 0);
  if (at == 0 || at == all.count()) {
    slice({pivot, 1}).add_to(subset);
  } else {
    slice(insertion_window(at, all.count(), element_at).value_or(IndexRange{0, all.count()}))
        .add_to(subset);
  }
}

/// A list element is identified by its position (see list_positions.h) instead of by a name.
/// Element::name holds the bytes that the client pushed.
class ListType final : public CollectionType {
 public:
  ListType()
      : CollectionType(
            {.tag = kTypeList, .name = "list", .has_names = false, .encoding = "quicklist"}) {}

  Element decode(const Sibling& stored) const override { return {bytes_of_element(stored), {}}; }

  Value encode(const Element& element) const override {
    return pushed_element(ListEnd::kLast, element.name).value;
  }

  std::string_view object_encoding(const State& state, uint64_t) const override {
    // A listpack adds two bytes to a short element, of which the stored form already has one.
    const size_t bytes = value_bytes(state) + state.siblings.size();
    return bytes <= kListpackBytesMax ? "listpack" : traits().encoding;
  }

  std::vector<Element> elements(const State& state, uint64_t now_ms) const override {
    std::vector<Element> all;
    for (const uint32_t index : list_order(state, now_ms)) {
      all.push_back(decode(state.siblings[index]));
    }
    return all;
  }

  std::vector<Element> ordered_elements(const State& state, uint64_t now_ms) const override {
    return elements(state, now_ms);
  }

  bool visit_indexed(const Collection& all, ElementVisitor visit) const override {
    visit_slice(VisibleElements(all), visit);
    return true;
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

size_t List::size() {
  const Collection* all = key_.indexes(kTypeList);
  return all != nullptr
             ? all->count()
             : list_order(key_.read(kTypeList, kSelectAll).state(), key_.now_ms()).size();
}

void List::visit_range(int64_t first, int64_t last, ElementVisitor visit) {
  if (const Collection* all = key_.indexes(kTypeList)) {
    return visit_slice(list_slice_of(*all, first, last), visit);
  }
  const KeyPart part = key_.read(kTypeList, kSelectAll);
  const Order order = list_order(part.state(), key_.now_ms());
  visit_indexes(list_part_of(order, first, last), part.state(), visit);
}

std::vector<size_t> List::find(std::string_view element, const Search& search) {
  const bool from_end = search.rank < 0;
  // Use the bitwise complement, because negating INT64_MIN would overflow.
  auto skipped = static_cast<uint64_t>(from_end ? ~search.rank : search.rank - 1);
  const size_t length = size();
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
  if (const Collection* all = key_.indexes(kTypeList)) {
    VisibleElements(*all).visit(compare, from_end);
    return found;
  }
  const KeyPart part = key_.read(kTypeList, kSelectAll);
  for (const uint32_t index : taken_from(list_order(part.state(), key_.now_ms()),
                                         from_end ? ListEnd::kLast : ListEnd::kFirst, length)) {
    if (!compare(part.state().siblings[index])) {
      break;
    }
  }
  return found;
}

size_t List::push(ListEnd end, Names elements, bool only_if_present) {
  size_t length = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Order order = list_order(*state, key_.now_ms());
    length = order.size() + limits.omitted.count;
    if ((length == 0 && only_if_present) ||
        !list_has_room(key_, elements, elements.size(), *state, order, limits)) {
      return false;
    }
    for (const std::string_view element : elements) {
      state->siblings.push_back(pushed_element(end, element));
    }
    length += elements.size();
    return true;
  };
  key_.write({kTypeList, kSelectNothing, apply});
  return length;
}

size_t List::pop(ListEnd end, size_t count, ElementVisitor visit) {
  const auto select = [&](CollectionSubset& some) {
    VisibleElements(some.source()).take(count, end == ListEnd::kLast).add_to(&some);
    return true;
  };
  size_t length = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Order order = list_order(*state, key_.now_ms());
    length = order.size() + limits.omitted.count;
    const Order taken = taken_from(order, end, count);
    visit_indexes(taken, *state, visit);
    remove_from_list(state, taken);
    return !taken.empty();
  };
  key_.write({kTypeList, select, apply});
  return length;
}

bool List::set(int64_t index, std::string_view element) {
  const auto select = [&](CollectionSubset& some) {
    list_slice_of(some.source(), index, index).add_to(&some);
    return true;
  };
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Order order = list_order(*state, key_.now_ms());
    // A subset has only the target.
    const auto target =
        limits.omitted.count > 0 ? std::span(order) : list_part_of(order, index, index);
    if (target.empty() || !list_has_room(key_, {&element, 1}, 0, *state, order, limits)) {
      return false;
    }
    Sibling written = replacement_element(state->siblings[target.front()], element);
    remove_from_list(state, {target.front()});
    state->siblings.push_back(std::move(written));
    return true;
  };
  return key_.write({kTypeList, select, apply});
}

int64_t List::insert(std::string_view pivot, bool is_after, std::string_view element,
                     uint32_t random) {
  const auto select = [&](CollectionSubset& some) {
    select_around_pivot(pivot, is_after, &some);
    return true;
  };
  size_t length = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Order order =
        list_order(*state, key_.now_ms());  // A subset has only the insertion_window().
    length = order.size() + limits.omitted.count;
    const auto found = std::ranges::find_if(
        order, [&](uint32_t index) { return bytes_of_element(state->siblings[index]) == pivot; });
    if (found == order.end() || !list_has_room(key_, {&element, 1}, 1, *state, order, limits)) {
      return false;
    }
    const auto at = static_cast<size_t>(found - order.begin()) + (is_after ? 1 : 0);
    if (at == 0 || at == order.size()) {
      state->siblings.push_back(
          pushed_element(at == 0 ? ListEnd::kFirst : ListEnd::kLast, element));
    } else {
      insert_between(state, order, at, is_after, element, random);
    }
    return true;
  };
  return key_.write({kTypeList, select, apply}) ? static_cast<int64_t>(length) + 1
         : length == 0                          ? 0
                                                : -1;
}

size_t List::remove(int64_t count, std::string_view element) {
  const ListEnd end = count < 0 ? ListEnd::kLast : ListEnd::kFirst;
  const size_t wanted = count == 0  ? SIZE_MAX
                        : count < 0 ? 0 - static_cast<size_t>(count)
                                    : static_cast<size_t>(count);
  const auto select = [&](CollectionSubset& some) {
    size_t found = 0;
    const auto add_if_equal = [&](const Sibling& stored) {
      if (bytes_of_element(stored) == element) {
        some.add_element(stored);
        ++found;
      }
      return found < wanted;
    };
    VisibleElements(some.source()).visit(add_if_equal, end == ListEnd::kLast);
    return true;
  };
  Order equal;
  const auto apply = [&](State* state, const MutationLimits&) {
    for (const uint32_t index : taken_from(list_order(*state, key_.now_ms()), end, SIZE_MAX)) {
      if (equal.size() < wanted && bytes_of_element(state->siblings[index]) == element) {
        equal.push_back(index);
      }
    }
    remove_from_list(state, equal);
    return !equal.empty();
  };
  key_.write({kTypeList, select, apply});
  return equal.size();
}

size_t List::trim(int64_t first, int64_t last) {
  const auto select = [&](CollectionSubset& some) {
    const Collection& all = some.source();
    const auto [head, tail] = trimmed_off(first, last, all.count());
    VisibleElements(all).take(head).add_to(&some);
    VisibleElements(all).take(std::min(tail, all.count() - head), /*from_end=*/true).add_to(&some);
    return true;
  };
  size_t length = 0;
  const auto apply = [&](State* state, const MutationLimits& limits) {
    const Order order = list_order(*state, key_.now_ms());
    length = order.size() + limits.omitted.count;
    const auto [head, tail] = trimmed_off(first, last, length);
    Order gone = taken_from(order, ListEnd::kFirst, head);
    const Order after = taken_from(order, ListEnd::kLast, tail);
    gone.insert(gone.end(), after.begin(), after.end());
    remove_from_list(state, gone);
    return !gone.empty();
  };
  key_.write({kTypeList, select, apply});
  return length;
}

}  // namespace kindred::types

#include "replication/types/list/list_commands.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/types/data_type.h"
#include "replication/types/integers.h"
#include "replication/types/list/list_positions.h"
#include "replication/types/outcomes.h"
#include "replication/types/packing.h"

namespace kindred::types {

namespace {

using What = ElementRequest::What;
/// Indexes into State::siblings, in list order. See list_order().
using Order = std::vector<uint32_t>;

Outcome list_elements_reply(std::span<const uint32_t> selected, const State& state) {
  ItemWriter items;
  for (const uint32_t index : selected) {
    items.add(bytes_of_element(state.siblings[index]));
  }
  return value_outcome(items.take());
}

/// Returns the elements from index `first` to `last`, following the rules of LRANGE.
std::span<const uint32_t> list_part_of(const Order& order, int64_t first, int64_t last) {
  const IndexRange range = index_range(first, last, order.size());
  return std::span(order).subspan(range.first, range.count);
}

/// Returns up to `count` elements from one end of the list, in the order they would be popped.
Order taken_from(const Order& order, ListEnd end, int64_t count) {
  const size_t taken = std::min(order.size(), static_cast<size_t>(std::max<int64_t>(count, 0)));
  const auto wanted = static_cast<std::ptrdiff_t>(taken);
  return end == ListEnd::kFirst ? Order(order.begin(), order.begin() + wanted)
                                : Order(order.rbegin(), order.rbegin() + wanted);
}

ListEnd end_of(const ElementRequest& request) {
  return request.cursor == 0 ? ListEnd::kFirst : ListEnd::kLast;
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

/// Returns the number of elements that a request adds.
size_t added_by(const ElementRequest& request) {
  return request.what == What::kInsertAt                                 ? 1
         : request.what == What::kPush || request.what == What::kReplace ? request.arguments.size()
                                                                         : 0;
}

/// Returns an error if the request would exceed the list's element or byte limit. Removals always
/// pass, because merging after a network partition can leave a list above the limit.
OutcomeCode check_list_size(const ElementRequest& request, const State& state, const Order& order,
                            const MutationLimits& limits) {
  const OmittedElements omitted =
      request.what == What::kReplace ? OmittedElements{} : limits.omitted;
  const size_t added = added_by(request);
  if (added == 0 && request.what != What::kSetAt) {
    return OutcomeCode::kOk;
  }
  size_t bytes = omitted.bytes;
  for (const std::string_view argument : request.arguments) {
    bytes += argument.size();
  }
  for (const uint32_t index : order) {
    bytes += state.siblings[index].value.size();
  }
  if (bytes > limits.value_bytes_max) {
    return OutcomeCode::kTooLong;
  }
  const size_t size = order.size() + omitted.count + added;
  return added > 0 && size > kElementsMax ? OutcomeCode::kTooManyElements : OutcomeCode::kOk;
}

Outcome push(const ElementRequest& request, State* state, size_t length) {
  if (length == 0 && (request.cursor & push_flag::kIfListExists) != 0) {
    return {};
  }
  const ListEnd end =
      (request.cursor & push_flag::kAtFirst) != 0 ? ListEnd::kFirst : ListEnd::kLast;
  for (const std::string_view element : request.arguments) {
    state->siblings.push_back(pushed_element(end, element));
  }
  return write_outcome(length + request.arguments.size());
}

Outcome pop(const ElementRequest& request, State* state, const Order& order, size_t length) {
  const Order taken = taken_from(order, end_of(request), request.integer);
  Outcome outcome = list_elements_reply(taken, *state);
  outcome.applied = !taken.empty();
  outcome.integer = static_cast<int64_t>(length);
  if (outcome.applied) {
    remove_from_list(state, taken);
  }
  return outcome;
}

/// Executes LSET on a list of `length` elements. For a large list, `order` has only the target.
Outcome set_at(const ElementRequest& request, State* state, const Order& order, size_t length) {
  const auto selected = order.size() < length
                            ? std::span(order)
                            : list_part_of(order, request.integer, request.integer);
  if (selected.empty()) {
    return count_outcome(length);
  }
  Sibling& old = state->siblings[selected.front()];
  Sibling written = replacement_element(old, request.arguments.front());
  if (old.dot.is_zero()) {
    old = std::move(written);
  } else {
    remove_from_list(state, {selected.front()});
    state->siblings.push_back(std::move(written));
  }
  return write_outcome(length);
}

/// A neighbour that was pushed earlier in the same batch has no final position yet, so an insertion
/// is stored as another push next to it. Returns false if neither neighbour is such an element.
bool insert_as_push(State* state, uint32_t before, uint32_t after, std::string_view element) {
  const auto is_pushed_now = [state](uint32_t index, ListEnd end) {
    const Sibling& sibling = state->siblings[index];
    return sibling.dot.is_zero() && is_pushed(sibling, end);
  };
  if (is_pushed_now(after, ListEnd::kLast)) {
    state->siblings.insert(state->siblings.begin() + after,
                           pushed_element(ListEnd::kLast, element));
    return true;
  }
  if (is_pushed_now(before, ListEnd::kFirst)) {
    state->siblings.insert(state->siblings.begin() + before,
                           pushed_element(ListEnd::kFirst, element));
    return true;
  }
  return false;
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
void insert_between(const ElementRequest& request, State* state, std::span<const uint32_t> order,
                    size_t at) {
  const std::string_view element = request.arguments[1];
  const auto element_at = [&](size_t index) { return state->siblings[order[index]]; };
  const auto window = insertion_window(at, order.size(), element_at);
  if (!window) {
    rewrite_with(state, order, at, element,
                 [](std::string_view bytes) { return pushed_element(ListEnd::kLast, bytes); });
    return;
  }
  const auto side = (request.cursor & 1U) == 0 ? ListEnd::kFirst : ListEnd::kLast;
  std::string position =
      position_between(list_position_of(element_at(window->first)),
                       list_position_of(element_at(window->first + window->count - 1)), side);
  // A random suffix gives concurrent insertions at the same spot different sort keys, so that
  // neither overwrites the other.
  put(&position, static_cast<uint32_t>(request.cursor >> 1U));
  const auto moved = order.subspan(window->first + 1, window->count - 2);
  uint32_t number = 0;
  rewrite_with(state, moved, at - window->first - 1, element, [&](std::string_view bytes) {
    return positioned_element(
        moved.empty() ? position : position + pack_fields(__builtin_bswap32(++number)), bytes);
  });
}

/// Executes LINSERT on a list of `length` elements. For a large list, `order` has only the
/// insertion_window().
Outcome insert_at(const ElementRequest& request, State* state, const Order& order, size_t length) {
  const std::string_view pivot = request.arguments.front();
  const auto found = std::ranges::find_if(
      order, [&](uint32_t index) { return bytes_of_element(state->siblings[index]) == pivot; });
  if (found == order.end()) {
    Outcome outcome;
    outcome.integer = length == 0 ? 0 : -1;
    return outcome;
  }
  const std::string_view element = request.arguments[1];
  const auto at = static_cast<size_t>(found - order.begin()) + (request.cursor & 1U);
  if (at == 0 || at == order.size()) {
    state->siblings.push_back(pushed_element(at == 0 ? ListEnd::kFirst : ListEnd::kLast, element));
  } else if (!insert_as_push(state, order[at - 1], order[at], element)) {
    insert_between(request, state, order, at);
  }
  return write_outcome(length + 1);
}

Outcome remove_equal(const ElementRequest& request, State* state, const Order& order) {
  const bool is_backwards = request.integer < 0;
  const uint64_t wanted =
      static_cast<uint64_t>(is_backwards ? -(request.integer + 1) : request.integer) +
      (is_backwards ? 1 : 0);
  Order selected;
  for (size_t i = 0; i < order.size() && (wanted == 0 || selected.size() < wanted); ++i) {
    const uint32_t index = order[is_backwards ? order.size() - 1 - i : i];
    if (bytes_of_element(state->siblings[index]) == request.arguments.front()) {
      selected.push_back(index);
    }
  }
  if (!selected.empty()) {
    remove_from_list(state, selected);
  }
  return write_outcome(selected.size(), !selected.empty());
}

/// Executes LTRIM on a list of `length` elements. For a large list, `order` needs to contain only
/// the elements that are trimmed from the two ends.
Outcome trim(const ElementRequest& request, State* state, const Order& order, size_t length) {
  const auto [first, last] = trimmed_off(request, length);
  const size_t left = length - std::min(length, first + last);
  Outcome outcome = write_outcome(left, left < length);
  if (outcome.applied) {
    Order gone = taken_from(order, ListEnd::kFirst, static_cast<int64_t>(first));
    const Order after = taken_from(order, ListEnd::kLast, static_cast<int64_t>(last));
    gone.insert(gone.end(), after.begin(), after.end());
    remove_from_list(state, gone);
  }
  return outcome;
}

}  // namespace

Trimmed trimmed_off(const ElementRequest& trim, size_t length) {
  const auto size = static_cast<int64_t>(length);
  const int64_t first = trim.integer;
  const auto last = static_cast<int64_t>(trim.cursor);
  const auto within = [size](int64_t count) {
    return static_cast<size_t>(std::clamp<int64_t>(count, 0, size));
  };
  return {within(first < 0 ? first + size : first),
          within(last < 0 ? -(last + 1) : size - 1 - last)};
}

Outcome find_in_list(const ElementRequest& request, size_t length, const ListScan& scan) {
  int64_t wanted = 0;
  int64_t compared_max = 0;
  if (request.arguments.size() != 3 || !parse_integer(request.arguments[1], &wanted) ||
      !parse_integer(request.arguments[2], &compared_max) || request.integer == 0) {
    return malformed_request();
  }
  const bool is_backwards = request.integer < 0;
  // Use the bitwise complement, because negating INT64_MIN would overflow.
  uint64_t skipped = static_cast<uint64_t>(is_backwards ? ~request.integer : request.integer - 1);
  const size_t compared =
      compared_max == 0 ? length : std::min(length, static_cast<size_t>(compared_max));
  ItemWriter items;
  int64_t found = 0;
  size_t i = 0;
  const auto compare = [&](const Sibling& element) {
    const bool matches = bytes_of_element(element) == request.arguments.front();
    if (matches && skipped > 0) {
      --skipped;
    } else if (matches) {
      items.add(std::to_string(is_backwards ? length - 1 - i : i));
      ++found;
    }
    return ++i < compared && (wanted == 0 || found < wanted);
  };
  scan(compare, is_backwards);
  return value_outcome(items.take());
}

Outcome read_list(const ElementRequest& request, const State& state, uint64_t now_ms,
                  const OmittedElements& omitted) {
  const Order order = list_order(state, now_ms);
  switch (request.what) {
    case What::kAll:
      return list_elements_reply(order, state);
    case What::kCount:
      return count_outcome(order.size() + omitted.count);
    case What::kListRange:
      return list_elements_reply(
          list_part_of(order, request.integer, static_cast<int64_t>(request.cursor)), state);
    case What::kListFind:
      return find_in_list(request, order.size(), [&](const ListVisitor& visitor, bool from_end) {
        for (size_t i = 0; i < order.size(); ++i) {
          if (!visitor(state.siblings[order[from_end ? order.size() - 1 - i : i]])) {
            break;
          }
        }
      });
    case What::kListEnd:
      return list_elements_reply(taken_from(order, end_of(request), 1), state);
    default:
      return malformed_request();
  }
}

Outcome write_list(const ElementRequest& request, State* state, uint64_t now_ms,
                   const MutationLimits& limits) {
  const bool needs_element = request.what == What::kSetAt || request.what == What::kRemoveEqual;
  if ((needs_element && request.arguments.empty()) ||
      (request.what == What::kInsertAt && request.arguments.size() < 2)) {
    return malformed_request();
  }
  const bool replaces = request.what == What::kReplace;
  const Order order = replaces ? Order() : list_order(*state, now_ms);
  if (const OutcomeCode code = check_list_size(request, *state, order, limits);
      code != OutcomeCode::kOk) {
    return failure(code);
  }
  if (replaces) {
    state->siblings.clear();
  }
  const size_t length = replaces ? 0 : order.size() + limits.omitted.count;
  switch (request.what) {
    case What::kPush:
    case What::kReplace:
      return push(request, state, length);
    case What::kPop:
      return pop(request, state, order, length);
    case What::kSetAt:
      return set_at(request, state, order, length);
    case What::kInsertAt:
      return insert_at(request, state, order, length);
    case What::kRemoveEqual:
      return remove_equal(request, state, order);
    case What::kTrim:
      return trim(request, state, order, length);
    default:
      return malformed_request();
  }
}

}  // namespace kindred::types

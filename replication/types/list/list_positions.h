#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/types/integers.h"

// List elements are sorted by their position, a byte string that is compared lexicographically. A
// pushed element's position is derived from its dot (unique write id) and the end that it was
// pushed to, so concurrent pushes have the same order on every replica. Elements written by LSET or
// LINSERT store their position explicitly.

namespace kindred::types {

enum class ListEnd : uint8_t { kFirst = 0, kLast = 1 };

/// Encodes an element that is pushed to the given end of a list. The caller assigns its dot (write
/// id) later.
[[nodiscard]] Sibling pushed_element(ListEnd end, std::string_view bytes);
/// Encodes a list element with the explicit sort key `position`, which may have at most
/// `kPositionBytesMax` bytes.
[[nodiscard]] Sibling positioned_element(std::string_view position, std::string_view bytes);
inline constexpr size_t kPositionBytesMax = 255;
/// Encodes a list element that has the value `bytes` and takes the place of `old`, as in LSET.
[[nodiscard]] Sibling replacement_element(const Sibling& old, std::string_view bytes);

/// Returns a list element's value as clients see it, without the header that determines its order.
[[nodiscard]] std::string_view bytes_of_element(const Sibling& sibling);
/// Returns the byte string by which a list element is sorted. A newly pushed element that has no
/// write id yet sorts before (LPUSH) or after (RPUSH) all others.
[[nodiscard]] std::string list_position_of(const Sibling& sibling);
/// Compares two elements by their order in the list, with a result like that of memcmp().
[[nodiscard]] int compare_positions(const Sibling& a, const Sibling& b);
/// Returns a short position (list sort key) between `before` and `after`. It lies close to the
/// neighbour that `nearer` selects, which leaves space for later insertions on the other side.
[[nodiscard]] std::string position_between(std::string_view before, std::string_view after,
                                           ListEnd nearer);

/// Returns the elements that an insertion before index `at` involves, where 0 < at < length. The
/// first and the last of them keep their positions, and those in between get new ones. Usually the
/// window has just the two neighbours. It widens when repeated insertions have made their positions
/// too long. Returns nullopt if the entire list must be rewritten.
[[nodiscard]] std::optional<IndexRange> insertion_window(
    size_t at, size_t length, const std::function<Sibling(size_t)>& element_at);

/// `selected` holds indexes into `state.siblings`. This adds the indexes of all other versions of
/// the same list elements. Concurrent LSETs leave such hidden versions, which would reappear if
/// only the visible one were removed.
void add_hidden(const State& state, std::vector<uint32_t>* selected);

/// Returns the list's unexpired elements from head to tail, as indexes into `state.siblings`. That
/// vector must be sorted by dot (write id), with new elements that have no dot yet at the end, in
/// write order.
[[nodiscard]] std::vector<uint32_t> list_order(const State& state, uint64_t now_ms);

}  // namespace kindred::types

#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"

// Lists are ordered by position, a byte string that is compared lexicographically. A pushed element
// derives its position from its dot and the end that it was pushed to, so concurrent pushes have
// the same order on every replica. Other elements store their position explicitly.

namespace kindred {

enum class ListEnd : uint8_t { kFirst = 0, kLast = 1 };

/// Creates the sibling for an element pushed to `end`. It has no dot yet.
[[nodiscard]] Sibling pushed_element(ListEnd end, std::string_view bytes);
/// Creates a sibling with an explicit position of at most `kPositionBytesMax` bytes.
[[nodiscard]] Sibling positioned_element(std::string_view place, std::string_view bytes);
inline constexpr size_t kPositionBytesMax = 255;
/// Creates a sibling with the same position as `old` and a new value.
[[nodiscard]] Sibling replacement_element(const Sibling& old, std::string_view bytes);

/// Returns a list element's value without its position header.
[[nodiscard]] std::string_view bytes_of_element(const Sibling& sibling);
/// Returns whether the element was pushed to `end` and has no explicit position.
[[nodiscard]] bool is_pushed(const Sibling& sibling, ListEnd end);
/// Returns an element's position. Pushed elements without a dot sort to the very head or tail.
[[nodiscard]] std::string place_of(const Sibling& sibling);
/// Compares two elements by position, with a result like that of memcmp().
[[nodiscard]] int compare_positions(const Sibling& a, const Sibling& b);
/// Returns a short position between two others. It lies close to the neighbour that `nearer`
/// selects, which leaves space for later insertions on the other side.
[[nodiscard]] std::string position_between(std::string_view before, std::string_view behind,
                                           ListEnd nearer);

/// Extends a list of sibling indexes with all versions that share their positions. Concurrent LSETs
/// leave such hidden versions, which would reappear if only the visible one were removed.
void add_hidden(const State& state, std::vector<uint32_t>* meant);

/// Returns the indexes of the live siblings in list order. The siblings must be sorted by dot,
/// followed by those without a dot in write order.
[[nodiscard]] std::vector<uint32_t> list_order(const State& state, uint64_t now_ms);

}  // namespace kindred

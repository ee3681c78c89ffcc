#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"

// The order of a list. Each element has a place: bytes that compare as the elements stand. One that
// was pushed goes by its dot, and its value says only at which end. So both sides of a cut may
// push, and all copies show one order. Any other element has its place beside it.

namespace kindred {

enum class ListEnd : uint8_t { kFirst = 0, kLast = 1 };

/// An element as a version of its key. It has no dot yet.
[[nodiscard]] Sibling pushed_element(ListEnd end, std::string_view bytes);
/// `place` has at most kPlaceBytesMax.
[[nodiscard]] Sibling placed_element(std::string_view place, std::string_view bytes);
inline constexpr size_t kPlaceBytesMax = 255;
/// Another element in the place of `old`.
[[nodiscard]] Sibling element_instead(const Sibling& old, std::string_view bytes);

/// What a client is shown of a list's element.
[[nodiscard]] std::string_view bytes_of_element(const Sibling& sibling);
/// Whether it has no place but that of its dot, at that end.
[[nodiscard]] bool is_pushed(const Sibling& sibling, ListEnd end);
/// Its place. Pushed ones without a dot stand before or behind all others.
[[nodiscard]] std::string place_of(const Sibling& sibling);
/// Below, at or above 0, as their places compare.
[[nodiscard]] int compare_places(const Sibling& a, const Sibling& b);
/// The shortest place between two. `nearer`: the neighbour that it is closer to, so that others fit
/// between it and the other one.
[[nodiscard]] std::string place_between(std::string_view before, std::string_view behind,
                                        ListEnd nearer);

/// Adds to siblings that are meant those that stand in their places and do not show, as two sides
/// of a cut set one element: they would show next.
void add_hidden(const State& state, std::vector<uint32_t>* meant);

/// Where the living elements lie among the state's siblings, in the order of the list. Siblings are
/// sorted by dot, those without one behind the others, as they were written.
[[nodiscard]] std::vector<uint32_t> list_order(const State& state, uint64_t now_ms);

}  // namespace kindred

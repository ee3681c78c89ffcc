#pragma once

#include <algorithm>
#include <span>
#include <vector>

#include "replication/causal/state.h"

namespace kindred {

/// A delta to the stored record of a large collection.
struct CollectionChange {
  /// The collection's new version metadata (`context` and `floor`), without any elements.
  const State& head;
  std::span<const Dot> removed;
  std::span<const Sibling* const> added;  // The new elements, in any order.

  /// Applies the delta to the collection's full state.
  void apply_to(State* state) const {
    state->context = head.context;
    state->floor = head.floor;
    auto& siblings = state->siblings;
    if (!removed.empty()) {
      std::vector<Dot> gone(removed.begin(), removed.end());
      std::sort(gone.begin(), gone.end());
      const auto is_removed = [&gone](const Sibling& sibling) {
        return std::binary_search(gone.begin(), gone.end(), sibling.dot);
      };
      siblings.erase(std::remove_if(siblings.begin(), siblings.end(), is_removed), siblings.end());
    }
    for (const Sibling* sibling : added) {
      siblings.push_back(*sibling);
    }
    std::sort(siblings.begin(), siblings.end(),
              [](const Sibling& a, const Sibling& b) { return a.dot < b.dot; });
  }
};

}  // namespace kindred

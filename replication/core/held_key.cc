#include "replication/core/held_key.h"

#include <algorithm>

#include "replication/core/copy_tree.h"

namespace kindred {

LiveMark HeldKey::mark() const {
  return large != nullptr ? live_mark(*large) : live_mark(state);
}

/// As that of the same state: all elements are one version, and an element's life ends no earlier
/// than that of those written before it.
LiveMark live_mark(const Collection& collection) {
  static_assert(Collection::kOutlinedElements >= LiveMark::kActorsMax);
  LiveMark mark = live_mark(collection.outline());
  mark.digest = std::max<Digest>(collection.digest(), 1);
  return mark;
}

LiveMark live_mark(const RangeEntry& entry, const State& state) {
  LiveMark mark = live_mark(state);
  mark.digest = entry.outlined != 0 ? entry.outlined : mark.digest;
  return mark;
}

void strip_for_scan(const RangeEntry& entry, State* state) {
  if (entry.outlined != 0) {
    state->context.clear();
  }
  for (Sibling& sibling : state->siblings) {
    sibling.value = Value{};
    state->context.add_dot(sibling.dot);
  }
}

}  // namespace kindred

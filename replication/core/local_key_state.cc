#include "replication/core/local_key_state.h"

#include <algorithm>

#include "replication/causal/bug_bank.h"
#include "replication/core/replica_tree.h"

namespace kindred {

namespace {

/// Only hints use State::round, and SCAN reads no hints. SCAN therefore reuses the field to mark a
/// state as a collection summary.
constexpr Round kRoundOfOutlines = 1;

}  // namespace

KeyStats LocalKeyState::mark() const {
  return large != nullptr ? key_stats(*large) : key_stats(state);
}

/// Computes the statistics from a summary of the collection, without visiting every element. The
/// result is exact, because all elements count as one version and newer elements never expire
/// before older ones.
KeyStats key_stats(const Collection& collection) {
  static_assert(Collection::kSummaryElements >= KeyStats::kActorsMax);
  const bool lives_on = collection.ends().empty() && collection.size() > 0;
  KeyStats mark = lives_on ? key_stats(collection.head()) : key_stats(collection.outline());
  if (lives_on) {
    mark.live = true;
    mark.siblings = 1;
    mark.needs_pruning = needs_pruning(mark.clock, collection.size());
  }
  mark.digest = std::max<Digest>(collection.digest(), 1);
  return mark;
}

KeyStats key_stats(const RangeEntry& entry, const State& state) {
  KeyStats mark = key_stats(state);
  mark.digest = entry.outlined != 0 ? entry.outlined : mark.digest;
  return mark;
}

void strip_for_scan(const RangeEntry& entry, State* state) {
  state->round = entry.outlined != 0 ? kRoundOfOutlines : state->round;
  for (Sibling& sibling : state->siblings) {
    sibling.value = Value{};
  }
}

/// Merges two states that may be collection summaries. A summary has all expiry markers but omits
/// most elements, so a missing element must not be treated as removed.
State merge_scanned(const State& a, const State& b) {
  State merged = merge(a, b);
  const auto is_element = [&merged](const Sibling& sibling) {
    return sibling.type != kTypeExpiryMarker && sibling.type != kTypeString &&
           sibling.dot >= merged.floor;
  };
  for (const auto& [outline, other] : {std::pair(&a, &b), std::pair(&b, &a)}) {
    if (outline->round == kRoundOfOutlines && !KINDRED_BUG(outline_hides_elements) &&
        std::ranges::none_of(merged.siblings, is_element)) {
      std::ranges::copy_if(other->siblings, std::back_inserter(merged.siblings), is_element);
      std::sort(merged.siblings.begin(), merged.siblings.end(), DotOrder::sorts_before);
    }
  }
  merged.round = std::ranges::any_of(merged.siblings, is_element) ? a.round | b.round : 0;
  return merged;
}

}  // namespace kindred

#include "replication/core/store/local_key_state.h"

#include <algorithm>

namespace kindred::core {

namespace {

/// Only hints use State::round, and SCAN reads no hints. SCAN therefore reuses the field to mark a
/// state as a collection summary.
constexpr Round kRoundOfSummaries = 1;

}  // namespace

KeyStats LocalKeyState::stats() const {
  return large != nullptr ? key_stats(*large) : key_stats(state);
}

/// Computes the statistics from a summary of the collection, without visiting every element. The
/// result is exact, because all elements count as one version and newer elements never expire
/// before older ones.
KeyStats key_stats(const types::Collection& collection) {
  static_assert(types::Collection::kSummaryElements >= KeyStats::kActorsMax);
  const bool never_expires = collection.expiry_markers().empty() && collection.size() > 0;
  KeyStats stats = never_expires ? key_stats(collection.head()) : key_stats(collection.summary());
  if (never_expires) {
    stats.live = true;
    stats.siblings = 1;
    stats.needs_pruning = needs_pruning(stats.clock, collection.size());
  }
  stats.digest = std::max<Digest>(collection.digest(), 1);
  stats.size = collection.key_size();
  return stats;
}

KeyStats key_stats(const RangeEntry& entry, const State& state) {
  KeyStats stats = key_stats(state);
  stats.digest = entry.full_digest != 0 ? entry.full_digest : stats.digest;
  stats.size = entry.full_size.bytes != 0 ? entry.full_size : stats.size;
  return stats;
}

void strip_for_scan(const RangeEntry& entry, State* state) {
  state->round = entry.full_digest != 0 ? kRoundOfSummaries : state->round;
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
    if (outline->round == kRoundOfSummaries && std::ranges::none_of(merged.siblings, is_element)) {
      std::ranges::copy_if(other->siblings, std::back_inserter(merged.siblings), is_element);
      std::sort(merged.siblings.begin(), merged.siblings.end(), types::DotOrder::sorts_before);
    }
  }
  merged.round = std::ranges::any_of(merged.siblings, is_element) ? a.round | b.round : 0;
  return merged;
}

}  // namespace kindred::core

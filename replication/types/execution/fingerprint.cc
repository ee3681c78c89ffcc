#include "replication/types/execution/fingerprint.h"

#include <algorithm>

#include "replication/types/collections/collection.h"

namespace kindred::types {

uint64_t version_fingerprint(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  State seen;
  seen.floor = state.floor;
  for (const Sibling& sibling : state.siblings) {
    // Include the marker that holds a collection's future expiry time, so that WATCH detects
    // EXPIRE.
    if (expiry.is_alive(sibling, now_ms) ||
        (sibling.type == kTypeExpiryMarker && sibling.expire_at_ms > now_ms)) {
      seen.siblings.emplace_back().dot = sibling.dot;
    }
  }
  return digest(seen);
}

uint64_t version_fingerprint(const Collection& all, uint64_t now_ms) {
  const auto is_in_future = [now_ms](const Sibling* marker) {
    return marker->expire_at_ms > now_ms;
  };
  if (all.size() >= kManyElements && std::ranges::all_of(all.expiry_markers(), is_in_future)) {
    return digest_of_many({}, all.head().floor, all.by_dot().sum_before(all.size()));
  }
  return version_fingerprint(all.is_fully_expired(now_ms) ? all.summary() : all.full_state(),
                             now_ms);
}

uint64_t version_fingerprint(const Outcome& read, uint64_t now_ms) {
  return read.is_answered ? static_cast<uint64_t>(read.integer)
                          : version_fingerprint(read.state, now_ms);
}

}  // namespace kindred::types

#include "replication/causal/clock.h"

#include <algorithm>
#include <limits>

namespace kindred {

Stamp HybridClock::next(uint64_t now_ms, Stamp above) {
  if (above == std::numeric_limits<Stamp>::max()) {
    return 0;
  }
  Stamp stamp = std::max({last_ + 1, stamp_at_ms(now_ms), above + 1});
  if (stamp > std::numeric_limits<Stamp>::max() - kStampSpacing) {
    return 0;
  }
  stamp = (stamp + kStampSpacing - 1) / kStampSpacing * kStampSpacing;
  // One key with a timestamp far in the future must not advance the clock for all keys. That key's
  // timestamps still increase, because its next write starts from its stored state.
  if (stamp_unix_ms(stamp) <= now_ms + kJumpMsMax) {
    last_ = stamp;
  }
  return stamp;
}

void HybridClock::observe(uint64_t now_ms, Stamp seen) {
  if (stamp_unix_ms(seen) <= now_ms + kJumpMsMax) {
    last_ = std::max(last_, seen);
  }
}

}  // namespace kindred

#pragma once

#include <algorithm>
#include <cstdint>

namespace kindred::eviction {

/// A key's position in the order of eviction. Keys with lower ranks are evicted first.
using Rank = uint64_t;
inline constexpr Rank kNoRank = UINT64_MAX;

/// What the shards of a node tell each other, because `maxmemory` limits their sum. The default
/// value describes an empty set of shards.
struct MemoryStatus {
  uint64_t live_bytes = 0;
  uint64_t freeing_bytes = 0;  // The part of `live_bytes` that is being evicted.
  Rank next_rank = kNoRank;    // The rank of the next victims, if any are ready.
  /// False if nothing can be evicted, so that waiting for an eviction is pointless.
  bool can_evict = false;

  void add(const MemoryStatus& other) {
    live_bytes += other.live_bytes;
    freeing_bytes += other.freeing_bytes;
    next_rank = std::min(next_rank, other.next_rank);
    can_evict = can_evict || other.can_evict;
  }
};

}  // namespace kindred::eviction

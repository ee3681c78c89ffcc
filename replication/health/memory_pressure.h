#pragma once

#include <algorithm>
#include <cstdint>

#include "replication/keyspace/cache_settings.h"

namespace kindred::health {

/// How a node's live data compares with `maxmemory`, from best to worst. The numbers are sent to
/// peers and must not change.
enum class MemoryPressure : uint8_t {
  kNone = 0,
  kEvictionLags = 1,  // Commands that add data should wait.
  kFull = 2,          // Nothing can be evicted, so commands that add data are refused.
};

constexpr MemoryPressure memory_pressure(const CacheSettings& cache, uint64_t live_bytes,
                                         bool can_evict) {
  // As in Redis, a limit too small for any key, such as `maxmemory 1`, makes an empty node full.
  constexpr uint64_t kEmptyNodeBytes = 16;
  // Eviction runs beside the writes, which may get ahead of it by a twentieth of the limit.
  constexpr uint64_t kSlackDivisor = 20;
  const uint64_t used = std::max(live_bytes, kEmptyNodeBytes);
  if (cache.maxmemory == 0 || used <= cache.maxmemory) {
    return MemoryPressure::kNone;
  }
  if (cache.policy == EvictionPolicy::kNoEviction || !can_evict || live_bytes == 0) {
    return MemoryPressure::kFull;
  }
  return used - cache.maxmemory > cache.maxmemory / kSlackDivisor ? MemoryPressure::kEvictionLags
                                                                  : MemoryPressure::kNone;
}

}  // namespace kindred::health

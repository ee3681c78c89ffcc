#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "replication/core/shard_config.h"

namespace kindred::core {

/// The age at which the tombstone of an eviction is reaped. By then, all replicas should have it.
inline constexpr uint64_t kEvictedGraceMs = 1000;

/// The longest grace period on a full disk, or in a partition that has more dead keys than live
/// ones.
inline constexpr uint64_t kEarlyGraceMs = 5000;

/// Returns the grace period of an expired key. It is short because the value still uses space.
inline uint64_t expired_grace_ms(const ShardConfig& config) {
  return std::min<uint64_t>(config.tombstone_grace_ms, 60'000);
}

/// Returns whether eviction is on and applies to the full key's keyspace.
inline bool is_cached(const ShardConfig& config, const Keyspaces& keyspaces, std::string_view key) {
  return config.cache.evicts() && is_evictable(keyspaces, key);
}

}  // namespace kindred::core

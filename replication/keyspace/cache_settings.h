#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kindred {

/// The values of `maxmemory-policy`, in the order in which Redis lists them.
enum class EvictionPolicy : uint8_t {
  kVolatileLru,
  kVolatileLfu,
  kVolatileRandom,
  kVolatileTtl,
  kVolatileLrm,
  kAllkeysLru,
  kAllkeysLfu,
  kAllkeysRandom,
  kAllkeysLrm,
  kNoEviction,
};

/// The names of the policies, indexed by EvictionPolicy.
inline constexpr std::array<std::string_view, 10> kEvictionPolicyNames = {
    "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "volatile-lrm",
    "allkeys-lru",  "allkeys-lfu",  "allkeys-random",  "allkeys-lrm",  "noeviction"};

constexpr std::string_view policy_name(EvictionPolicy policy) {
  return kEvictionPolicyNames[static_cast<size_t>(policy)];
}

/// The limit on a node's live data, and how the node keeps to it. See docs/caching.md.
struct CacheSettings {
  uint64_t maxmemory = 0;  // The limit in bytes for the whole node, or 0 for none.
  EvictionPolicy policy = EvictionPolicy::kNoEviction;
  uint32_t samples = 5;
  uint32_t lfu_log_factor = 10;
  uint32_t lfu_decay_minutes = 1;  // With 0, access counters never decay.

  bool evicts() const { return maxmemory != 0 && policy != EvictionPolicy::kNoEviction; }
  /// Returns whether the policy evicts only keys that have a TTL.
  bool is_volatile() const { return policy <= EvictionPolicy::kVolatileLrm; }
  bool tracks_accesses() const { return maxmemory != 0 || policy != EvictionPolicy::kNoEviction; }
  bool is_random() const {
    return policy == EvictionPolicy::kVolatileRandom || policy == EvictionPolicy::kAllkeysRandom;
  }
  bool is_lfu() const {
    return policy == EvictionPolicy::kVolatileLfu || policy == EvictionPolicy::kAllkeysLfu;
  }
  friend bool operator==(const CacheSettings&, const CacheSettings&) = default;
};

}  // namespace kindred

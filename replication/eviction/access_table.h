#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "replication/eviction/memory_status.h"
#include "replication/keyspace/cache_settings.h"
#include "replication/ports/key_usage.h"
#include "replication/ring/mix.h"

namespace kindred::eviction {

/// Expands a seed into well-mixed numbers, because ShardPorts::random() is too slow to call for
/// every access.
class RandomSequence {
 public:
  explicit RandomSequence(uint64_t seed) : position_(seed) {}

  uint64_t next() { return ring_detail::mix(++position_); }
  /// `bound` must not be 0.
  uint64_t below(uint64_t bound) { return next() % bound; }

 private:
  uint64_t position_;
};

/// Remembers when and how often keys were accessed. It is a set-associative table of key hashes,
/// in which a new key replaces the coldest key of a full set. Times are on the cluster clock.
class AccessTable {
 public:
  /// `settings` must outlive the table, and may change.
  AccessTable(const CacheSettings& settings, uint64_t seed) : settings_(settings), random_(seed) {}

  /// Grows the table to suit this many keys, as far as `bytes_max` allows.
  void reserve(uint64_t keys, size_t bytes_max);
  size_t bytes() const { return entries_.size() * sizeof(Entry); }

  void record(const KeyUse& use, uint64_t now_ms);
  void forget(uint64_t key_hash);

  /// Returns the usage of a key that was last written at `written_ms`. That write stands in for the
  /// history of an unknown key.
  KeyUsage usage_of(uint64_t key_hash, uint64_t written_ms, uint64_t now_ms) const;
  /// Orders keys by frequency under an LFU policy, and then by the time of the last access.
  Rank rank_of(const KeyUsage& usage) const;

 private:
  static constexpr size_t kWays = 8;
  static constexpr size_t kEntriesMin = 4096;

  struct Entry {
    uint64_t key_hash = 0;
    uint64_t accessed_ms : 48 = 0;
    uint64_t frequency : 8 = 0;
    uint64_t is_used : 1 = 0;
    /// True if RESTORE has set `accessed_ms`, which may then precede the last write.
    uint64_t is_backdated : 1 = 0;

    KeyUsage usage() const { return {accessed_ms, static_cast<uint8_t>(frequency)}; }
  };

  size_t first_way(uint64_t key_hash) const { return (key_hash * kWays) & (entries_.size() - 1); }
  std::span<Entry> set_of(uint64_t key_hash) { return {&entries_[first_way(key_hash)], kWays}; }
  const Entry* find(uint64_t key_hash) const;
  Entry& entry_for(uint64_t key_hash, uint64_t now_ms);
  KeyUsage decayed(KeyUsage usage, uint64_t now_ms) const;
  uint8_t incremented(uint8_t frequency, uint64_t accesses);

  const CacheSettings& settings_;
  RandomSequence random_;
  std::vector<Entry> entries_ = std::vector<Entry>(kEntriesMin);  // The size is a power of two.
};

}  // namespace kindred::eviction

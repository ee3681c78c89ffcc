#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>

#include "replication/causal/state.h"
#include "replication/entropy/saved_replica.h"
#include "replication/keyspace/full_key.h"
#include "replication/pages/page_storage.h"

namespace kindred::core {

/// The properties of a key's state that are needed to maintain the key counts and the Merkle tree.
struct KeyStats {
  /// When deciding whether a version vector needs pruning, a key's elements are assumed to come
  /// from at most this many writers.
  static constexpr size_t kActorsMax = 16;

  bool live = false;
  /// The time at which the last sibling expires, or 0 if the key never expires.
  uint64_t expiry_time_ms = 0;
  bool written = false;  // True for both live keys and tombstones.
  /// The number of stored versions, including expired ones. A collection counts as one.
  size_t siblings = 0;
  /// True if the key's version vector has enough obsolete entries to be worth pruning.
  bool needs_pruning = false;
  bool needs_folding = false;  // See Counter::needs_folding().
  /// The number of entries in the key's causal context.
  size_t clock = 0;
  Digest digest = 0;  // The hash that represents the state in the Merkle tree.
  Stamp newest = 0;   // The highest timestamp in the state.
  KeySize size = {};
  pages::FileId file = 0;   // The pages that the stored record refers to, or 0.
  Stamp evicted_up_to = 0;  // The timestamp of the key's floor if an eviction set it, or else 0.
  /// The earliest expiry time of a hash field, which may be kRetiredFieldMs, or 0 for none. For a
  /// counter with has_increments_without_ttl(), it is a time that has passed.
  uint64_t field_expiry_ms = 0;
};
/// Returns a stored size as clients see it: a chunked string is one value, without any headers.
[[nodiscard]] KeySize as_shown(const KeySize& size);
[[nodiscard]] KeyStats key_stats_of_written(const State& state);
[[nodiscard]] inline KeyStats key_stats(const State& state) {
  return state.never_written() ? KeyStats{} : key_stats_of_written(state);
}
/// Returns true if a causal context with `clock` entries is large enough to be worth pruning.
constexpr bool needs_pruning(size_t clock, size_t siblings) {
  // Allow one entry for each replica and a few more, so that a single restart does not trigger
  // pruning.
  constexpr size_t kUsualEntries = 6;
  return clock > std::min(siblings, KeyStats::kActorsMax) + kUsualEntries;
}

/// Returns what a key counts towards `maxmemory` until it expires, which is about the least that it
/// could take in Redis.
[[nodiscard]] uint64_t live_bytes_of(std::string_view key, const KeyStats& stats);
/// Estimates the uncompressed size of one replica's records for a key.
[[nodiscard]] uint64_t stored_bytes_of(std::string_view key, const KeySize& size);

/// Counts the live keys of one database in one replica. Expiry times are grouped into ticks of
/// kTickMs, rounded up, so expired keys are subtracted without being read.
class LiveCount {
 public:
  static constexpr uint64_t kTickMs = 64;
  /// Key counts by number of siblings. The buckets are 0 (tombstones), 1, 2, 3-4, 5-8, 9-16, and 17
  /// or more.
  using SiblingHistogram = std::array<uint64_t, 7>;

  void change(std::string_view key, const KeyStats& before, const KeyStats& after, uint64_t now_ms);
  /// Returns the sum of live_bytes_of() over the live keys.
  uint64_t live_bytes(uint64_t now_ms);
  /// Returns the sum of stored_bytes_of() over all keys, including the dead ones.
  uint64_t stored_bytes() const { return not_negative(counts_.stored_bytes); }
  uint64_t live(uint64_t now_ms);
  /// Returns the number of live keys that have a TTL.
  uint64_t expiring(uint64_t now_ms);
  /// Returns the sum of the remaining TTLs of all live keys.
  uint64_t time_left_ms(uint64_t now_ms);
  /// Returns the cumulative number of keys that have expired.
  uint64_t expired(uint64_t now_ms);
  const SiblingHistogram& by_siblings() const { return counts_.by_siblings; }
  /// Returns the number of tombstones and expired keys that are still stored.
  uint64_t dead(uint64_t now_ms);
  /// Returns the number of keys whose causal contexts should be pruned.
  uint64_t crowded() const { return not_negative(counts_.crowded); }
  /// Returns a histogram of keys, including tombstones, by the size of their causal context. The
  /// first bucket is always 0.
  const SiblingHistogram& by_clock() const { return counts_.by_clock; }
  void reset();
  /// These functions export and restore the counters across a clean restart.
  entropy::SavedKeyCounts saved_counts() const;
  void restore(entropy::SavedKeyCounts counts);

 private:
  struct Amount {
    uint64_t keys = 0;
    uint64_t bytes = 0;
  };

  void add(const KeyStats& stats, Amount by);
  void expire(uint64_t now_ms);
  static uint64_t not_negative(uint64_t count) {
    return static_cast<int64_t>(count) < 0 ? 0 : count;
  }
  static uint64_t tick_of(uint64_t ms) { return ms / kTickMs + 1; }

  /// Its `dying` is unused. A counter can fall below 0, and wrap around, if a write was miscounted.
  /// Keys that expire up to its `passed_tick` have already been subtracted.
  entropy::SavedKeyCounts counts_;
  uint64_t expired_ = 0;
  uint64_t expiry_sum_ = 0;  // The sum of the expiry ticks of all keys in `expiries_`, modulo 2^64.
  std::map<uint64_t, Amount> expiries_;  // What expires in each future tick.
};

/// Holds a replica's LiveCount for each database. The accessors return sums over all databases.
class ReplicaKeyCounts {
 public:
  LiveCount& of(DatabaseId database) { return database == 0 ? first_ : others_[database]; }
  /// Returns whether the database has a count. If not, it has no keys, and of() would create one.
  bool has(DatabaseId database) const { return database == 0 || others_.contains(database); }
  /// Calls visit(DatabaseId, LiveCount&) for database 0 and for each other database that has been
  /// used.
  template <typename Visit>
  void for_each(Visit visit) {
    visit(DatabaseId{0}, first_);
    for (auto& [database, count] : others_) {
      visit(database, count);
    }
  }
  uint64_t live(uint64_t now_ms);
  uint64_t dead(uint64_t now_ms);
  uint64_t crowded();
  void reset(DatabaseSet databases = kAllDatabases);
  void save(entropy::SavedReplica* saved) const;
  void restore(const entropy::SavedReplica& saved);

 private:
  LiveCount first_;
  std::map<DatabaseId, LiveCount> others_;
};

}  // namespace kindred::core

#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/base/timing.h"
#include "replication/core/replicas/live_count.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// An index of a shard's keys by expiry time, maintained only while expiry notifications are
/// needed. At its memory limit, it keeps only the keys that expire first. Writes update the index,
/// and ExpiryWatch adds the keys that were already stored.
class ExpiryIndex {
 public:
  /// The sort key of the index: the expiry time, then the key hash.
  using Moment = std::pair<uint64_t, uint64_t>;
  struct Entry {
    uint64_t expiry_time_ms = 0;
    std::string key;
  };

  explicit ExpiryIndex(size_t bytes_max) : bytes_max_(bytes_max) {}

  bool is_on() const { return is_on_; }
  /// Enables or disables the index, and clears it in either case.
  void set_enabled(bool is_on);
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   uint64_t now_ms) {
    if (is_on_) {
      change(key, before, after, now_ms);
    }
  }

  /// Marks the start of reading a page of records. add_found() ignores keys that change during the
  /// read, because the page may be stale for them.
  void begin_page() { changed_.emplace(); }
  void add_found(const KeyRef& key, uint64_t expiry_time_ms);
  void end_page() { changed_.reset(); }

  /// Returns the expiry time and key hash from which keys were left out of the index to save
  /// memory, or nullopt if the index is complete.
  const std::optional<Moment>& horizon() const { return horizon_; }
  bool has_room() const { return bytes_ <= bytes_max_ / 2; }
  /// Lets the index accept all keys again. Call this before scanning for the omitted keys.
  void lift_horizon() { horizon_.reset(); }
  void drop(DatabaseSet databases);

  /// Removes and returns up to `count_max` keys that expired at or before `up_to_ms`.
  std::vector<Entry> take_dead(uint64_t up_to_ms, size_t count_max);
  /// Returns the keys that expired and were overwritten before take_dead() returned them.
  std::vector<Entry>& replaced() { return replaced_; }

 private:
  using Keys = std::map<Moment, std::string>;

  void change(const KeyRef& key, const KeyStats& before, const KeyStats& after, uint64_t now_ms);
  void add(const KeyRef& key, uint64_t expiry_time_ms);
  Entry take(Keys::iterator at);

  size_t bytes_max_;
  bool is_on_ = false;
  Keys keys_;
  size_t bytes_ = 0;
  std::optional<Moment> horizon_;
  /// The hashes of the keys that changed during the current page read.
  std::optional<std::unordered_set<uint64_t>> changed_;
  std::vector<Entry> replaced_;
};

/// The collections of a shard that have expiring fields or expired elements to purge, ordered by
/// when they should next be examined. An entry may be early or obsolete, so its user must read the
/// key. At the memory limit, the queue drops the latest entries and remembers their partitions.
/// Times are on the cluster clock.
class FieldExpiryQueue {
 public:
  /// A key is examined this long after a field expires, so that a write made just before the
  /// expiry, such as HPERSIST, has been stored.
  static constexpr uint64_t kGraceMs = timing::kExpiryGraceMs;

  explicit FieldExpiryQueue(size_t bytes_max) : bytes_max_(bytes_max) {}

  /// Records a write, or with empty `before` a key that a scan has found.
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   uint64_t now_ms) {
    if ((before.field_expiry_ms | after.field_expiry_ms) != 0) [[unlikely]] {
      change(key, after.field_expiry_ms, now_ms);
    }
  }
  /// Makes the key due at `at_ms`, unless it is already due earlier.
  void schedule(const KeyRef& key, uint64_t at_ms);

  bool empty() const { return keys_.empty() && dropped_.empty(); }
  bool has_due(uint64_t by_ms) const {
    return !keys_.empty() && keys_.begin()->first.first <= by_ms;
  }
  /// Removes and returns a key that is due.
  [[nodiscard]] std::optional<KeyHolder> take_due(uint64_t now_ms);
  /// Returns the partitions that must be scanned for dropped keys, once there is room for those.
  [[nodiscard]] std::vector<uint16_t> take_incomplete(uint64_t now_ms);

 private:
  using Keys = std::map<std::pair<uint64_t, uint64_t>, KeyHolder>;  // By time, then key hash.

  void change(const KeyRef& key, uint64_t field_expiry_ms, uint64_t now_ms);
  KeyHolder take(Keys::iterator entry);

  size_t bytes_max_;
  size_t bytes_ = 0;
  Keys keys_;
  std::unordered_map<uint64_t, Keys::iterator> by_hash_;
  std::map<uint16_t, uint64_t> dropped_;  // The earliest time that was dropped, by partition.
};

}  // namespace kindred::core

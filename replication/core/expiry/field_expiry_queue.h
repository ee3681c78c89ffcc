#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/core/replicas/live_count.h"
#include "replication/ports/key_holder.h"

namespace kindred::core {

/// The collections of a shard that have expiring fields or expired elements to purge, ordered by
/// when they should next be examined. An entry may be early or obsolete, so its user must read the
/// key. At the memory limit, the queue drops the latest entries and remembers their partitions.
/// Times are on the cluster clock.
class FieldExpiryQueue {
 public:
  /// A key is examined this long after a field expires, so that a write made just before the
  /// expiry, such as HPERSIST, has been stored.
  static constexpr uint64_t kGraceMs = 100;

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

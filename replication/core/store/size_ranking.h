#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>

#include "replication/core/replicas/live_count.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// Ranks the largest keys of a shard for RING BIGKEYS (docs/design/tools.md). Keys are
/// identified by hash.
class SizeRanking {
 public:
  static constexpr size_t kKeysMax = 256;
  static constexpr uint64_t kBytesMin = 1024;
  static constexpr size_t kNameBytesMax = 1024;

  struct Entry {
    std::string key;  // The full key, with its name cut at kNameBytesMax.
    uint64_t name_length = 0;
    uint16_t slot = 0;
    KeySize size;
    uint64_t expiry_time_ms = 0;
  };

  /// Records the current state of a key that was written, erased or found in storage.
  void note(const KeyRef& key, const KeyStats& stats, uint64_t now_ms) {
    if (stats.size.bytes >= kBytesMin || !entries_.empty()) {
      update(key, stats, now_ms);
    }
  }
  void drop_databases(DatabaseSet databases);
  void drop_expired(uint64_t now_ms);

  /// Returns whether a key that is not ranked may be among the `count` largest. That happens when
  /// ranked keys shrink or disappear after others were left out for lack of space.
  bool may_lack_keys(size_t count) const;
  /// Announces that every stored key will be passed to note() again.
  void expect_scan() { left_out_bytes_ = 0; }

  /// Returns the ranked keys by hash.
  const std::unordered_map<uint64_t, Entry>& entries() const { return entries_; }

 private:
  void update(const KeyRef& key, const KeyStats& stats, uint64_t now_ms);
  void add(const KeyRef& key, const KeyStats& stats);
  /// Returns false if the ranking is full of keys that have at least this size.
  bool make_room(uint64_t bytes);
  void drop_if(const std::function<bool(const Entry&)>& is_dropped);

  std::unordered_map<uint64_t, Entry> entries_;
  std::set<std::pair<uint64_t, uint64_t>> by_size_;  // The size and hash of each entry.
  uint64_t left_out_bytes_ = 0;  // The size of the largest key that did not fit.
};

}  // namespace kindred::core

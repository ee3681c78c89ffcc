#pragma once

#include <cstdint>
#include <unordered_map>
#include <utility>
#include <vector>
#include "replication/base/assert.h"

namespace kindred::core {

/// Tracks the keys that blocked clients wait for, and which of them KeyWaits must check again. Keys
/// are identified by hash, so a collision only causes an extra check.
class AwaitedKeys {
 public:
  bool empty() const { return keys_.empty(); }
  /// Registers a wait queue for the key.
  void add(uint64_t key_hash) { ++keys_[key_hash].queues; }
  void remove(uint64_t key_hash) {
    const auto found = keys_.find(key_hash);
    KINDRED_ASSERT(found != keys_.end(), "Only a registered wait queue is removed.");
    if (--found->second.queues == 0) {
      keys_.erase(found);
    }
  }
  /// Records the new length of a queue whose clients consume elements, like BLPOP, rather than read
  /// them, like XREAD.
  void resize_takers(uint64_t key_hash, size_t before, size_t after) {
    Awaited& key = keys_.at(key_hash);
    key.takers = key.takers - before + after;
  }
  /// Returns the number of clients that are waiting to consume an element of the key.
  size_t takers(uint64_t key_hash) const {
    const auto found = keys_.find(key_hash);
    return found != keys_.end() ? found->second.takers : 0;
  }

  /// Records a write that left the key non-empty, and schedules a check if clients wait for it.
  void note_written(uint64_t key_hash) {
    if (keys_.empty()) {
      return;
    }
    if (const auto found = keys_.find(key_hash); found != keys_.end()) {
      ++found->second.writes;
      schedule_check(key_hash, found->second);
    }
  }
  /// Returns how often the key has been written since it was registered with add().
  uint64_t writes(uint64_t key_hash) const { return keys_.at(key_hash).writes; }

  void schedule_check(uint64_t key_hash) {
    if (const auto found = keys_.find(key_hash); found != keys_.end()) {
      schedule_check(key_hash, found->second);
    }
  }
  bool has_keys_to_check() const { return !due_.empty(); }
  /// Returns and clears the key hashes that need a check. Each appears once, and some may no longer
  /// have waiters.
  std::vector<uint64_t> take_keys_to_check() {
    for (const uint64_t key_hash : due_) {
      if (const auto found = keys_.find(key_hash); found != keys_.end()) {
        found->second.is_due = false;
      }
    }
    return std::exchange(due_, {});
  }

 private:
  struct Awaited {
    uint32_t queues = 0;
    size_t takers = 0;
    uint64_t writes = 0;
    bool is_due = false;
  };

  void schedule_check(uint64_t key_hash, Awaited& key) {
    if (!std::exchange(key.is_due, true)) {
      due_.push_back(key_hash);
    }
  }

  std::unordered_map<uint64_t, Awaited> keys_;
  std::vector<uint64_t> due_;
};

}  // namespace kindred::core

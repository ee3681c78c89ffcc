#pragma once

#include <cstddef>
#include <cstdint>
#include <unordered_map>
#include <utility>
#include <vector>

namespace kindred::core {

/// Follows the keys that something on the shard waits for. It counts their changes, so that
/// asynchronous work can detect that a state it loaded is stale. It also collects the keys that
/// KeyWaits must check for blocked clients. Keys are identified by hash, so a collision counts as a
/// change.
class KeyChanges {
 public:
  void watch(uint64_t key_hash) { ++watched_[key_hash].watchers; }
  void unwatch(uint64_t key_hash) {
    const auto found = watched_.find(key_hash);
    if (found != watched_.end() && --found->second.watchers == 0) {
      watched_.erase(found);
    }
  }
  /// Returns the number of changes to the key, which must be watched.
  uint64_t count(uint64_t key_hash) const { return watched_.at(key_hash).changes; }

  /// Records a change. `may_serve` is true if it leaves the key non-empty.
  void note(uint64_t key_hash, bool may_serve = false) {
    if (watched_.empty()) {
      return;
    }
    if (const auto found = watched_.find(key_hash); found != watched_.end()) {
      ++found->second.changes;
      if (may_serve && found->second.clients != 0) {
        schedule_check(key_hash);
      }
    }
  }
  void note_all() {
    for (auto& [key_hash, key] : watched_) {
      ++key.changes;
    }
  }

  /// Records the new length of a queue of blocked readers, whose key must be watched.
  void resize_queue(uint64_t key_hash, size_t before, size_t after) {
    clients_ += after - before;
    watched_.at(key_hash).clients += after - before;
  }
  size_t blocked_clients() const { return clients_; }
  /// The key must be watched.
  void schedule_check(uint64_t key_hash) {
    if (!std::exchange(watched_.at(key_hash).is_due, true)) {
      due_.push_back(key_hash);
    }
  }
  bool has_keys_to_check() const { return !due_.empty(); }
  /// Returns and clears the key hashes that need a check. Some may no longer have blocked clients.
  std::vector<uint64_t> take_keys_to_check() {
    for (const uint64_t key_hash : due_) {
      if (const auto found = watched_.find(key_hash); found != watched_.end()) {
        found->second.is_due = false;
      }
    }
    return std::exchange(due_, {});
  }

 private:
  struct Watched {
    uint32_t watchers = 0;
    uint64_t changes = 0;
    size_t clients = 0;
    bool is_due = false;
  };
  std::unordered_map<uint64_t, Watched> watched_;
  size_t clients_ = 0;
  std::vector<uint64_t> due_;
};

}  // namespace kindred::core

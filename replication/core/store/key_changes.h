#pragma once

#include <cstdint>
#include <unordered_map>

namespace kindred::core {

/// Counts the changes to watched keys, so that asynchronous work can detect that a state it loaded
/// is stale. Keys are identified by hash, so a collision counts as a change.
class KeyChanges {
 public:
  void watch(uint64_t key_hash) { ++watched_[key_hash].watchers; }
  void unwatch(uint64_t key_hash) {
    const auto found = watched_.find(key_hash);
    if (found != watched_.end() && --found->second.watchers == 0) {
      watched_.erase(found);
    }
  }
  bool is_watched(uint64_t key_hash) const { return watched_.contains(key_hash); }
  /// Returns the number of changes to the key, which must be watched.
  uint64_t count(uint64_t key_hash) const { return watched_.at(key_hash).changes; }

  void note(uint64_t key_hash) {
    if (watched_.empty()) {
      return;
    }
    if (const auto found = watched_.find(key_hash); found != watched_.end()) {
      ++found->second.changes;
    }
  }
  void note_all() {
    for (auto& [key_hash, key] : watched_) {
      ++key.changes;
    }
  }

 private:
  struct Watched {
    uint32_t watchers = 0;
    uint64_t changes = 0;
  };
  std::unordered_map<uint64_t, Watched> watched_;
};

}  // namespace kindred::core

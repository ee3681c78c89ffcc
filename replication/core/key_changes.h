#pragma once

#include <cstdint>
#include <unordered_map>

namespace kindred {

/// Counts the changes of keys whose states somebody holds on to from one step to the next, so that
/// it can tell whether they are still what the copy holds. By key hash: of two keys with one hash
/// both count as changed.
class KeyChanges {
 public:
  void watch(uint64_t key_hash) { ++watched_[key_hash].watchers; }
  void unwatch(uint64_t key_hash) {
    const auto place = watched_.find(key_hash);
    if (place != watched_.end() && --place->second.watchers == 0) {
      watched_.erase(place);
    }
  }
  bool is_watched(uint64_t key_hash) const { return watched_.contains(key_hash); }
  /// Of a key that is watched.
  uint64_t count(uint64_t key_hash) const { return watched_.at(key_hash).changes; }

  void note(uint64_t key_hash) {
    if (watched_.empty()) [[likely]] {
      return;
    }
    if (const auto place = watched_.find(key_hash); place != watched_.end()) {
      ++place->second.changes;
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

}  // namespace kindred

#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred {

/// A key, and what WATCH saw of it.
struct WatchedKey {
  uint8_t database = 0;
  std::string name;
  uint64_t witness = 0;
};

/// The keys that a connection watches.
class Watches {
 public:
  bool empty() const { return watched_.empty(); }
  /// A key that is watched already stays as it was seen first.
  void add(const KeyRef& key, uint64_t witness) {
    if (names_.emplace(key.database, key.key).second) {
      watched_.push_back({key.database, std::string(key.key), witness});
    }
  }
  const std::vector<WatchedKey>& all() const { return watched_; }
  void clear() { take(); }
  /// Watches nothing any more. What the keys are stays where it is in memory.
  std::vector<WatchedKey> take() {
    names_.clear();
    return std::exchange(watched_, {});
  }

 private:
  std::vector<WatchedKey> watched_;
  std::set<std::pair<uint8_t, std::string>> names_;
};

}  // namespace kindred

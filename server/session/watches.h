#pragma once

#include <algorithm>
#include <cstdint>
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

  bool is(const KeyRef& key) const { return database == key.database && name == key.key; }
};

/// The keys that a connection watches.
class Watches {
 public:
  bool empty() const { return watched_.empty(); }
  /// A key that is watched already stays as it was seen first.
  void add(const KeyRef& key, uint64_t witness) {
    if (std::ranges::none_of(watched_, [&key](const WatchedKey& one) { return one.is(key); })) {
      watched_.push_back({key.database, std::string(key.key), witness});
    }
  }
  const std::vector<WatchedKey>& all() const { return watched_; }
  void clear() { watched_.clear(); }
  /// Watches nothing any more. What the keys are stays where it is in memory.
  std::vector<WatchedKey> take() { return std::exchange(watched_, {}); }

 private:
  std::vector<WatchedKey> watched_;
};

}  // namespace kindred

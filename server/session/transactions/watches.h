#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred::session {

/// A watched key and its version fingerprint at the time of WATCH.
struct WatchedKey {
  uint8_t database = 0;
  std::string name;
  uint64_t version_fingerprint = 0;
};

/// The keys that a connection watches.
class Watches {
 public:
  bool empty() const { return watched_.empty(); }
  /// Watches a key. A key that is already watched keeps its first fingerprint.
  void add(const KeyRef& key, uint64_t version_fingerprint) {
    if (names_.emplace(key.database, key.key).second) {
      watched_.push_back({key.database, std::string(key.key), version_fingerprint});
    }
  }
  const std::vector<WatchedKey>& all() const { return watched_; }
  void clear() { take(); }
  /// Removes and returns all watched keys. References to the elements stay valid.
  std::vector<WatchedKey> take() {
    names_.clear();
    return std::exchange(watched_, {});
  }

 private:
  std::vector<WatchedKey> watched_;
  std::set<std::pair<uint8_t, std::string>> names_;
};

}  // namespace kindred::session

#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/lua/script.h"

namespace kindred {

/// A node's script cache. Thread-safe.
///
/// Scripts from EVAL are evicted in LRU order. Scripts from a SCRIPT LOAD on any node are
/// persistent. Each has a cluster clock timestamp, and is valid while that is later than the last
/// SCRIPT FLUSH. Nodes can therefore receive loads and flushes in any order
/// (docs/design/scripts.md).
class ScriptStore {
 public:
  using Known = std::shared_ptr<const Script>;

  /// Looks up a script by its SHA-1, ignoring case. Returns null if it is unknown.
  [[nodiscard]] Known find(std::string_view sha);
  [[nodiscard]] bool has(std::string_view sha);
  /// Returns when SCRIPT LOAD added the script, or 0 if the script is unknown or was only cached by
  /// EVAL.
  [[nodiscard]] uint64_t stamp_of(std::string_view sha);
  [[nodiscard]] bool keeps(std::string_view sha) { return stamp_of(sha) != 0; }

  /// Caches a script for EVAL. Returns false if the cache is full of scripts from SCRIPT LOAD,
  /// which cannot be evicted.
  [[nodiscard]] bool add(Known script);
  /// Adds a persistent script for SCRIPT LOAD. Returns false if there is no space for it.
  [[nodiscard]] bool load(Known script, uint64_t now_ms);
  /// Removes all scripts, for SCRIPT FLUSH.
  void flush(uint64_t now_ms);

  // Persistence and synchronisation between nodes.

  struct Stamped {
    Known script;
    uint64_t stamp_ms = 0;
  };
  struct Kept {
    uint64_t flushed_ms = 0;
    std::vector<Stamped> scripts;
  };
  [[nodiscard]] Kept kept();
  [[nodiscard]] uint64_t flushed_ms();
  /// Returns a hash that is equal on nodes with the same persistent scripts and flush timestamp.
  [[nodiscard]] uint64_t digest();
  /// Returns the remaining capacity. A script fits if its source is shorter than this.
  [[nodiscard]] size_t room_bytes();
  /// Merges a script from another node or from disk. Returns whether it is now stored.
  bool hear(Stamped told);
  /// Applies a SCRIPT FLUSH that another node reported or that was read from disk. Returns false,
  /// and does nothing, unless it is newer than the last known flush.
  bool merge_flush(uint64_t flushed_ms);

  size_t size();
  size_t bytes();

 private:
  struct Entry {
    Known script;
    uint64_t stamp_ms = 0;  // The load timestamp, or 0 for a script that can be evicted.
    /// The position in `uses_`, valid only if the script can be evicted.
    std::list<std::string_view>::iterator use;
  };
  /// The keys point into the scripts' own SHA-1 strings.
  using Entries = std::unordered_map<std::string_view, Entry>;

  Entries::iterator find_entry(std::string_view sha);
  bool put(Known script, uint64_t stamp_ms);
  void flush_up_to(uint64_t stamp_ms);
  void forget_unused();

  std::mutex mutex_;
  Entries entries_;
  std::list<std::string_view> uses_;  // The evictable scripts, most recently used first.
  size_t bytes_ = 0;
  uint64_t flushed_ms_ = 0;
  uint64_t highest_ms_ = 0;  // The highest timestamp of any script.
};

}  // namespace kindred

#pragma once

#include <cstdint>
#include <list>
#include <mutex>
#include <string>
#include <vector>

namespace kindred::access {

/// The log of denied requests that ACL LOG shows. Identical denials within a minute share one
/// entry. This class is thread-safe, and allowed requests never take its lock.
class AccessLog {
 public:
  struct Entry {
    std::string reason;   // One of "command", "key", "channel" or "auth".
    std::string context;  // Where the command ran, such as "toplevel" or "multi".
    std::string object;   // The command, key or channel that was denied.
    std::string user;
    std::string client;  // The client's description in CLIENT LIST format.
    uint64_t count = 1;
    uint64_t logged_at_ms = 0;
    uint64_t created_at_ms = 0;
    uint64_t id = 0;
  };

  void add(Entry entry, uint64_t now_ms);
  /// Returns up to `limit` entries, newest first.
  std::vector<Entry> entries(size_t limit) const;
  void clear();
  /// Sets the capacity of the log and drops the oldest entries that exceed it.
  void set_entries_max(size_t entries_max);

 private:
  static constexpr uint64_t kSameWithinMs = 60'000;
  /// Client-supplied names are truncated to this length to bound the size of the log.
  static constexpr size_t kTextBytesMax = 128;

  mutable std::mutex mutex_;
  std::list<Entry> entries_;
  size_t entries_max_ = 128;
  uint64_t next_id_ = 0;
};

}  // namespace kindred::access

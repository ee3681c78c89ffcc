#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred::notifications {

/// The bit that requests invalidations for client-side caches. It is combined with `event_class`
/// bits in the mask that says which changes a node wants to receive.
inline constexpr uint32_t kWantChangedKeys = 1U << 31;

/// A keyspace event. In this file, keys and database numbers are the ones that clients see.
struct KeyEvent {
  uint8_t database = 0;
  std::string key;
  std::string name;  // The event name, such as "set".
  uint32_t event_class = 0;

  static void fields(auto& io, auto& self) {
    io(self.database, self.key, self.name, self.event_class);
  }
  friend bool operator==(const KeyEvent&, const KeyEvent&) = default;
};

/// A key to invalidate in client-side caches. As in Redis, invalidation ignores the database.
struct ChangedKey {
  std::string key;
  // The next two fields are not sent to other nodes.
  uint64_t client_id = 0;  // The client that wrote the key, or 0 for none.
  bool is_settled = true;  // True if all later reads are guaranteed to see the change.

  static void fields(auto& io, auto& self) { io(self.key); }
  friend bool operator==(const ChangedKey&, const ChangedKey&) = default;
};

/// One replica's report that a key has expired. The expiry is confirmed once `needed` nodes have
/// reported it.
struct ExpiryVote {
  uint8_t database = 0;
  std::string key;
  uint64_t at_ms = 0;
  uint8_t needed = 1;

  static void fields(auto& io, auto& self) { io(self.database, self.key, self.at_ms, self.needed); }
  friend bool operator==(const ExpiryVote&, const ExpiryVote&) = default;
};

/// The key changes that a worker collected in one event loop iteration. Receivers process the
/// reports of expired keys (`votes`) before the keyspace events.
struct Changes {
  std::vector<ExpiryVote> votes;
  std::vector<KeyEvent> events;
  std::vector<ChangedKey> keys;
  bool all_keys = false;  // True if any key may have changed.

  bool empty() const { return votes.empty() && events.empty() && keys.empty() && !all_keys; }
  static void fields(auto& io, auto& self) {
    io(self.all_keys, self.events, self.votes, self.keys);
  }
  friend bool operator==(const Changes&, const Changes&) = default;
};

}  // namespace kindred::notifications

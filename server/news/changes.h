#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred {

/// What is wanted of changes: event_class bits, and this one for the keys that clients' caches
/// drop.
inline constexpr uint32_t kWantChangedKeys = 1U << 31;

/// A keyspace event. Keys are names and databases are numbers, here and below.
struct KeyEvent {
  uint8_t database = 0;
  std::string key;
  std::string name;  // "set"
  uint32_t event_class = 0;
  friend bool operator==(const KeyEvent&, const KeyEvent&) = default;
};

/// A key that caches must drop, in whichever database: as in Redis.
struct ChangedKey {
  std::string key;
  // These two stay at the node.
  uint64_t client_id = 0;  // that wrote it; 0: none
  bool is_settled = true;  // every read from now on shows the change
  friend bool operator==(const ChangedKey&, const ChangedKey&) = default;
};

/// One copy's word that a key died by time. It did once `needed` nodes have said so.
struct ExpiryVote {
  uint8_t database = 0;
  std::string key;
  uint64_t at_ms = 0;
  uint8_t needed = 1;
  friend bool operator==(const ExpiryVote&, const ExpiryVote&) = default;
};

/// What happened in one turn of a worker. Votes count before the events.
struct Changes {
  std::vector<ExpiryVote> votes;
  std::vector<KeyEvent> events;
  std::vector<ChangedKey> keys;
  bool all_keys = false;  // any key may have changed

  bool empty() const { return votes.empty() && events.empty() && keys.empty() && !all_keys; }
  friend bool operator==(const Changes&, const Changes&) = default;
};

}  // namespace kindred

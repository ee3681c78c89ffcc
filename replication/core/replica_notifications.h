#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// Collects key changes that no current client request caused: expirations, and writes that reach
/// this replica after a delay. The server turns them into keyspace events and invalidations of
/// client-side caches (CLIENT TRACKING). Keys include their database prefix.
struct ReplicaNotifications {
  /// A write counts as late if it arrives this long after its timestamp.
  static constexpr uint64_t kLateMs = 500;

  /// A key that has expired on this replica. The expiry is confirmed once `replicas_needed`
  /// replicas report it.
  struct Expired {
    std::string key;
    uint64_t at_ms = 0;
    uint8_t replicas_needed = 1;
  };

  /// A key that this shard has evicted. If the request timed out, that is not certain.
  struct Evicted {
    std::string key;
    bool is_certain = true;
  };

  bool wants_evicted = false;
  std::vector<Evicted> evicted;
  /// A hash from which this node has removed expired fields. No other node reports them.
  struct ExpiredFields {
    std::string key;
    bool is_emptied = false;
  };

  bool wants_expired_fields = false;
  std::vector<ExpiredFields> expired_fields;
  bool wants_late = false;
  std::vector<Expired> expired;
  bool misses_expired = false;  // True if some keys may have expired without being found yet.
  /// The keys whose writes reached this replica more than kLateMs after they were made. During the
  /// delay a client may have read and cached the old value, so these keys are invalidated again.
  std::vector<std::string> late;

  /// Adds the key to `late` if the write is more than kLateMs old. `stamp` is the write's
  /// timestamp. Repairs and hinted writes pass 0, so their keys always qualify.
  void note_arrival(const KeyRef& key, Stamp stamp, Now now) {
    if (wants_late && stamp_unix_ms(stamp) + kLateMs < now.cluster_ms) {
      late.emplace_back(key.key);
    }
  }
};

}  // namespace kindred::core

#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// Collects key changes that no current client request caused, namely expirations and late writes.
/// The server turns them into keyspace events and cache invalidations. Keys include their database
/// prefix.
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

  bool wants_late = false;
  std::vector<Expired> expired;
  bool misses_expired = false;  // True if some keys may have expired without being found yet.
  /// The keys that were changed by late writes, which earlier reads may have missed.
  std::vector<std::string> late;

  /// Records the key if the write is late. `stamp` is the write's timestamp, or 0 for a repair or
  /// hint, which always counts as late.
  void note_arrival(const KeyRef& key, Stamp stamp, Now now) {
    if (wants_late && stamp_unix_ms(stamp) + kLateMs < now.cluster_ms) {
      late.emplace_back(key.key);
    }
  }
};

}  // namespace kindred::core

#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/ports/operation.h"

namespace kindred {

/// What happened to keys at a shard's copies without a client's request, gathered until the driver
/// takes it (docs/design/news.md). Keys are full keys.
struct CopyNews {
  /// A write that comes so long after it was stamped is late.
  static constexpr uint64_t kLateMs = 500;

  /// By this copy the key died by time. It did, if so many copies say the same.
  struct Expired {
    std::string key;
    uint64_t at_ms = 0;
    uint8_t copies_needed = 1;
  };

  bool wants_late = false;
  std::vector<Expired> expired;
  bool misses_expired = false;  // keys may have died that are not found yet
  /// Changed by what was written long before: reads may show it only from now on.
  std::vector<std::string> late;

  /// `stamp`: of the write; 0 for what a repair or a hint brings.
  void note_arrival(const KeyRef& key, Stamp stamp, Now now) {
    if (wants_late && stamp_unix_ms(stamp) + kLateMs < now.cluster_ms) {
      late.emplace_back(key.key);
    }
  }
};

}  // namespace kindred

#pragma once

#include <cstdint>

#include "replication/core/replicas/live_count.h"
#include "replication/ports/key_usage.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// Follows the keys of a shard for the purpose of eviction. The methods run on the shard's thread,
/// and must not start requests or store keys.
class KeyObserver {
 public:
  virtual void on_key_changed(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                              uint64_t now_ms) = 0;
  /// Returns the usage of a key that was last written at the cluster time `written_ms`.
  virtual KeyUsage usage_of(const KeyRef& key, uint64_t written_ms, uint64_t now_ms) const = 0;

 protected:
  ~KeyObserver() = default;
};

}  // namespace kindred::core

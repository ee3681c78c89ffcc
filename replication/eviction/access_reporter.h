#pragma once

#include <cstdint>
#include <vector>

#include "replication/core/shard_core.h"

namespace kindred::eviction {

/// Sends the accesses of this node's clients to the other replicas of their keys, in batches.
/// Reports are not acknowledged, because a lost one only makes the choice of victims less accurate.
class AccessReporter {
 public:
  explicit AccessReporter(core::ShardCore& core) : core_(core) {}

  void add(uint16_t partition, const KeyUse& use, Now now);
  /// Sends the batch if it has waited long enough.
  void poll(Now now);
  void flush();

 private:
  struct Queued {
    uint16_t partition = 0;
    KeyUse use;
  };

  core::ShardCore& core_;
  std::vector<Queued> queued_;
  uint64_t due_us_ = 0;
};

}  // namespace kindred::eviction

#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>

#include "replication/core/shard_core.h"
#include "replication/sync/anti_entropy.h"

namespace kindred::sync {

/// Fetches the writes that a shard missed while its node was stopped or cut off. It compares each
/// replica with N-W others, which together with the replica hold every acknowledged write. A
/// partition whose other replicas are down or keep refusing is left to periodic anti-entropy, so
/// that it cannot keep the node out of service.
class Resync {
 public:
  Resync(core::ShardCore& core, AntiEntropy& anti_entropy)
      : core_(core), anti_entropy_(anti_entropy) {}

  /// Implements Shard::catch_up().
  void start(std::function<void()> done);
  void tick(Now now);
  bool active() const { return done_ != nullptr; }

 private:
  struct Progress {
    std::set<NodeId> compared;
    uint32_t failures = 0;
    uint64_t retry_us = 0;
    bool is_running = false;
  };

  NodeId next_peer(uint16_t partition, const Progress& progress) const;
  [[nodiscard]] bool advance(uint16_t partition, Progress& progress, Now now);

  core::ShardCore& core_;
  AntiEntropy& anti_entropy_;
  std::map<uint16_t, Progress> partitions_;
  size_t running_ = 0;
  std::function<void()> done_;
};

}  // namespace kindred::sync

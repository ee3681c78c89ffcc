#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "replication/sync/partition_sync.h"

namespace kindred::sync {

/// Requests the exchanges that compare whole replicas: periodically, for an operator, and when the
/// node catches up. SiteRepair requests the periodic ones between sites.
class AntiEntropy {
 public:
  explicit AntiEntropy(PartitionSync& transfers) : sync_(transfers), core_(transfers.core()) {}

  /// Compares every pair of a partition's replicas in this site once, unless the previous cycle is
  /// still running.
  void start_cycle(Now now);
  /// Implements Shard::repair() by comparing the partition with all its other replicas.
  /// The results are added to `report`.
  void repair(uint16_t partition, RepairToken token, const RepairReport& report, Now now);
  /// Implements Shard::catch_up(), which fetches the writes that the shard missed while its node
  /// was stopped or cut off. It compares each replica with N-W others, which together with the
  /// replica hold every acknowledged write. A partition whose other replicas are down or keep
  /// refusing is left to the cycles, so that it cannot keep the node out of service.
  void resync(std::function<void()> done);
  void tick(Now now);
  bool active() const { return resynced_ != nullptr; }

 private:
  struct Resync {
    std::set<NodeId> compared;
    uint32_t failures = 0;
    uint64_t retry_us = 0;
    bool is_running = false;
  };
  using Pairs = std::set<std::pair<uint16_t, NodeId>>;  // Partitions and peers.

  void exchange_all(const Pairs& pairs, Reason reason, RepairReport report,
                    std::function<void(const RepairReport& sum, Now now)> done, Now now);
  NodeId next_peer(uint16_t partition, const Resync& progress) const;
  [[nodiscard]] bool advance(uint16_t partition, Resync& progress, Now now);

  PartitionSync& sync_;
  core::ShardCore& core_;
  bool is_cycle_ = false;
  uint64_t cycles_ = 0;
  std::map<uint16_t, Resync> resyncs_;
  std::function<void()> resynced_;
};

}  // namespace kindred::sync

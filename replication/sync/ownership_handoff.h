#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>

#include "replication/sync/exchange.h"
#include "replication/sync/partition_sync.h"

namespace kindred::sync {

/// Ownership handoff: gives the keys of the local replicas that are no longer assigned to this node
/// to each current replica in turn. Once all of them have confirmed every key under one
/// configuration of the partition, it lets the maintenance::ReplicaEraser erase the local one.
class OwnershipHandoff {
 public:
  explicit OwnershipHandoff(PartitionSync& transfers) : sync_(transfers), core_(transfers.core()) {}

  SyncProgress progress(uint16_t partition) const;
  void tick(Now now);
  /// Returns whether any handoff is pending, including those waiting for a replica to come up.
  bool active() const { return !handoffs_.empty() || seen_roles_ != core_.replicas.role_changes(); }

 private:
  struct Handoff {
    Epoch epoch = 0;
    std::set<NodeId> confirmed = {};  // The replicas that have all keys.
    NodeId receiver = 0;
    KeyCursor cursor = {};  // `receiver` has all keys up to this position.
    std::shared_ptr<Exchange> running = {};
    uint64_t retry_us = 0;
    SyncProgress progress = {};  // The work of the exchanges that have ended.
  };

  bool needs_handoff(uint16_t partition) const;
  void resume(uint16_t partition, Handoff& handoff, Now now);

  PartitionSync& sync_;
  core::ShardCore& core_;
  std::map<uint16_t, Handoff> handoffs_;
  uint64_t seen_roles_ = 0;  // The LocalReplicas::role_changes() at the last search for handoffs.
};

}  // namespace kindred::sync

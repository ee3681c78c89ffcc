#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"

namespace kindred::maintenance {

/// Erases the old records of replicas that missed a tombstone cleanup (see Reaper), one replica at
/// a time. Such a replica may hold deleted values whose tombstones no longer exist anywhere, so
/// repair would bring those values back. Afterwards the replica copies its data from its peers.
class StaleReplicaEraser {
 public:
  /// `next_id` supplies the ids of storage operations.
  StaleReplicaEraser(core::ShardCore& core, std::function<uint64_t()> next_id)
      : core_(core), next_id_(std::move(next_id)) {}

  void tick(Now now);
  bool active() const { return core_.replicas.has_replica_to_empty || partition_.has_value(); }
  void on_stored(uint64_t id, bool ok);

 private:
  bool is_stale(uint16_t partition) const;
  void read_page(Now now);
  void on_page(const core::ScannedPage& page, Now now);
  void finish();

  core::ShardCore& core_;
  std::function<uint64_t()> next_id_;
  std::optional<uint16_t> partition_;  // The partition whose replica is being erased.
  core::PartitionScanner scanner_;
  bool is_scan_done_ = false;
  bool must_restart_ = false;
  std::set<uint64_t> pending_deletes_;
};

}  // namespace kindred::maintenance

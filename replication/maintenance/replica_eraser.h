#pragma once

#include <cstdint>
#include <map>

#include "replication/coordinator/coordinator.h"
#include "replication/core/shard_core.h"

namespace kindred::maintenance {

/// Erases the records of two kinds of replica. Neither accepts writes, so a scanned record is
/// current.
///
/// A former replica is erased entirely after its sync::OwnershipHandoff.
///
/// A replica that missed a tombstone cleanup (see Reaper) may hold deleted values whose tombstones
/// no longer exist anywhere, so repair would bring those values back. It loses all records that are
/// not newer than that cleanup, and then copies its data from its peers.
class ReplicaEraser {
 public:
  /// The arguments must outlive this object.
  ReplicaEraser(core::ShardCore& core, const coordinator::Coordinator& coordinator)
      : core_(core), coordinator_(coordinator) {}

  void tick(Now now);
  bool active() const { return !erasures_.empty() || seen_roles_ != core_.replicas.role_changes(); }

 private:
  static constexpr Round kEverything = ~Round{0};
  struct Erasure {
    Round up_to = 0;  // The goal() with which the scan began.
    core::PartitionScanner scanner;
    bool is_scanned = false;
    size_t pending_deletes = 0;
  };

  Round goal(uint16_t partition) const;
  void restart(uint16_t partition, Erasure& erasure);
  void on_page(uint16_t partition, const core::ScannedPage& page, Now now);
  [[nodiscard]] bool erase(uint16_t partition, Erasure& erasure, const core::VisitedKey& key,
                           Now now);
  void remove_former(uint16_t partition);
  void release_stale(uint16_t partition);

  core::ShardCore& core_;
  const coordinator::Coordinator& coordinator_;
  std::map<uint16_t, Erasure> erasures_;
  uint64_t seen_roles_ = 0;  // The LocalReplicas::role_changes() at the last search for work.
};

}  // namespace kindred::maintenance

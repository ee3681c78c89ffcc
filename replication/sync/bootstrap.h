#pragma once

#include <boost/container/flat_set.hpp>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "replication/sync/partition_sync.h"

namespace kindred::sync {

/// Copies a partition's data to a replica that is new or has lost data, a few partitions at a time.
/// It merges all keys, in batches (pages), from N-W+1 complete replicas, which together hold every
/// acknowledged write. If there are not that many, it merges from all other replicas. A source
/// counts only if it has the same configuration of the partition. See docs/design/membership.md
/// for the sources used during a move, and docs/design/datacenters.md for those in several sites.
class ReplicaBootstrap {
 public:
  explicit ReplicaBootstrap(PartitionSync& transfers) : sync_(transfers), core_(transfers.core()) {}

  SyncProgress progress(uint16_t partition) const;
  /// Returns the bytes that bootstrapping replicas have fetched from other nodes since startup.
  uint64_t received_bytes() const { return received_bytes_; }

  /// Starts new bootstraps and resumes waiting ones. Call on every tick.
  void tick(Now now);
  /// Returns whether any bootstrap is pending, even one that is currently blocked.
  bool active() const {
    return !bootstraps_.empty() || seen_roles_ != core_.replicas.role_changes();
  }

 private:
  class Copy;
  /// The bootstrap state of one partition, which copies from one source replica at a time.
  struct PartitionBootstrap {
    /// The fully bootstrapped sources that have been merged completely.
    boost::container::flat_set<NodeId> merged;
    /// The merged sources that were themselves bootstrapping, with the time at which to retry each.
    std::map<NodeId, uint64_t> merged_bootstrapping;
    /// The version of the partition's configuration under which the sources were read.
    Epoch epoch = 0;
    ActorId actor = 0;  // The replica's writer id at that time, which changes if it loses data.
    LogPosition log;    // The latest log position that any source had committed.
    /// The latest tombstone cleanup whose deletions all merged records had (see Rounds::clean).
    Round clean = ~Round{0};
    SyncProgress progress;   // A copy is running if its `source` is set.
    NodeId last_source = 0;  // The previous source. Sources are tried in rotation.
    uint64_t retry_us = 0;
  };
  struct SourceSet {
    std::vector<NodeId> owners;
    uint8_t needed = 0;
  };

  bool needs_bootstrap(uint16_t partition) const;
  std::vector<SourceSet> source_sets(uint16_t partition) const;
  void add_source_sets(uint16_t partition, std::span<const NodeId> owners,
                       std::vector<SourceSet>* sets) const;
  bool needs_writes_of(uint16_t partition, core::SiteId site) const;
  NodeId site_source(uint16_t partition) const;
  bool has_enough(const SourceSet& sources, const PartitionBootstrap& bootstrap) const;
  std::vector<NodeId> candidates(uint16_t partition, const PartitionBootstrap& bootstrap) const;
  bool is_complete(uint16_t partition, const PartitionBootstrap& bootstrap) const;
  NodeId next_source(uint16_t partition, const PartitionBootstrap& bootstrap,
                     uint64_t again_us) const;
  void resume(uint16_t partition, PartitionBootstrap& bootstrap, Now now);
  void complete(uint16_t partition, const PartitionBootstrap& bootstrap);

  PartitionSync& sync_;
  core::ShardCore& core_;
  std::map<uint16_t, PartitionBootstrap> bootstraps_;
  uint64_t seen_roles_ = 0;  // The LocalReplicas::role_changes() at the last search for bootstraps.
  uint64_t received_bytes_ = 0;
};

}  // namespace kindred::sync

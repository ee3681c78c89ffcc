#pragma once

#include <boost/container/flat_set.hpp>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/key_cursor.h"
#include "replication/replica/catch_ups.h"

namespace kindred::sync {

/// Copies a partition's data to a replica that is new or has lost data, a few partitions at a time.
/// It merges all keys, in batches (pages), from N-W+1 complete replicas, which together hold every
/// acknowledged write. If there are not that many, it merges from all other replicas. A source
/// counts only if it has the same configuration of the partition. See docs/design/membership.md
/// for the sources used during a move, and docs/design/datacenters.md for those in several sites.
class ReplicaBootstrap {
 public:
  ReplicaBootstrap(core::ShardCore& core, replica::CatchUps& catch_ups)
      : core_(core), catch_ups_(catch_ups), counter_(core.config.id_seed) {}

  /// The progress of a bootstrap. progress() returns null if the partition has none running.
  struct Progress {
    NodeId source = 0;  // The node being read from, or 0 for none.
    uint64_t keys = 0;
    uint64_t bytes = 0;
  };
  const Progress* progress(uint16_t partition) const;
  /// Returns the bytes that bootstrapping replicas have fetched from other nodes since startup.
  uint64_t received_bytes() const { return received_bytes_; }

  /// Starts new bootstraps and resumes waiting ones. Call on every tick.
  void tick(Now now);
  void on_range_reply(NodeId from, const FetchRangeReply& reply, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_peer_down(NodeId peer);
  /// Returns whether any bootstrap is pending, even one that is currently blocked.
  bool active() const {
    return !bootstraps_.empty() || pending_scan_ || core_.replicas.has_new_bootstrap;
  }
  void on_new_cluster();

 private:
  /// The bootstrap state of one partition, which reads one batch of records from one source replica
  /// at a time.
  struct PartitionBootstrap {
    uint64_t number = 0;  // Distinguishes this bootstrap from later ones of the same partition.
    /// The fully bootstrapped sources that have been merged completely.
    boost::container::flat_set<NodeId> merged;
    /// The merged sources that were themselves bootstrapping, with the time at which to retry each.
    std::map<NodeId, uint64_t> merged_bootstrapping;
    /// The version of the partition's configuration under which the sources were read.
    Epoch epoch = 0;
    LogPosition log;  // The latest log position that any source had committed.
    /// Whether the source reported being fully bootstrapped in every reply so far.
    bool is_source_bootstrapped = true;
    Progress progress;
    NodeId last_source = 0;  // The previous source. Sources are tried in rotation.
    MessageId request = 0;
    uint64_t requested_us = 0;
    KeyCursor cursor;  // All keys up to this position have been merged.
    bool page_is_last = false;
    uint32_t stores_waiting = 0;
    std::vector<KeyHolder>
        to_pull;          // The paged collections of the batch that have yet to be pulled.
    bool failed = false;  // Whether a key of the current batch of records could not be merged.
    ActorId actor = 0;
    /// True while the bootstrap waits for a source and leaves its turn to other partitions.
    bool is_parked = false;
    uint64_t retry_us = 0;
    /// The latest tombstone cleanup whose deletions the source had when it read the current batch
    /// of records (see Rounds::clean).
    Round page_clean = 0;
    Round clean = ~Round{0};  // The lowest `page_clean` of all batches merged so far.
  };
  /// Identifies the bootstrap that issued a load or store. The operation can outlive the bootstrap
  /// if the partition moves away.
  struct Origin {
    uint16_t partition = 0;
    uint64_t bootstrap = 0;  // The bootstrap's `number`.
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
  bool has_free_slot() const;
  void park(PartitionBootstrap& bootstrap, Now now);
  bool has_timed_out(const PartitionBootstrap& bootstrap, Now now) const;
  void request_page(uint16_t partition, PartitionBootstrap& bootstrap, Now now);
  bool is_complete(uint16_t partition, const PartitionBootstrap& bootstrap) const;
  NodeId next_source(uint16_t partition, const PartitionBootstrap& bootstrap,
                     uint64_t again_us) const;
  static void forget_merged(PartitionBootstrap& bootstrap);
  void start_pending_bootstraps();
  void resume(uint16_t partition, PartitionBootstrap& bootstrap, Now now);
  void merge_entry(uint16_t partition, PartitionBootstrap& bootstrap, const RangeEntry& entry,
                   Now now);
  void pull_next(PartitionBootstrap& bootstrap, Now now);
  void on_merged(Origin origin, uint64_t id, const core::Updated& updated, Now now);
  void merge_into(PartitionBootstrap& bootstrap, const KeyRef& key,
                  const core::LocalKeyState& local, std::string_view record, Now now);
  void operation_done(uint16_t partition, PartitionBootstrap& bootstrap, Now now);
  void rewind(PartitionBootstrap& bootstrap);
  uint64_t next_id();
  PartitionBootstrap* find(uint16_t partition);
  PartitionBootstrap* find(Origin origin);

  core::ShardCore& core_;
  replica::CatchUps& catch_ups_;
  std::map<uint16_t, PartitionBootstrap> bootstraps_;
  std::map<uint64_t, Origin> stores_;  // Pending writes, keyed by token.
  /// The request id counter, which starts at a different value after each restart.
  uint64_t counter_;
  uint64_t bootstraps_started_ = 0;
  uint64_t received_bytes_ = 0;
  bool pending_scan_ = true;
};

}  // namespace kindred::sync

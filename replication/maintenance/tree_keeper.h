#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/maintenance/scrubber.h"

namespace kindred::maintenance {

/// Scans the shard's replicas, one at a time within the background budget, to bring everything that
/// is derived from their records up to date. Each scan builds a Merkle tree, and may do more:
///
/// - A rebuild replaces a tree that is too shallow or possibly wrong. Trees that are too deep are
///   shrunk without a scan.
/// - A sweep also deletes the records that a flush or key migration has made obsolete, and may
///   recount the others. Until they are deleted, KeyStore::load() hides them from reads.
/// - A verification runs slowly when nothing else does, and compares its tree with the current one.
///   A scrub is a verification that also passes the records to the Scrubber.
///
/// The replicas that the startup did not read get a sweep that only counts. Commands such as DBSIZE
/// wait for those scans, so the budget does not limit them. See docs/design/storage.md.
class TreeKeeper {
 public:
  TreeKeeper(core::ShardCore& core, Scrubber& scrubber) : core_(core), scrubber_(scrubber) {}

  /// Creates an empty tree for each of the shard's partitions that lacks one.
  void on_new_cluster();
  /// Call on every tick.
  void tick(Now now);
  /// Notes that a tree was loaded from disk and needs to be verified.
  void note_unchecked() { has_unchecked_ = true; }
  /// Schedules a scan that builds the replica's tree and counts its keys. Call this only at
  /// startup.
  void count_later(uint16_t partition);
  /// Calls `done` as soon as those scans have finished, possibly before this returns.
  void when_counted(std::function<void()> done);
  /// Verifies all trees, which also passes every stored key to the SizeRanking. Does nothing during
  /// another scan, or within a minute of the previous call that took effect.
  void refill_size_ranking(Now now);
  /// Verifies one tree, which also passes the partition's keys to the FieldExpiryQueue.
  void rescan(uint16_t partition) {
    core_.replicas.at(partition).tree.request_check();
    has_unchecked_ = true;
  }
  /// Returns true until all sweeps have ended, and their erasures are as durable as they must be.
  /// The first count of a replica is not included, because it erases nothing.
  bool is_sweeping() const;
  bool active() const {
    return partition_ != kNone || core_.replicas.may_need_tree_rebuild || has_unchecked_ ||
           is_counting_ || unsynced_erasures_ != 0;
  }

 private:
  static constexpr uint32_t kNone = UINT32_MAX;

  bool may_erase() const { return !is_counting_ && core_.storage.accepts_deletions(); }
  bool find_tree_to_rebuild();
  void find_unchecked();
  void begin(uint32_t partition);
  void read(Now now);
  void on_page(const core::ScannedPage& page, Now now);
  void take(core::LocalReplica& replica, const core::VisitedKey& key, Now now);
  void finish_scan(Now now);
  void abandon_scan();
  void sweep(core::LocalReplica& replica, const core::VisitedKey& key, Now now);

  core::ShardCore& core_;
  Scrubber& scrubber_;
  uint32_t partition_ = kNone;  // The partition being scanned.
  uint32_t next_ = 0;           // The partition at which the search for work resumes.
  core::PartitionScanner scanner_;
  bool has_unchecked_ = false;
  bool is_counting_ = false;
  std::vector<std::function<void()>> count_waiters_;
  size_t unsynced_erasures_ = 0;
  bool is_check_ = false;      // Whether the current scan is a verification instead of a rebuild.
  bool is_scrub_ = false;      // Whether that verification is a scrub.
  uint64_t requested_us_ = 0;  // The time at which the current batch of records was requested.
  uint64_t paused_until_us_ = 0;
  uint64_t next_refill_us_ = 0;
};

}  // namespace kindred::maintenance

#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/maintenance/scrubber.h"
#include "replication/maintenance/sweep.h"

namespace kindred::maintenance {

/// Maintains the Merkle trees of a shard's replicas. It shrinks trees that are too deep, and
/// rebuilds those that are too shallow or possibly wrong, one at a time within the background
/// budget. When otherwise idle, it slowly verifies the trees that were loaded from disk at startup.
/// A scrub is such a verification, which also passes the records to the Scrubber.
///
/// It also counts the keys of the replicas that the startup did not read. Commands such as DBSIZE
/// wait for those scans, so the budget does not limit them. See docs/design/storage.md.
class TreeKeeper {
 public:
  TreeKeeper(core::ShardCore& core, Sweep& sweep, Scrubber& scrubber)
      : core_(core), sweep_(sweep), scrubber_(scrubber) {}

  /// Creates an empty tree for each of the shard's partitions that lacks one.
  void on_new_cluster();
  /// Call on every tick.
  void tick(Now now);
  /// Notes that a tree was loaded from disk and needs to be verified.
  void note_unchecked() { has_unchecked_ = true; }
  /// Schedules a scan that builds the replica's tree and counts its keys. Call this only at
  /// startup.
  void count_later(uint16_t partition);
  /// Returns true until those scans have finished. The Sweep must not run before then.
  bool is_counting() const { return is_counting_; }
  /// Calls `done` as soon as is_counting() is false, possibly before this returns.
  void when_counted(std::function<void()> done);
  /// Verifies all trees, which also passes every stored key to the SizeRanking. Does nothing during
  /// another scan, or within a minute of the previous call that took effect.
  void refill_size_ranking(Now now);
  /// Verifies one tree, which also passes the partition's keys to the FieldExpiryQueue.
  void rescan(uint16_t partition) {
    core_.replicas.at(partition).tree.request_check();
    has_unchecked_ = true;
  }
  bool active() const {
    return partition_ != kNone || core_.replicas.may_need_tree_rebuild || has_unchecked_ ||
           is_counting_;
  }

 private:
  static constexpr uint32_t kNone = UINT32_MAX;

  entropy::BackgroundWork work() const {
    return is_scrub_ ? entropy::BackgroundWork::kScrubs : entropy::BackgroundWork::kRebuilds;
  }
  bool find_tree_to_rebuild();
  void find_unchecked();
  void begin(uint32_t partition);
  void read(Now now);
  void on_page(const core::ScannedPage& page, Now now);
  void take(core::LocalReplica& replica, const core::VisitedKey& key, Now now);
  void finish_scan(Now now);
  void abandon_scan();
  void begin_rebuild(core::LocalReplica& replica);
  void count_key(core::LocalReplica& replica, const KeyRef& key, const core::KeyStats& stats,
                 Now now);

  core::ShardCore& core_;
  Sweep& sweep_;
  Scrubber& scrubber_;
  uint32_t partition_ = kNone;  // The partition being scanned.
  uint32_t next_ = 0;           // The partition at which the search for work resumes.
  core::PartitionScanner scanner_;
  bool has_unchecked_ = false;
  bool is_counting_ = false;
  std::vector<std::function<void()>> count_waiters_;
  bool is_check_ = false;      // Whether the current scan is a verification instead of a rebuild.
  bool is_scrub_ = false;      // Whether that verification is a scrub.
  uint64_t requested_us_ = 0;  // The time at which the current batch of records was requested.
  uint64_t paused_until_us_ = 0;
  uint64_t next_refill_us_ = 0;
};

}  // namespace kindred::maintenance

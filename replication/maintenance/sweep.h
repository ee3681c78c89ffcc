#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"

namespace kindred::maintenance {

/// Deletes records in the background after a FLUSHDB or FLUSHALL, and recounts the remaining keys.
/// Until they are deleted, KeyStore::load() hides them from reads.
class Sweep {
 public:
  explicit Sweep(core::ShardCore& core) : core_(core) {}

  /// Sweeps all local replicas after a flush or a key migration, and recounts the keys of
  /// `databases`. `flushed` holds those of them that have just been emptied.
  void start(DatabaseSet databases, DatabaseSet flushed);
  /// Sweeps one replica that was found to hold flushed records, without recounting it.
  void add(uint16_t partition);
  /// Sweeps and recounts one replica whose count was wrong or whose keys partly moved to another
  /// partition.
  void recount_keys(uint16_t partition);
  void tick(Now now);
  void on_stored(StoreToken token, bool ok);
  bool active() const { return !partitions_.empty() || !unsynced_.empty(); }

 private:
  void on_page(const core::ScannedPage& page, Now now);
  [[nodiscard]] bool take(const core::VisitedKey& key, core::SweepProgress& progress, Now now);
  void end_partition();

  core::ShardCore& core_;
  std::vector<uint16_t> partitions_;  // The partitions to sweep. The last one is in progress.
  /// The partitions of the erasures that must become durable, and are not yet.
  std::map<StoreToken, uint16_t> unsynced_;
  uint64_t counter_ = 0;
  core::PartitionScanner scanner_;
};

}  // namespace kindred::maintenance

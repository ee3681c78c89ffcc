#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "replication/base/timing.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"

namespace kindred::core {

/// Detects keys that expire in a shard's replicas, even if no client accesses them, and adds them
/// to ReplicaNotifications. It does not delete or modify keys, and has no cost while disabled.
class ExpiryWatch {
 public:
  /// A key is reported this long after it expires, so that a write made just before the expiry,
  /// such as PERSIST, has time to arrive.
  static constexpr uint64_t kGraceMs = timing::kExpiryGraceMs;

  explicit ExpiryWatch(ShardCore& core) : core_(core) {}

  /// Enables or disables detection. Keys that expired more than kGraceMs before it was enabled are
  /// not reported.
  void set_enabled(bool is_on, Now now);
  void on_flush(DatabaseSet databases, Now now);
  /// Reports the keys that have expired, and continues any scan of storage. Call it about 20 times
  /// per second while detection is enabled.
  void poll(Now now);
  /// Reports the keys that expired and were overwritten before poll() found them. Call it before
  /// publishing the events of those writes, so that the expiry comes first.
  void report_replaced();

 private:
  void begin_search(ExpiryIndex::Moment from, Now now);
  void start_partition();
  void read(Now now);
  void on_page(const ScannedPage& page, Now now);
  void report(std::vector<ExpiryIndex::Entry> dead);

  ShardCore& core_;
  // The state of the storage scan that finds keys with a TTL that are missing from the ExpiryIndex.
  /// The partitions left to scan. The last one is being scanned now.
  std::vector<uint16_t> partitions_;
  ExpiryIndex::Moment from_;
  /// If another scan is scheduled, the earliest expiry time that it must look for.
  std::optional<ExpiryIndex::Moment> next_from_;
  uint64_t reported_lag_ms_ = 0;
  PartitionScanner scanner_;
};

}  // namespace kindred::core

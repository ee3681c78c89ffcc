#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "replication/sync/partition_sync.h"

namespace kindred::sync {

/// Hinted handoff (Dynamo paper, section 4.6): delivers writes stored for unreachable replicas.
///
/// A hint normally goes to its target once the target is up. If the target no longer holds the
/// partition, the hint goes to all current replicas. If the target stays down for longer than
/// hint-ttl-ms, it goes to the other replicas. A hint is deleted when the recipients have stored
/// it, unless it changed in the meantime.
///
/// Hints are read and sent in batches (pages). Delivery is rate-limited, and backs off after
/// failures. The hints for a node in another site are sent in several lanes at once, each for a
/// share of the partitions. This class keeps no persistent state.
class HintedHandoff {
 public:
  explicit HintedHandoff(PartitionSync& transfers) : sync_(transfers), core_(transfers.core()) {}

  void tick(Now now);
  /// Ends the pauses for `target`, which has come up. With 0 it ends all, which is needed when the
  /// node is being drained and stops keeping hints for targets that are down.
  void hurry(NodeId target);
  /// Returns whether tick() may have hints to deliver.
  bool active() const;
  /// Returns true if hints of the partition are being delivered to another site without failures.
  bool is_sending_to_site(uint16_t partition) const;

 private:
  class Page;
  enum class Destination : uint8_t { kToTarget, kToHolders, kExpiring, kNone };
  /// The delivery state for one lane to a target node.
  struct Lane {
    uint64_t next_us = 0;  // The earliest time for the next page of hints.
    uint64_t backoff_us = 0;
    uint64_t next_pass_us = 0;  // The earliest time to start again at the first partition.
    uint16_t partition = 0;
    KeyCursor cursor;
    Destination destination = Destination::kNone;  // The destination of the current page.
    bool has_page = false;
    bool page_is_last = false;  // Whether this is the partition's last page of hints.
    bool has_skipped = false;   // Whether the scan skipped a hint that cannot be delivered yet.
  };
  using LaneId = std::pair<NodeId, uint8_t>;  // The target, and the number of the lane.

  uint8_t lane_count(NodeId target) const;
  LaneId lane_of(NodeId target, uint16_t partition) const;
  Destination destination_in_any_layer(NodeId target, uint16_t partition, Now now) const;
  bool is_old(NodeId target, uint64_t since_ms, Now now) const;
  Destination destination_of(NodeId target, uint16_t partition, Now now) const;
  bool choose_partition(const LaneId& id, Lane& lane, Now now) const;
  void resume(const LaneId& id, Lane& lane, Now now);
  static void finish_page(Lane& lane, const SyncResult& result, Now now);

  PartitionSync& sync_;
  core::ShardCore& core_;
  std::map<LaneId, Lane> lanes_;
  uint64_t remote_page_us_ = 0;  // When the last batch for another site was started.
  /// The sum of the hints' and the configuration's change counters at the last tick. If it differs
  /// now, there may be new hints to deliver.
  uint64_t seen_version_ = 0;
  bool has_work_ = false;
  bool must_rescan_ = false;
  double budget_bytes_ = 0;
  uint64_t budget_at_us_ = 0;
};

}  // namespace kindred::sync

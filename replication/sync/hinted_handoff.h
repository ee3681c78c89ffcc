#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/ports/key_holder.h"
#include "replication/replica/replica.h"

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
  /// `core` and `replica` must outlive this object.
  HintedHandoff(core::ShardCore& core, replica::Replica& replica);

  void tick(Now now);
  void on_ack(NodeId from, const ReplicateAck& ack, Now now);
  void on_loaded(uint64_t id, LoadStatus status, const State& state, Now now);
  void on_peer_up(NodeId peer);
  /// Called when the node is being drained and stops keeping hints for targets that are down.
  void on_yield();
  void on_peer_down(NodeId peer, Now now);
  /// Returns whether tick() may have hints to deliver.
  bool active() const;
  /// Returns true if hints of the partition are being delivered to another site without failures.
  bool is_sending_to_site(uint16_t partition) const;

 private:
  enum class Destination : uint8_t { kToTarget, kToHolders, kExpiring, kNone };
  /// The delivery state for one lane to a target node.
  struct Target {
    uint8_t lane = 0;
    uint64_t next_us = 0;  // The earliest time for the next batch of hints.
    uint64_t backoff_us = 0;
    uint64_t next_pass_us = 0;  // The earliest time to start again at the first partition.
    uint64_t page_deadline_us = 0;
    uint32_t items_left = 0;
    uint16_t partition = 0;
    core::PartitionScanner scanner;
    Destination destination = Destination::kNone;  // The destination of the current batch of hints.
    bool has_page = false;
    bool is_at_begin = true;    // Whether the partition's scan has yet to start.
    bool page_is_last = false;  // Whether this is the partition's last batch of hints.
    bool has_failed = false;    // Whether a delivery in this batch of hints failed.
    bool has_skipped = false;   // Whether the scan skipped a hint that cannot be delivered yet.
  };
  /// A hint that is being delivered.
  struct Item {
    uint64_t id = 0;
    KeyHolder hint;
    uint8_t lane = 0;
    Digest digest = 0;  // The digest of the hint as stored.
    Round clean = 0;    // The latest tombstone cleanup whose deletions the hint reflects.
    /// If a recipient rejected the hint because it predates a tombstone cleanup, the number of that
    /// cleanup. Otherwise 0.
    Round rejected_round = 0;
    Destination destination = Destination::kNone;
    uint8_t acks_missing = 0;
    boost::container::small_vector<NodeId, 3> waiting;
    /// Whether the hint is being reloaded to check that it did not change during delivery.
    bool is_verifying = false;
    void reset() {
      waiting.clear();
      is_verifying = false;
      rejected_round = 0;
    }
  };

  uint8_t lane_count(NodeId target) const;
  uint8_t lane_of(NodeId target, uint16_t partition) const;
  size_t write_quorum(const KeyRef& key) const;
  void send(const Item& item, const Replicate& message, Now now);
  Destination destination_in_any_layer(NodeId target, uint16_t partition, Now now) const;
  bool is_old(uint64_t since_ms, Now now) const;
  Destination destination_of(NodeId target, uint16_t partition, Now now) const;
  std::vector<NodeId> receivers(NodeId target, uint16_t partition, Destination destination) const;
  bool choose_partition(NodeId target_id, Target& target, Now now) const;
  void resume(NodeId target_id, Target& target, Now now);
  bool is_being_read(const Target& target, Now now) const;
  bool is_transferring(NodeId target_id, const Target& target, Now now);
  void read_page(NodeId target_id, Target& target, Now now);
  void on_page(Target& target, const core::ScannedPage& page, Now now);
  void deliver(Target& target, core::VisitedKey& hint, Now now);
  void store_here(const Replicate& message, Now now);
  void check_stored(const KeyRef& key, const core::LocalKeyState& local, const Value& record,
                    const ReplicateAck& refusal, Now now);
  void on_local_ack(const ReplicateAck& ack, Now now);
  void received(Item& item, Now now);
  void verified(Item& item, const State& state, Now now);
  void relabel(Item& item, const State& state, Now now);
  void finish_item(Item& item, bool has_failed, Now now);
  void finish_page(Target& target, Now now);
  void drop_page(NodeId target_id, Target& target, Now now);
  uint64_t page_timeout_us() const;

  core::ShardCore& core_;
  replica::Replica& replica_;
  core::OpTable<Item> items_;
  std::map<std::pair<NodeId, uint8_t>, Target> targets_;  // The key is the node and the lane.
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

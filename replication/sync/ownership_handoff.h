#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <map>
#include <span>

#include "replication/coordinator/coordinator.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/ports/key_holder.h"
#include "replication/replica/catch_ups.h"

namespace kindred::sync {

/// Ownership handoff: transfers and then erases the local replicas of partitions that are no longer
/// assigned to this node. It scans a few partitions at a time in batches (pages), compares each
/// key's digest with every current replica, and sends the full state if they differ. A batch is
/// done when all replicas have it. A failed batch is retried, and a change of the partition's
/// replicas restarts the scan.
class OwnershipHandoff {
 public:
  /// `coordinator` must outlive this object.
  OwnershipHandoff(core::ShardCore& core, replica::CatchUps& catch_ups,
                   const coordinator::Coordinator& coordinator);

  /// The progress of a handoff. progress() returns null if the partition has none running.
  struct Progress {
    uint64_t keys = 0;
    uint64_t bytes = 0;
  };
  const Progress* progress(uint16_t partition) const;

  void tick(Now now);
  void on_fetch_reply(NodeId from, const FetchReply& reply, Now now);
  void on_ack(NodeId from, const ReplicateAck& ack);
  void on_peer_down(NodeId peer);
  void on_new_cluster();
  /// Returns whether any handoff is pending, including those waiting for a replica to come up.
  bool active() const { return !handoffs_.empty() || pending_scan_; }
  /// Schedules a search for replicas to hand off, such as those found at startup.
  void schedule_scan() { pending_scan_ = true; }

 private:
  /// The handoff state of one partition.
  struct Handoff {
    Epoch epoch = 0;
    bool erases = false;  // Whether the transfer is complete and local records are being erased.
    KeyCursor cursor;     // All keys up to this position are done.
    core::PartitionScanner scanner;
    Rounds rounds;  // The tombstone cleanup progress when the batch of records was requested.
    bool has_page = false;
    bool page_failed = false;
    bool page_is_last = false;
    size_t items_left = 0;  // The number of unconfirmed keys in the batch of records.
    uint64_t next_page_us = 0;
    uint64_t page_deadline_us = 0;
    Progress progress;
  };
  /// A key that is being transferred to the current replicas.
  struct Item {
    uint64_t id = 0;
    uint16_t partition = 0;
    KeyHolder key;
    Value record;   // The key's encoded state, kept after the batch's buffer is released.
    Rounds rounds;  // The tombstone cleanup progress when the key was read.
    Digest digest = 0;
    /// The replicas that have not confirmed the key yet.
    boost::container::small_vector<NodeId, 4> waiting;
    void reset() {
      record = Value();
      waiting.clear();
    }
  };

  size_t handoffs_max() const;
  void start_pending_handoffs();
  void resume(uint16_t partition, Handoff& handoff, Now now);
  void read_page(uint16_t partition, Handoff& handoff, Now now);
  void on_page(uint16_t partition, const core::ScannedPage& page, Now now);
  void hand_over(Handoff& handoff, const core::VisitedKey& key);
  bool erase(const core::VisitedKey& key, Now now);
  void confirm_key(Item& item, NodeId holder);
  void fail_page(uint16_t partition);
  void drop_items(uint16_t partition);
  void page_done(uint16_t partition, Handoff& handoff);
  bool is_transferring(uint16_t partition, Now now);
  void rewind(uint16_t partition, Handoff& handoff);
  bool holders_are_up(uint16_t partition) const;
  void end(uint16_t partition);

  core::ShardCore& core_;
  replica::CatchUps& catch_ups_;
  const coordinator::Coordinator& coordinator_;
  core::OpTable<Item> items_;
  std::map<uint16_t, Handoff> handoffs_;
  bool pending_scan_ = false;
};

}  // namespace kindred::sync

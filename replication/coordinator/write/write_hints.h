#pragma once

#include <cstdint>
#include <deque>
#include <string_view>
#include <vector>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Stores a hint for each replica that missed a write (Dynamo paper, section 4.6). The hint is this
/// node's state of the key after the write. It goes to a fallback node that is not yet involved in
/// the write, or stays on this node if there is none.
///
/// A write with a local quorum leaves at most one hint for each remote site, on this node. Where a
/// hint would be expensive, SiteRepair delivers the write instead (docs/design/datacenters.md).
class WriteHints {
 public:
  WriteHints(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  /// Sends the stored `record` as a hint for each replica that is down when the write starts.
  void add_absent(CoordinatedOp& op, std::string_view record, Now now);
  /// Creates a hint for a replica that failed to store the write.
  void add(CoordinatedOp& op, NodeId target, Now now);

  /// Keeps an answered request alive until every replica has acknowledged the write or has a hint.
  void settle(CoordinatedOp& op, Now now);
  static bool is_settled(const CoordinatedOp& op) {
    return op.write.waiting.empty() && op.write.unhinted.empty();
  }
  static bool is_settling(const CoordinatedOp& op) {
    return op.stage == CoordinatedOp::Stage::kWriting &&
           op.write.phase == WriteState::Phase::kSettling;
  }
  /// Creates hints for the replicas that did not reply in time. If a fallback node also times out,
  /// this node stores the hint.
  void hint_unresponsive(CoordinatedOp& op, Now now);

  /// Adds the answered writes that no replica of a remote site has acknowledged yet.
  void add_writes_in_flight(core::SiteBacklogs* sites) const;
  /// Returns true if a write of a large value still waits for a replica.
  bool is_sending_large_value(uint16_t partition) const;

 private:
  struct SettlingWrite {
    MessageId id = 0;
    size_t bytes = 0;
  };

  void load(CoordinatedOp& op, Now now);
  void send(CoordinatedOp& op, std::string_view record, Now now);
  NodeId next_holder(const CoordinatedOp& op, NodeId target);
  bool awaits_site_of(const CoordinatedOp& op, NodeId remote) const;
  bool is_worth_a_site_hint(const CoordinatedOp& op, NodeId target, size_t record_bytes) const;
  void note_missed_sites(CoordinatedOp& op, size_t record_bytes);

  core::ShardCore& core_;
  Parts& parts_;
  /// The ids of answered requests that still wait for replicas, oldest first.
  std::deque<SettlingWrite> settling_;
  size_t settling_bytes_ = 0;
  std::vector<MessageId> large_writes_;  // The requests that have sent large records.
};

}  // namespace kindred::coordinator

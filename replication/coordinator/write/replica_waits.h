#pragma once

#include <cstdint>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Runs WAIT. For the writes of one key, it has Writes send the local state to all other replicas
/// and count their acknowledgements.
///
/// For all earlier writes of a partition (op_flag::kWholePartition), a first round of anti-entropy
/// exchanges gathers the writes on this node. Each replica that completes a further exchange then
/// holds them all. An exchange compares what is in memory, so the replica is added to the request's
/// acknowledgements only when it has synced too.
class ReplicaWaits {
 public:
  ReplicaWaits(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  static bool is_for_partition(const CoordinatedOp& op) {
    return op.kind == OpKind::kWaitForReplicas && (op.flags & op_flag::kWholePartition) != 0;
  }
  /// Starts counting. The count is 0 if the local state `held` lacks the awaited writes.
  void begin(CoordinatedOp& op, const Operation& operation, const core::LocalKeyState& held,
             Now now);
  /// Returns true if a WAIT should go on. An unreachable site may return before the client's
  /// timeout.
  bool may_count_more(const CoordinatedOp& op) const;
  /// Handles the timer of a WAIT for a partition. Returns true if the count is final.
  [[nodiscard]] bool advance(CoordinatedOp& op, Now now);
  /// Returns false if the reply belongs to another kind of request.
  [[nodiscard]] bool on_reply(NodeId from, const FetchReply& reply, Now now);

 private:
  bool holds_awaited(const Operation& operation, const State& state, Now now) const;
  void reconcile(CoordinatedOp& op, Now now);
  void start_round(CoordinatedOp& op, Now now);
  void on_exchanged(uint64_t id, NodeId peer, bool ok);
  void ask_to_sync(const CoordinatedOp& op, NodeId peer);
  void on_synced(uint64_t id, NodeId replica, bool ok, Now now);
  bool has_gathered_all(const CoordinatedOp& op);
  void count(CoordinatedOp& op, NodeId replica) const;
  void wake_at(CoordinatedOp& op, uint64_t at_us);

  core::ShardCore& core_;
  Parts& parts_;
};

}  // namespace kindred::coordinator

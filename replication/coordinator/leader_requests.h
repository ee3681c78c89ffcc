#pragma once

#include <cstdint>

#include "replication/atomic/forwarder.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Decides which requests the group's leader executes, and hands them to the Forwarder
/// (docs/design/leader.md).
class LeaderRequests {
 public:
  LeaderRequests(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  /// Returns true if the request should go to the leader and one is available.
  bool takes(const CoordinatedOp& op, const Operation& operation, Now now) {
    const bool is_plain =
        op.kind != OpKind::kModify && !op.needs_log && !op.needs_leader && op.pipeline.is_alone();
    return !is_plain && !op.is_local() && is_for_leader(op, operation) && is_available(op, now);
  }
  /// Returns true if a leader can be expected to serve the request. If not, the request must run
  /// without a leader or fail.
  bool is_available(const CoordinatedOp& op, Now now);
  void submit(CoordinatedOp& op, const Operation& operation, Now now);

  /// Whether a pipelined request may go to `node` before the previous one is acknowledged.
  bool may_overlap(const CoordinatedOp& op, NodeId node) const;
  /// Returns the number of replicas that an atomic request needs: a majority, or its write quorum
  /// if that is larger.
  uint8_t replicas_needed(const CoordinatedOp& op) const;

 private:
  using Result = atomic::Forwarder::Result;

  bool is_for_leader(const CoordinatedOp& op, const Operation& operation) const;
  bool starts_long_run(const CoordinatedOp& op) const;
  void on_result(CoordinatedOp& op, Result result, const Outcome* outcome, Now now);

  core::ShardCore& core_;
  Parts& parts_;
};

/// Returns true if the request asks for strong consistency: its scope is global, W is a majority
/// and, for a read, R + W > N. Only such requests are ordered with the commands that the leader
/// executes.
inline bool asks_for_majority(const core::ShardCore& core, const CoordinatedOp& op) {
  const size_t replicas = core.topology.replica_count_of(op.key.partition());
  const bool serves_new_list =
      core.topology.is_moving(op.key.partition()) && !core.topology.reads_old(op.key.partition());
  const size_t written = (serves_new_list ? op.quorum.write_new : op.quorum.write).needed;
  return !op.is_local() && 2 * written > replicas &&
         (op.kind == OpKind::kRead ? op.quorum.read.needed + written > replicas
                                   : is_write(op.kind));
}

/// Returns true for a read of a paged collection that was written very recently. The leader should
/// answer it, because a quorum read would keep finding that the replicas differ.
bool is_read_at_leader(const core::ShardCore& core, const CoordinatedOp& op,
                       const core::LocalKeyState& held, Now now);

/// Marks the request as running without a leader, and counts it in the metrics. Returns false if
/// its quorum is not sloppy. A local request needs no leader, so it is left as it is.
[[nodiscard]] bool fall_back(core::ShardCore& core, CoordinatedOp& op);

}  // namespace kindred::coordinator

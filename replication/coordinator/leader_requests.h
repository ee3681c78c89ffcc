#pragma once

#include <functional>

#include "replication/atomic/leadership.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/requests.h"

namespace kindred::coordinator {

/// Decides which requests the group's leader executes, and hands them to the Forwarder
/// (docs/design/leader.md).
class LeaderRequests {
 public:
  /// A callback that routes a request again after the leader did not execute it.
  using RouteAgain = std::function<void(CoordinatedOp& op, Now now)>;

  LeaderRequests(core::ShardCore& core, Requests& requests, atomic::Leadership& leadership,
                 RouteAgain route_again)
      : core_(core),
        requests_(requests),
        leadership_(leadership),
        route_again_(std::move(route_again)) {}

  /// Returns true if the request should go to the leader and one is available.
  bool takes(const CoordinatedOp& op, const Operation& operation, Now now) {
    const bool is_plain = op.kind != OpKind::kModify && !op.needs_leader && op.pipeline.is_alone();
    return !is_plain && !op.is_local() && is_for_leader(op, operation) && is_available(op, now);
  }
  /// Returns true if a leader can be expected to serve the request. If not, the request must run
  /// without a leader or fail.
  bool is_available(const CoordinatedOp& op, Now now);
  void submit(CoordinatedOp& op, const Operation& operation, Now now);

  /// Returns the highest timestamp that another node may give a SET that is forwarded to it. If
  /// that node fails, the leader can repeat the SET above this limit and so override a delayed
  /// first attempt. Returns 0, for no limit, if no leader could repeat the SET.
  Stamp fence_for(const CoordinatedOp& op, NodeId coordinator, Now now);
  /// Asks the leader to repeat a forwarded SET with a timestamp above `highest`. The leader does
  /// not repeat it if an atomic command has read the first attempt, because the SET would take
  /// effect twice. `dot` identifies the first attempt, or is zero if unknown.
  void take_over(CoordinatedOp& op, const Dot& dot, Stamp highest, Now now);
  /// Makes sure that the leader gets a DPUT or DDEL that is about to be answered. The connection's
  /// next requests for the leader wait for that, so they see the write.
  void confirm(CoordinatedOp& write, const Dot& dot, Now now);

  /// Whether a pipelined request may go to `node` before the previous one is acknowledged.
  bool may_overlap(const CoordinatedOp& op, NodeId node) const;
  /// Returns the number of replicas that an atomic request needs: a majority, or its write quorum
  /// if that is larger.
  uint8_t replicas_needed(const CoordinatedOp& op) const;

 private:
  bool is_for_leader(const CoordinatedOp& op, const Operation& operation) const;
  bool starts_long_run(const CoordinatedOp& op) const;
  void send_confirmation(CoordinatedOp& op, Now now);
  void on_result(CoordinatedOp& op, atomic::Forwarder::Result result, const Outcome* outcome,
                 Now now);

  core::ShardCore& core_;
  Requests& requests_;
  atomic::Leadership& leadership_;
  const RouteAgain route_again_;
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

/// Restarts the timeout of a request whose key has moved to another log group, because that group
/// must first elect a leader and take over the key.
void restart_timeout(const core::ShardCore& core, CoordinatedOp& op, Now now);

/// Builds the message that sends `operation` to the leader, with the request's quorum and deadline.
atomic::Forwarder::Submission submission_of(const core::ShardCore& core, const CoordinatedOp& op,
                                            const Operation& operation);

}  // namespace kindred::coordinator

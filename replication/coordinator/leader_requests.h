#pragma once

#include <functional>

#include "replication/atomic/leadership.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/requests.h"

namespace kindred {

/// Decides which requests the partition's leader executes, and hands them to the Forwarder
/// (docs/design/leader.md).
class LeaderRequests {
 public:
  /// Receives a request that no leader has executed.
  using RouteAgain = std::function<void(CoordinatedOp& op, Now now)>;

  LeaderRequests(ShardCore& core, Requests& requests, Leadership& leadership,
                 RouteAgain route_again)
      : core_(core),
        requests_(requests),
        leadership_(leadership),
        route_again_(std::move(route_again)) {}

  bool takes(const CoordinatedOp& op, const Operation& operation, Now now) {
    const bool is_plain = op.kind != OpKind::kModify && !op.needs_leader && op.line.is_alone() &&
                          core_.large_keys.empty();
    return !is_plain && is_for_leader(op, operation, now) && is_available(op, now);
  }
  /// Whether a leader can be expected to serve the request. If not, the request falls back or
  /// fails.
  bool is_available(const CoordinatedOp& op, Now now);
  void submit(CoordinatedOp& op, const Operation& operation, Now now);

  /// Returns the fence for a forwarded SET, which is the highest timestamp that its coordinator may
  /// use. Returns 0 if no leader could take the SET over.
  Stamp fence_for(const CoordinatedOp& op, Now now);
  /// Asks the leader to repeat a forwarded SET with a timestamp above `highest`, unless a log entry
  /// has read the first attempt. `dot` identifies that attempt, or is zero if unknown.
  void take_over(CoordinatedOp& op, const Dot& dot, Stamp highest, Now now);
  /// See PeerMonitor::watch().
  bool watch(NodeId node) { return leadership_.monitor().watch(node); }

  /// Whether a pipelined write may go to `node` before the previous one is acknowledged.
  bool may_overlap(const CoordinatedOp& op, NodeId node) const;
  /// How many replicas an atomic request needs.
  uint8_t replicas_needed(const CoordinatedOp& op) const;

 private:
  bool is_for_leader(const CoordinatedOp& op, const Operation& operation, Now now);
  bool starts_long_run(const CoordinatedOp& op) const;
  void on_result(CoordinatedOp& op, Forwarder::Result result, const Outcome* outcome, Now now);

  ShardCore& core_;
  Requests& requests_;
  Leadership& leadership_;
  const RouteAgain route_again_;
};

/// Whether the request's quorum overlaps every majority, so that the leader's rules apply to it.
inline bool asks_for_majority(const ShardCore& core, const CoordinatedOp& op) {
  const size_t replicas = core.replica_count_of(op.key.partition());
  const bool serves_new_list =
      core.is_moving(op.key.partition()) && !core.reads_old(op.key.partition());
  const size_t written = (serves_new_list ? op.quorum.write_new : op.quorum.write).needed;
  return 2 * written > replicas &&
         (op.kind == OpKind::kRead ? op.quorum.read.needed + written > replicas
                                   : is_write(op.kind));
}

/// Lets the request go on without a leader and counts it. Returns false if `sloppy-quorum no`
/// forbids that.
[[nodiscard]] bool fall_back(ShardCore& core, CoordinatedOp& op);

/// The parts of a submission that follow from the request's quorum and deadline.
Forwarder::Submission submission_of(const ShardCore& core, const CoordinatedOp& op,
                                    const Operation& operation);

}  // namespace kindred

#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Decides where a request runs: on this node, at the partition's leader, on another replica
/// (Dynamo paper, section 4.5) or, if no replica is reachable, on a fallback node. It also starts
/// the requests that run on this node.
class RequestRouter {
 public:
  RequestRouter(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  /// Runs, forwards, holds or fails the request. `op` may have been freed when this returns.
  void route(CoordinatedOp& op, const Operation& operation, Now now);
  /// Routes a request again under a new id. The request must not have written anything yet.
  void route_again(CoordinatedOp& op, Now now);
  /// Routes the request to another node because the local state is unusable. Fails the request if
  /// it must run here or has already written something.
  void leave(CoordinatedOp& op, Now now);
  /// Redirects a read, or a SET that has stored nothing yet, to the partition's leader. Returns
  /// false, having done nothing, if the request does not use majority quorums or no leader is
  /// available.
  [[nodiscard]] bool divert_to_leader(CoordinatedOp& op, Now now);
  /// Like divert_to_leader(), but waits for an election if the read is strict and R is a majority.
  [[nodiscard]] bool await_leader(CoordinatedOp& op, Now now);
  /// Returns true if SWAPDB has given the request's database number to another database.
  bool is_swapped(const CoordinatedOp& op) const;
  /// Schedules the request to be routed again shortly. CoordinatedOp::keep() must have been called.
  void delay(CoordinatedOp& op, Now now);
  /// Takes back the reads that have started behind an ordered read, because that read will not
  /// return the state that it saw before they started. They could otherwise return older states.
  void recall_later_reads(const CoordinatedOp& op, Now now);
  /// Routes the pipelined requests that no longer need to wait for others (see PipelineQueues).
  /// Returns true if there were any.
  bool route_woken(Now now);
  /// Continues the request under the partition's current configuration (epoch). Responses from the
  /// previous epoch are discarded, because the set of replicas may have changed.
  void adopt_epoch(CoordinatedOp& op, Now now);

  void on_reply(NodeId from, const ForwardReply& reply, Now now);
  /// Retries or fails a request that was forwarded to a node that has gone down.
  void on_lost(CoordinatedOp& op, Now now);
  /// Handles a forwarded request that is slow but has not timed out. Marks the peer as unresponsive
  /// and retries elsewhere if that is safe.
  void on_peer_slow(CoordinatedOp& op, Now now);
  /// Fails a request that was forwarded or has not started, because its deadline has passed.
  void on_due(CoordinatedOp& op, Now now);

 private:
  void follow_swap(CoordinatedOp& op, const Operation& operation, Now now);
  using Stage = CoordinatedOp::Stage;

  void run(CoordinatedOp& op, const Operation& operation, Now now);
  void wait_for_log(CoordinatedOp& op, const core::GroupLogs::Pending& entries, Now now);
  void on_log_undecided(CoordinatedOp& op, Now now);
  void begin(CoordinatedOp& op, const Operation& operation, Now now);
  void begin_set(CoordinatedOp& op, const Operation& operation, Now now);
  [[nodiscard]] bool runs_here(const CoordinatedOp& op) const;
  [[nodiscard]] bool admit(CoordinatedOp& op, const Operation& operation, NodeId node, Now now);
  void restore_operation(CoordinatedOp& op);
  void start_peer_timer(CoordinatedOp& op, Now now);
  void hold(CoordinatedOp& op, const Operation& operation, Now now);
  void route_elsewhere(CoordinatedOp& op, const Operation& operation, Now now);
  bool is_first_choice(const CoordinatedOp& op) const;
  NodeId next_candidate(const CoordinatedOp& op, QuorumScope scope) const;
  uint64_t peer_timeout_us(const CoordinatedOp& op) const;
  void retry_slow_read(CoordinatedOp& op, Now now);
  bool may_use_fallback(const CoordinatedOp& op) const;
  NodeId next_fallback(const CoordinatedOp& op);
  void run_as_fallback(CoordinatedOp& op, const Operation& operation, Now now);
  bool cannot_store(const CoordinatedOp& op) const;
  void forward(CoordinatedOp& op, const Operation& operation, NodeId to, bool as_fallback, Now now);

  core::ShardCore& core_;
  Parts& parts_;
};

}  // namespace kindred::coordinator

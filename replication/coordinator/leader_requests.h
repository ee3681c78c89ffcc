#pragma once

#include <cstdint>
#include <functional>

#include "replication/atomic/forwarder.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Decides which requests the group's leader executes, and hands them to the Forwarder. It also
/// orders quorum writes, such as SET, with those requests (docs/design/leader.md).
class LeaderRequests {
 public:
  LeaderRequests(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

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
  enum class Next : uint8_t {
    kWait,  // Writes::evaluate_quorum() is called again when the leader has replied.
    kComplete,
    kFail,
    kUnordered,  // The leader is not involved, so the quorum alone decides the result.
  };
  /// Decides what a write does after its quorum has answered. It checks that the leader has the
  /// write too, and asks the leader to repeat a SET that a newer version hides. `is_strict` means
  /// that the quorum was met without fallback nodes, and `is_overtaken` that a replica holds a
  /// version with a higher timestamp.
  [[nodiscard]] Next order_write(CoordinatedOp& op, bool is_overtaken, bool is_strict, Now now);

  /// Whether a pipelined request may go to `node` before the previous one is acknowledged.
  bool may_overlap(const CoordinatedOp& op, NodeId node) const;
  /// Returns the number of replicas that an atomic request needs: a majority, or its write quorum
  /// if that is larger.
  uint8_t replicas_needed(const CoordinatedOp& op) const;

 private:
  using Result = atomic::Forwarder::Result;
  using Purpose = ExecuteRequest::Purpose;
  /// `outcome` is null unless the result is kDone.
  using OnResult =
      std::function<void(CoordinatedOp& op, Result result, const Outcome* outcome, Now now)>;

  bool is_for_leader(const CoordinatedOp& op, const Operation& operation) const;
  bool starts_long_run(const CoordinatedOp& op) const;
  void on_result(CoordinatedOp& op, Result result, const Outcome* outcome, Now now);
  void send_write(CoordinatedOp& op, Purpose purpose, Operation set, const Dot& dot,
                  bool may_fall_back, OnResult then, Now now);
  void send_confirmation(CoordinatedOp& op, Now now);
  Next await_primaries(CoordinatedOp& op, Now now);
  Next await_leader(CoordinatedOp& op, bool must_order, Now now);
  Next give_up(CoordinatedOp& op, bool must_order);
  Next ask_leader(CoordinatedOp& op, WriteOrder::Phase phase, bool must_order, Now now);
  static void take_order(CoordinatedOp& op, Result result, const Outcome* outcome);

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

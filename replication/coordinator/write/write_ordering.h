#pragma once

#include <functional>

#include "replication/atomic/leadership.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/leader_requests.h"
#include "replication/coordinator/requests.h"

namespace kindred::coordinator {

/// Orders a quorum write, such as SET, with the atomic commands that the partition's leader
/// executes. After the quorum has answered, it checks that the leader has the write too. If a newer
/// version hides a SET, it asks the leader to repeat the SET (docs/design/leader.md).
class WriteOrdering {
 public:
  enum class Next : uint8_t {
    kWait,
    kComplete,
    kFail,
    kUnordered,  // The leader is not involved, so the quorum alone decides the result.
  };
  /// Called when the leader has replied, so that the caller can call decide() again.
  using Resume = std::function<void(CoordinatedOp& op, Now now)>;

  WriteOrdering(core::ShardCore& core, Requests& requests, LeaderRequests& leader,
                atomic::Leadership& leadership, Resume resume)
      : core_(core),
        requests_(requests),
        leader_(leader),
        leadership_(leadership),
        resume_(std::move(resume)) {}

  /// Decides what the write does next. `is_strict` means that the quorum was met without fallback
  /// nodes, and `is_overtaken` that a replica holds a version with a higher timestamp.
  [[nodiscard]] Next decide(CoordinatedOp& op, bool is_overtaken, bool is_strict, Now now);

 private:
  Next await_primaries(CoordinatedOp& op, Now now);
  Next await_leader(CoordinatedOp& op, bool must_order, Now now);
  Next give_up(CoordinatedOp& op, bool must_order);
  Next ask_leader(CoordinatedOp& op, WriteOrder::Phase phase, bool must_order, Now now);
  static void take_result(CoordinatedOp& op, atomic::Forwarder::Result result,
                          const Outcome* outcome);

  core::ShardCore& core_;
  Requests& requests_;
  LeaderRequests& leader_;
  atomic::Leadership& leadership_;
  const Resume resume_;
};

}  // namespace kindred::coordinator

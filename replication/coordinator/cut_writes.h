#pragma once

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/cut_queues.h"
#include "replication/coordinator/own_state.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/reads.h"
#include "replication/coordinator/requests.h"
#include "replication/coordinator/writes.h"
#include "replication/core/shard_core.h"
#include "replication/types/workspace.h"

namespace kindred {

/// Adding to a hash or set and taking away from it, DEL, EXPIRE and other ends of a key's time
/// where owners are missing: they go on wherever SET does. Both sides of a cut may then count one
/// removal, which a cart can bear. What computes or takes a value can't, and is for ModifyBatches
/// alone.
class CutWrites {
 public:
  /// All of them outlive this.
  struct Parts {
    Requests& requests;
    Placing& placing;
    Quorums& quorums;
    OwnState& own;
    Reads& reads;
    Writes& writes;
    ReadRepairs& repairs;
  };
  CutWrites(ShardCore& core, const Parts& parts);

  [[nodiscard]] static bool goes_on_in_cuts(const Operation& operation);
  void begin(CoordinatedOp& op, Now now);
  /// Its quorum was read, perhaps from hints.
  void write_over_read(CoordinatedOp& op, Now now);
  CutQueues& queues() { return queues_; }
  bool idle() const { return queues_.idle(); }

 private:
  bool may_be_large(CoordinatedOp& op);
  void start(CoordinatedOp& op, Now now);
  void run_sharers(CoordinatedOp& op, const State& state, Workspace& workspace);
  Mutation compute(CoordinatedOp& op, const State& state, Workspace workspace);
  void apply(CoordinatedOp& op, const State& local, Now now);
  [[nodiscard]] bool apply_to_lone(CoordinatedOp& op, Now now);
  [[nodiscard]] bool give_dot(CoordinatedOp& op, Mutation mutation, State& state, Now now);

  ShardCore& core_;
  const Parts parts_;
  CutQueues queues_;
};

}  // namespace kindred

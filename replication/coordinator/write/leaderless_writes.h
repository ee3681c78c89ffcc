#pragma once

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/local_state_loader.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/read/reads.h"
#include "replication/coordinator/requests.h"
#include "replication/coordinator/write/delta_write.h"
#include "replication/coordinator/write/leaderless_queues.h"
#include "replication/coordinator/write/writes.h"
#include "replication/core/shard_core.h"
#include "replication/types/execution/workspace.h"

namespace kindred::coordinator {

/// Runs mergeable writes while a partition has no leader: most collection inserts, HDEL, SREM, DEL,
/// EXPIRE and PERSIST. They are available whenever SET is, but both sides of a network partition
/// may report removing the same element. Commands such as INCR and LPOP cannot be merged and always
/// need the leader.
class LeaderlessWrites {
 public:
  /// The components that this class uses. They must outlive it.
  struct Parts {
    Requests& requests;
    RequestRouter& request_router;
    Quorums& quorums;
    LocalStateLoader& own;
    Reads& reads;
    Writes& writes;
    ReadRepairs& repairs;
  };
  LeaderlessWrites(core::ShardCore& core, const Parts& parts);

  [[nodiscard]] static bool may_run_leaderless(const Operation& operation);
  void begin(CoordinatedOp& op, Now now);
  /// Applies the write after its quorum read has finished. The read may have been served from
  /// hints.
  void write_over_read(CoordinatedOp& op, Now now);
  LeaderlessQueues& queues() { return queues_; }
  bool idle() const { return queues_.idle(); }

 private:
  bool may_be_large(CoordinatedOp& op);
  void start(CoordinatedOp& op, Now now);
  void run_batched_requests(CoordinatedOp& op, const State& state, types::Workspace& workspace);
  types::Mutation compute(CoordinatedOp& op, const State& state, types::Workspace workspace);
  void on_loaded(CoordinatedOp& op, LoadStatus status, const core::LocalKeyState& held, Now now);
  void apply(CoordinatedOp& op, const core::LocalKeyState& held, Now now);
  bool can_write_delta(const CoordinatedOp& op, const types::Collection& paged, Now now) const;
  void compute_delta(CoordinatedOp& op, const core::LocalKeyState& held, Now now);
  bool is_current(const DeltaWrite& delta, const CoordinatedOp& op,
                  const core::LocalKeyState& held);
  void store_delta(CoordinatedOp& op, DeltaWrite& delta, const core::LocalKeyState& held, Now now);
  void add_to_batch(CoordinatedOp& op, CoordinatedOp& queued, Outcome outcome);
  [[nodiscard]] bool assign_dot(CoordinatedOp& op, types::Mutation mutation, State& state, Now now);

  core::ShardCore& core_;
  const Parts parts_;
  LeaderlessQueues queues_;
};

}  // namespace kindred::coordinator

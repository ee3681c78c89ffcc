#pragma once

#include <cstdint>
#include <unordered_map>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/leader_requests.h"
#include "replication/coordinator/requests.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// Runs requests at this node, each by the part for its kind.
class RequestRunner {
 public:
  virtual ~RequestRunner() = default;
  /// `operation` is what was asked: good during this call.
  virtual void run(CoordinatedOp& op, const Operation& operation, Now now) = 0;
  /// What a write has to see first has been read: it is in `op.read`.
  virtual void write_over_read(CoordinatedOp& op, Now now) = 0;
};

/// Where a request runs: here, or at another replica of its key (paper, section 4.5), or, where
/// none is in reach, at a fallback that stands in for one.
class Placing {
 public:
  Placing(ShardCore& core, Requests& requests, LeaderRequests& leader, RequestRunner& runner)
      : core_(core), requests_(requests), leader_(leader), runner_(runner) {}

  void place(CoordinatedOp& op, const Operation& operation, Now now);
  /// Nothing has been written yet, and this copy may not run it any more: somebody else may.
  void place_again(CoordinatedOp& op, Now now);
  /// The same where what this node holds can't be read.
  void leave(CoordinatedOp& op, Now now);
  /// Sends a read or an unwritten SET through the leader after all. Returns false, having done
  /// nothing, if its quorum is not a majority or there is no leader to be had.
  [[nodiscard]] bool divert_to_leader(CoordinatedOp& op, Now now);
  /// Places a request that is kept again a little later.
  void delay(CoordinatedOp& op, Now now);
  /// Places the requests that were held, and whose turn has come (KeyLines).
  void place_woken(Now now);

  void on_reply(NodeId from, const PassOnReply& reply, Now now);
  /// The request waits for a node that went down.
  void on_lost(CoordinatedOp& op, Now now);
  /// It takes longer than most do, and nothing has failed yet.
  void lose_patience(CoordinatedOp& op, Now now);
  /// Its time is over before it was run.
  void on_due(CoordinatedOp& op, Now now);

 private:
  [[nodiscard]] bool runs_here(const CoordinatedOp& op) const;
  [[nodiscard]] bool take_turn(CoordinatedOp& op, const Operation& operation, NodeId node, Now now);
  void take_back_set(CoordinatedOp& op, const Outcome& outcome, Now now);
  void be_patient(CoordinatedOp& op, Now now);
  void place_elsewhere(CoordinatedOp& op, const Operation& operation, Now now);
  bool is_first_choice(const CoordinatedOp& op) const;
  NodeId next_candidate(const CoordinatedOp& op) const;
  bool may_stand_in(const CoordinatedOp& op) const;
  NodeId next_stand_in(const CoordinatedOp& op);
  void stand_in(CoordinatedOp& op, const Operation& operation, Now now);
  bool cannot_keep(const CoordinatedOp& op) const;
  void pass_on(CoordinatedOp& op, const Operation& operation, NodeId to, bool as_fallback, Now now);

  ShardCore& core_;
  Requests& requests_;
  LeaderRequests& leader_;
  RequestRunner& runner_;
};

}  // namespace kindred

#pragma once

#include <cstdint>
#include <unordered_map>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/loan_pauses.h"
#include "replication/coordinator/requests.h"
#include "replication/core/shard_core.h"
#include "replication/replica/catch_ups.h"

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
  Placing(ShardCore& core, Requests& requests, CatchUps& catch_ups, RequestRunner& runner)
      : core_(core), requests_(requests), catch_ups_(catch_ups), runner_(runner) {}

  void place(CoordinatedOp& op, const Operation& operation, Now now);
  /// Nothing has been written yet, and this copy may not run it any more: somebody else may.
  void place_again(CoordinatedOp& op, Now now);
  /// The same where what this node holds can't be read.
  void leave(CoordinatedOp& op, Now now);
  /// The same where the key was not lent.
  void place_without_loan(CoordinatedOp& op, Now now);
  LoanPauses& loan_pauses() { return loan_pauses_; }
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
  void tick(Now now);

 private:
  /// An owner that has let a write of a key's elements wait.
  struct Busy {
    NodeId node = 0;
    uint64_t since_us = 0;  // or since it last answered one
  };

  [[nodiscard]] bool may_borrow(const CoordinatedOp& op, const Operation& operation, Now now) const;
  [[nodiscard]] bool runs_here(const CoordinatedOp& op, Now now) const;
  [[nodiscard]] bool take_turn(CoordinatedOp& op, const Operation& operation, NodeId node, Now now);
  void be_patient(CoordinatedOp& op, Now now);
  void place_elsewhere(CoordinatedOp& op, const Operation& operation, Now now);
  void end_with_mirror(CoordinatedOp& op, NodeId owner, Outcome&& outcome, Now now);
  bool is_first_choice(const CoordinatedOp& op) const;
  bool is_avoided(const CoordinatedOp& op, NodeId node) const;
  bool is_of_large(const CoordinatedOp& op, Now now) const;
  NodeId next_candidate(const CoordinatedOp& op) const;
  bool may_be_disputed(const CoordinatedOp& op, Now now) const;
  bool may_stand_in(const CoordinatedOp& op) const;
  NodeId next_stand_in(const CoordinatedOp& op);
  void stand_in(CoordinatedOp& op, const Operation& operation, Now now);
  bool cannot_keep(const CoordinatedOp& op) const;
  void pass_on(CoordinatedOp& op, const Operation& operation, NodeId to, bool as_fallback, Now now);

  ShardCore& core_;
  Requests& requests_;
  CatchUps& catch_ups_;
  RequestRunner& runner_;
  std::unordered_map<uint64_t, Busy> busy_;         // by key hash
  std::unordered_map<NodeId, uint64_t> queued_us_;  // when each last said PassOnStatus::kQueued
  LoanPauses loan_pauses_;
};

}  // namespace kindred

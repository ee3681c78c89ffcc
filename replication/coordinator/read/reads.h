#pragma once

#include <cstdint>
#include <span>

#include "replication/coordinator/coordinated_op.h"
#include "replication/core/shard_core.h"
#include "replication/replica/key_sync.h"
#include "replication/types/execution/read_reply.h"

namespace kindred::coordinator {

/// Runs quorum reads (Dynamo paper, sections 4.5 and 5). A read loads the local state, compares it
/// with digests from other replicas and merges any states that differ. It replies once R replicas
/// have responded, and then repairs the stale ones. The class also runs local reads, DEXPLAIN and
/// the reads that precede some writes.
class Reads {
 public:
  Reads(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  void begin(CoordinatedOp& op, Now now);
  /// Discards the responses so far and restarts the read, for example after the replicas have
  /// changed.
  void begin_again(CoordinatedOp& op, Now now);
  void on_reply(NodeId from, const FetchReply& reply, Now now);
  /// Handles a timer that fires before the read's deadline. Retries the replicas that refused
  /// because their cluster configuration differed. If there are none, it may send the slow read to
  /// one more replica.
  void on_wait(CoordinatedOp& op, Now now);
  void on_due(CoordinatedOp& op, Now now);
  /// Replies to a read that has its quorum, or continues the write that needed the read. An ordered
  /// read first waits for the earlier ones of its pipeline.
  void complete(CoordinatedOp& op, Now now);

  /// Sends the merged state to every replica, including the local one, whose state differs from it.
  void repair(const CoordinatedOp& op, Now now);

 private:
  using Op = CoordinatedOp;
  using Phase = ReadState::Phase;
  using Responder = ReadState::Responder;

  void on_loaded(Op& op, LoadStatus status, core::LocalKeyState& held, Now now);
  void ask_others(Op& op, Now now);
  bool is_expiry_undecided(const Op& op, Now now) const;
  bool ask_once(Op& op, NodeId node, bool is_fallback);
  bool ask_next(Op& op);
  bool ask_replica(Op& op, std::span<const NodeId> replicas);
  bool ask_other_site(Op& op);
  bool ask_fallback(Op& op);
  void ask(Op& op, Responder& asked);
  void ask_enough(Op& op);
  void hedge(Op& op, Now now);
  void accept(Op& op, Responder& asked) const;
  void take_state(Op& op, Responder& asked, const FetchReply& reply);
  void evaluate_quorum(Op& op, Now now);

  void answer_watch(Op& op, Now now);
  void answer(Op& op, Now now);
  types::ReadQuery query_of(const Op& op) const;
  [[nodiscard]] bool try_build_reply(const Op& op, Outcome* outcome);
  void count(types::ReadConflict conflict);
  void answer_in_background(Op& op, Outcome&& outcome);
  void end(Op& op, Now now);
  void report(Op& op, NodeId node, bool is_bootstrapped, const State& state);
  void finish_explain(Op& op, Now now);

  // The following functions read paged collections.
  [[nodiscard]] bool take_paged(Op& op, const core::LocalKeyState& held, Now now);
  void explain_paged(Op& op, const core::SharedCollection& paged, Now now);
  void answer_from_paged(Op& op, Now now);
  void finish_paged(Op& op, Outcome&& outcome, Now now);
  bool is_written_since(const Op& op, const FetchReply& reply);
  bool may_catch_up(const Op& op, const Responder& asked) const;
  [[nodiscard]] bool catch_up(Op& op, Responder& asked, const FetchReply& reply, Now now);
  void on_caught_up(Op& op, NodeId node, const replica::CaughtUp& result, Now now);

  core::ShardCore& core_;
  Parts& parts_;
  double hedge_allowance_ = 0;  // A token bucket that limits hedged reads to 5 % of all reads.
};

}  // namespace kindred::coordinator

#pragma once

#include <cstdint>
#include <map>

#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"

namespace kindred {

/// One attempt of this replica to become a partition's leader. It starts with a pre-vote, which
/// also finds a leader that is still working, and raises the term only if a majority would agree.
class Election {
 public:
  enum class Result : uint8_t {
    kOpen,
    kWon,          // the log is now the most recent one among a majority
    kLeaderFound,  // see found()
    kNoMajority,
    kLost,  // another candidate interfered, or the voters were too slow
  };

  Election(LogContext& context, PartitionLog& log, const FindLeader& request, Now now);

  /// Another node could not use the leader of this term, so the election need not wait for it.
  void note_failed(Term term) { failed_term_ = std::max(failed_term_, term); }
  void on_reply(NodeId from, const VoteReply& reply, Now now);
  /// Call it after each event and each tick. The election is over unless the result is kOpen.
  [[nodiscard]] Result advance(Now now);

  bool is_pre_vote() const { return term_ == 0; }
  const FindLeaderReply& found() const { return found_; }
  /// The leader of the last term before this election, or 0.
  NodeId predecessor() const { return latest_.leader; }

 private:
  Result count_pre_votes(Now now);
  Result count_votes(Now now);
  Result report_leader(NodeId relay, const TermPromise& promise);
  bool is_granted_by(NodeId node) const;
  bool has_majority() const;
  bool awaits(NodeId node);
  bool awaits_any();
  void begin_vote(Now now);
  void send_requests(Now now);
  void adopt_votes(Now now);

  LogContext& context_;
  PartitionLog& log_;
  Term failed_term_;
  TermPromise latest_;  // the highest promise of any voter before this election
  Term term_ = 0;       // 0 during the pre-vote
  std::map<NodeId, VoteReply> replies_;
  FindLeaderReply found_;
  uint64_t began_us_;
  uint64_t resend_at_us_ = 0;
  MessageId transfer_;
};

/// This replica's answer to a pre-vote of `candidate`, given that it does not lead itself.
VoteReply answer_pre_vote(const LogContext& context, const PartitionLog& log, NodeId candidate,
                          Now now);

}  // namespace kindred

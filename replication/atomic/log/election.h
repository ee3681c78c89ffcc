#pragma once

#include <cstdint>
#include <map>

#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// One attempt by this replica to become a group's leader. It starts with a pre-vote, a trial
/// ballot that changes nothing and also discovers any working leader. The real vote, in a new term,
/// follows only if a majority supports the pre-vote.
class Election {
 public:
  enum class Result : uint8_t {
    kOpen,
    kWon,          // This replica won, and has adopted the most recent log among its voters.
    kLeaderFound,  // A working leader already exists, and found() describes it.
    kNoMajority,
    kLost,  // Another candidate interfered, or the voters did not reply in time.
  };

  Election(LogContext& context, GroupLog& log, const FindLeader& request, Now now);

  /// Records that another node could not use the leader of `term`. The election then no longer
  /// waits for a reply from that leader.
  void note_failed(Term term) { failed_term_ = std::max(failed_term_, term); }
  void on_reply(NodeId from, const VoteReply& reply, Now now);
  /// Counts the votes and resends unanswered requests. Call it after each event and each tick. The
  /// election is over unless the result is kOpen.
  [[nodiscard]] Result advance(Now now);

  bool is_pre_vote() const { return term_ == 0; }
  const FindLeaderReply& found() const { return found_; }

 private:
  Result count_pre_votes(Now now);
  Result count_votes(Now now);
  Result report_leader(NodeId relay, const TermPromise& promise);
  bool is_granted_by(NodeId node) const;
  bool is_receiving_vote(NodeId node, Now now) const;
  bool has_majority() const;
  bool awaits_any();
  void begin_vote(Now now);
  void send_requests(Now now);
  void adopt_votes(Now now);

  LogContext& context_;
  GroupLog& log_;
  Term failed_term_;
  /// The latest term, with its leader, that any voter had accepted before this election.
  TermPromise latest_;
  Term term_ = 0;  // The term that this candidate is running for, or 0 during the pre-vote.
  std::map<NodeId, VoteReply> replies_;
  FindLeaderReply found_;
  uint64_t began_us_;
  uint64_t resend_at_us_ = 0;
  /// A message id for each voter. A vote may be large, and its progress is tracked by this id.
  std::map<NodeId, MessageId> transfers_;
};

/// Returns this replica's reply to a pre-vote (trial ballot) request from `candidate`. The caller
/// must handle the case that this replica is itself the leader.
VoteReply answer_pre_vote(const LogContext& context, const GroupLog& log, NodeId candidate,
                          Now now);

}  // namespace kindred::atomic

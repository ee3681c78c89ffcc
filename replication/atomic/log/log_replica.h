#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/leader/leader.h"
#include "replication/atomic/log/direct_write_list.h"
#include "replication/atomic/log/election.h"
#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// This node's member of one group's consensus group. It acts as a voter and follower, and owns
/// an Election while it is a candidate or a Leader while it leads. The caller must filter out
/// messages from other epochs (configuration versions).
class LogReplica {
 public:
  LogReplica(LogContext& context, uint16_t group) : context_(context), log_(context, group) {}

  void on_find_leader(NodeId from, const FindLeader& request, Now now);
  void on_vote_request(NodeId from, MessageId transfer, const VoteRequest& request, Now now);
  void on_vote_reply(NodeId from, const VoteReply& reply, Now now);
  void on_append(NodeId from, const AppendRequest& request, Now now);
  void on_append_reply(NodeId from, const AppendReply& reply, Now now);
  /// Passes a request to the executor. Returns false if this replica is not the leader of the
  /// request's term or cannot execute requests.
  [[nodiscard]] bool on_execute(NodeId from, MessageId transfer, const ExecuteRequest& request,
                                Now now);
  /// Resigns as leader or candidate if the replica can no longer act as one.
  void check_role(Now now);

  /// Advances the election or leader, applies and saves the log, and sends pending replies. It runs
  /// at the end of an event loop iteration.
  void run(Now now);
  void tick(Now now);
  bool is_idle() const;
  /// Returns true if an election, a request or an unapplied entry needs this replica's attention.
  /// Pending log truncation does not count.
  bool is_busy() const;

  /// Returns the unapplied entries and prepared transactions that a read of `key` must wait for. A
  /// null `key` means all of `partition`.
  core::GroupLogs::Pending pending(uint16_t partition, const KeyRef* key) const;
  /// Returns the key's newest version in unapplied entries and in the leader's memory.
  Dot highest_logged(const KeyRef& key) const;
  /// Makes sure that the leader learns of a direct write that this replica has stored.
  void note_direct_write(const DirectWrite& write, Now now);
  /// Returns true if the latest term began in the group's current configuration and has
  /// committed an entry, or if there has never been an election.
  bool is_settled() const;

  GroupLog& log() { return log_; }
  const GroupLog& log() const { return log_; }
  Leader* leader() { return leader_.get(); }
  Executor* executor() { return leader_ ? leader_->executor() : nullptr; }

 private:
  /// A granted vote whose reply is delayed until the vote is durably stored.
  struct OwedVote {
    LogPosition candidate_last;
    MessageId transfer = 0;
  };
  /// This replica's state as a follower of the current leader.
  struct Following {
    AppendReply::Status status = AppendReply::Status::kOk;
    uint64_t probe = 0;
    LogIndex received = 0;
    LogIndex reported = 0;  // The last index that was reported to the leader as stored.
    bool owes_reply = false;
    uint64_t awaits_commits_until_us = 0;
    DirectWriteList direct_writes = {};
  };

  void follow_term(Term term, NodeId leader);
  void resign();
  void run_election(Now now);
  void answer_leader_requesters(FindLeaderReply reply);
  FindLeaderReply own_leadership() const;
  bool probe_leader(NodeId candidate, Now now);
  void grant_vote(NodeId candidate, const VoteRequest& request, MessageId transfer);
  void send_vote();
  void send_progress(Now now);
  void watch_leader(Now now);
  bool awaits_transfer() const;
  void watch_transfer(Now now);

  LogContext& context_;
  GroupLog log_;
  std::unique_ptr<Election> election_;
  std::unique_ptr<Leader> leader_;
  std::vector<NodeId> leader_requesters_;  // The nodes that are waiting for a reply to FindLeader.
  std::optional<OwedVote> owed_vote_;
  Following following_;
  Epoch election_epoch_ = 0;
  /// When probe_leader() sent the first heartbeat that is still unanswered, or 0.
  uint64_t probed_us_ = 0;
  uint64_t backoff_until_us_ = 0;
  /// When this replica last heard from the leader or started a search for it.
  uint64_t contact_us_ = 0;
};

}  // namespace kindred::atomic

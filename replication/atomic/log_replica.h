#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/election.h"
#include "replication/atomic/leader.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"

namespace kindred {

/// This node's member of one partition's consensus group. It votes and follows, and it owns the
/// Election or the Leader while it has one of those roles. Messages are of the current epoch.
class LogReplica {
 public:
  LogReplica(LogContext& context, uint16_t partition)
      : context_(context), log_(context, partition) {}

  void on_find_leader(NodeId from, const FindLeader& request, Now now);
  void on_vote_request(NodeId from, MessageId transfer, const VoteRequest& request, Now now);
  void on_vote_reply(NodeId from, const VoteReply& reply, Now now);
  void on_append(NodeId from, const AppendRequest& request, Now now);
  void on_append_reply(NodeId from, const AppendReply& reply, Now now);
  /// Returns false if this replica does not execute requests in the request's term.
  [[nodiscard]] bool on_execute(NodeId from, MessageId transfer, const ExecuteRequest& request,
                                Now now);
  /// Gives up a role that the replica can no longer fill.
  void check_role(Now now);

  /// Does all that the events of a turn have made possible.
  void run(Now now);
  void tick(Now now);
  bool is_idle() const;
  /// Whether something waits for this replica. Otherwise it has at most its log to truncate.
  bool is_busy() const;

  /// What a read of the key, or of any key if it is null, has to wait for.
  PartitionLogs::Pending pending(const KeyRef* key) const;
  /// See PartitionLogs::annotate().
  void annotate(const KeyRef& key, Stamp written, ReplicateAck* ack) const;
  /// Whether this replica's acknowledgement of a plain write counts as the leader's.
  bool acks_as_leader() const;
  /// Whether the last promised term is of the current epoch and has committed an entry.
  bool is_settled() const;

  PartitionLog& log() { return log_; }
  const PartitionLog& log() const { return log_; }
  Leader* leader() { return leader_.get(); }
  Executor* executor() { return leader_ ? leader_->executor() : nullptr; }

 private:
  /// A vote that is sent as soon as its promise is durable.
  struct OwedVote {
    LogPosition candidate_last;
    MessageId transfer = 0;
  };
  /// What this replica has heard from the leader of the promised term.
  struct Following {
    AppendReply::Status status = AppendReply::Status::kOk;
    uint64_t probe = 0;
    LogIndex received = 0;
    LogIndex reported = 0;  // as stored
    bool owes_reply = false;
  };

  void follow_term(Term term, NodeId leader);
  void resign();
  void run_election(Now now);
  void answer_seekers(FindLeaderReply reply);
  FindLeaderReply own_leadership() const;
  bool probe_leader(NodeId candidate, Now now);
  void send_vote();
  void send_progress(Now now);
  void watch_leader(Now now);

  LogContext& context_;
  PartitionLog log_;
  std::unique_ptr<Election> election_;
  std::unique_ptr<Leader> leader_;
  std::vector<NodeId> seekers_;  // they have asked for the leader
  std::optional<OwedVote> owed_vote_;
  Following following_;
  Epoch election_epoch_ = 0;
  uint64_t probed_us_ = 0;  // of the first unanswered probe_leader()
  uint64_t backoff_until_us_ = 0;
  uint64_t contact_us_ = 0;  // when the leader was last heard, or last asked for
};

}  // namespace kindred

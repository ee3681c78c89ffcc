#pragma once

#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "replication/base/small_vector.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"
#include "replication/ports/operation.h"
#include "replication/ports/site_messages.h"
#include "replication/ports/transaction_steps.h"

// The bodies of LeaderMessage (docs/design/leader.md). Unlike other peer messages they own their
// contents, so a receiver may keep a copy.
namespace kindred {

/// A sender's progress in the tombstone cleanup of a partition that its log entries write. The
/// receiver ignores entries that could bring deleted data back. Partitions that have never been
/// cleaned up are not listed.
struct PartitionRounds {
  uint16_t partition = 0;
  Stamp committed = 0;  // These two are the fields of Rounds.
  Stamp clean = 0;
};

/// Checks whether a node that has been quiet is still responsive.
struct Heartbeat {
  bool is_reply = false;
};

/// Asks a replica for the group's leader. The replica holds an election if there is none.
struct FindLeader {
  Term failed_term = 0;  // The term whose leader the sender could not use.
  /// True if every replica has declined to lead. The receiver should then stand for election even
  /// if it is a poor choice, for example because it is shutting down.
  bool is_last_resort = false;
  bool is_transfer = false;  // True if the leader of `failed_term` asks the receiver to take over.
};

struct FindLeaderReply {
  enum class Status : uint8_t {
    kFound = 0,
    kDeclined,    // This replica is not suitable as a leader, but another one may be.
    kNoMajority,  // Too few replicas are able to vote.
  };
  Status status = Status::kFound;
  Term term = 0;
  NodeId leader = 0;
  NodeId relay = 0;       // A node that can reach the leader, in case the requester cannot.
  LogPosition committed;  // The last entry that the sender knows to be committed.
};

struct VoteRequest {
  Term term = 0;  // The candidate's term, or 0 for a pre-vote, which changes nothing at the voter.
  LogPosition last;  // The position of the last entry in the candidate's log.
};

struct VoteReply {
  enum class Status : uint8_t {
    kGranted = 0,
    kSuperseded,  // The voter has already accepted a later term, or another leader for this term.
    kHasLeader,   // The pre-vote is refused because the voter recently heard from `promise.leader`.
    kIsLeader,    // The pre-vote is refused because the voter is itself the leader.
    kUnable,      // The voter cannot store its vote.
  };
  Term term = 0;  // The term from the VoteRequest.
  Status status = Status::kGranted;
  /// True if the voter has lost data, so that it counts only in a unanimous vote.
  bool is_recovering = false;
  TermPromise promise;
  LogPosition committed;
  // The remaining fields are set only in a granted vote.
  LogBase base;
  /// The entries that the candidate may lack, if the voter's log is newer than the candidate's.
  std::vector<SharedEntry> entries;
  Stamp horizon = 0;  // See RequestHistory::horizon().
  std::vector<LoggedReply> replies;
  std::vector<PartitionRounds> rounds = {};  // For `entries`, sorted by partition.

  /// Returns the position that `entries` follow: `base`, or the end of the candidate's log.
  LogPosition previous() const {
    return entries.empty() || entries.front()->position.index <= base.position.index + 1
               ? base.position
               : LogPosition{entries.front()->previous_term, entries.front()->position.index - 1};
  }
};

/// Names a write that reaches the replicas by a quorum instead of the log, such as DPUT.
struct DirectWrite {
  uint64_t key_hash = 0;
  Dot dot;

  friend constexpr auto operator<=>(const DirectWrite&, const DirectWrite&) = default;
};

/// A position in a follower's list of direct writes.
struct DirectWriteMark {
  uint64_t list = 0;   // The list's random id.
  uint64_t count = 0;  // The number of writes that were added to it.
};

/// Sent by a leader to replicate entries, announce a commit or confirm that it still leads.
struct AppendRequest {
  Term term = 0;
  uint64_t probe = 0;     // If not 0, the follower replies immediately and echoes this number.
  LogBase base;           // The follower may drop the entries up to this position.
  LogPosition inherited;  // The last entry in the leader's log from before its own term.
  LogPosition previous;   // The position of the entry that precedes `entries`.
  LogIndex committed = 0;
  std::vector<SharedEntry> entries;
  /// False if the sender cannot execute requests, and leads only to commit the entries of earlier
  /// terms.
  bool can_execute = true;
  /// True if the log has no entries after `base` for the partitions that have left its group.
  bool has_released = false;
  std::vector<PartitionRounds> rounds = {};  // For `entries`, sorted by partition.
  /// True if `entries` cannot have missed an acknowledged direct write. Otherwise a follower
  /// refuses them unless `direct_marks` covers its whole list.
  bool is_checked = false;
  /// How much the leader knows of the receivers' lists.
  boost::container::small_vector<DirectWriteMark, 1> direct_marks = {};
  WaitingPeers waiting = {};
};

struct AppendReply {
  enum class Status : uint8_t {
    kOk = 0,
    kMismatch,    // The follower needs the entries after `received` again.
    kSuperseded,  // The follower has promised the later term given in `term`.
    kUnable,      // The follower currently cannot store entries.
  };
  Term term = 0;
  Status status = Status::kOk;
  /// True if the follower has lost data and is not yet bootstrapped again.
  bool is_recovering = false;
  bool can_lead = false;
  bool can_sync = false;
  uint64_t probe = 0;     // The highest AppendRequest::probe received in this term.
  LogIndex received = 0;  // The follower's log matches the leader's up to this index.
  LogIndex stored = 0;    // The follower's log is durable up to this index.
  LogIndex applied = 0;   // The follower has durably applied the entries up to this index.
  LogIndex base = 0;
  /// True if the follower needs each commit index at once, and not only with the next entry.
  bool awaits_commits = false;
  /// The direct writes that the leader has not acknowledged, and the position after the last.
  std::vector<DirectWrite> direct_writes = {};
  DirectWriteMark direct_end = {};
};

/// An operation together with the bytes of its key and value.
struct OwnedOperation {
  explicit OwnedOperation(const Operation& borrowed) : key(borrowed.key), operation(borrowed) {
    operation.key = key.ref();
    operation.value.own();
  }
  OwnedOperation(const OwnedOperation&) = delete;
  OwnedOperation& operator=(const OwnedOperation&) = delete;

  KeyHolder key;
  Operation operation;
};

/// Asks the leader of `term` to execute an operation or to handle a two-phase commit message. If
/// the receiver is not `leader`, it relays the request to that node.
struct ExecuteRequest {
  NodeId requester = 0;
  NodeId leader = 0;
  Term term = 0;
  RequestId id;
  uint32_t attempt = 0;
  bool is_in_doubt = false;  // True if an earlier attempt may have been executed.
  /// The sequence number of a request from the same source that must execute first, or 0.
  Stamp after = 0;
  /// True if the request must not be executed if that one has failed (see stops_pipeline()).
  bool is_conditional = false;
  /// The requester will not retry its requests on this log with lower sequence numbers, so
  /// their saved replies can be dropped.
  Stamp finished_below = 0;
  /// The number of replicas (W) that must store the entry, if that exceeds a majority.
  uint8_t replicas = 0;
  uint8_t synced = 0;  // The number of replicas (DW) that must sync the entry to disk.
  /// The operation to execute. It is null in status queries, and in two-phase commit messages other
  /// than kRun.
  std::shared_ptr<const OwnedOperation> operation;
  std::shared_ptr<const TransactionStep> step = {};
  /// The local writes that the request must see, or null if none of its keys can have local scope.
  std::shared_ptr<const SiteView> site = {};
  /// How many executions leader changes may have interrupted. A two-phase commit message carries
  /// the number of its procedure.
  uint8_t interruptions = 0;
  /// The LogGroups::epoch under which the request was addressed to this log. If that has changed,
  /// the leader only looks for the reply of an earlier attempt.
  uint64_t grouping = 0;
  Blocking blocking = {};  // A later attempt or a status query can stop the wait.

  RequestTag tag() const {
    return operation != nullptr ? operation->operation.tag : step != nullptr ? step->tag : 0;
  }
  /// Whether the request must not be executed again, because it may be what deposes its leaders.
  /// It is still answered with the reply of an execution that has committed.
  bool is_exhausted() const { return interruptions > 2; }
  /// Whether the message only asks for the status of the request.
  bool is_query() const { return operation == nullptr && step == nullptr; }
};

/// The reply to an ExecuteRequest. A receiver other than `requester` relays it.
struct ExecuteReply {
  enum class Status : uint8_t {
    kDone = 0,
    /// This attempt was not executed, because the receiver does not lead in the requested term.
    kRefused,
    /// This attempt was not executed, because the request that must precede it has not arrived or
    /// the leader's queue is full.
    kOutOfOrder,
    kDeposed,  // The receiver is no longer the leader, and may have logged the request.
    kMissing,  // A status query found that the leader is not working on the request.
    /// A status query found that the request is waiting for work that is making progress.
    kInProgress,
    kUnknown,  // The leader cannot tell whether an earlier attempt was executed.
    /// The receiver is no longer the leader. It had begun to execute the request, but logged
    /// nothing.
    kInterrupted,
    kParked,  // A blocking request has found nothing, and waits at the leader.
  };
  NodeId requester = 0;
  RequestId id;
  uint32_t attempt = 0;
  Status status = Status::kDone;
  /// The result, which owns its values. It is set if and only if the status is kDone.
  std::shared_ptr<const Outcome> outcome;
  /// Set if the status is kDone and the request was a two-phase commit message.
  std::shared_ptr<const StepReply> step = {};
  /// If the request had a SiteView, the writes that it has read or made.
  std::vector<KeyVersion> versions = {};
  uint8_t interruptions = 0;  // The leader adds those that other partitions have caused.
};

/// Carries a two-phase commit message, a VersionQuery or a reply between two shards of the same
/// node. This is needed because only the shard that handles a partition tracks that partition's
/// leader.
struct StepMail {
  uint16_t to = 0;  // `to` and `from` name log groups or, for a VersionQuery, partitions.
  uint16_t from = 0;
  uint64_t call = 0;
  std::variant<ExecuteRequest, ExecuteReply, VersionQuery, VersionReply> content;
};

/// The reply to a message that was sent under an outdated cluster configuration. It makes that
/// message's sender fetch the current one.
struct EpochMismatch {};

/// Asks a node to send its blocking requests to the leader of `term`. The reply follows them.
struct ResendWaits {
  Term term = 0;
  bool is_reply = false;
};

/// Asks a node about blocking requests whose replies the log keeps. The reply lists those that the
/// node will not send again.
struct Receipts {
  std::vector<RequestId> requests;
  bool is_reply = false;
};

using LeaderMessageBody =
    std::variant<Heartbeat, FindLeader, FindLeaderReply, VoteRequest, VoteReply, AppendRequest,
                 AppendReply, ExecuteRequest, ExecuteReply, EpochMismatch, VersionQuery,
                 VersionReply, ResendWaits, Receipts>;

}  // namespace kindred

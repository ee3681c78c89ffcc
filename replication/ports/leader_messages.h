#pragma once

#include <cstdint>
#include <memory>
#include <variant>
#include <vector>

#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"
#include "replication/ports/operation.h"
#include "replication/ports/transaction_steps.h"

// The bodies of LeaderMessage (docs/design/leader.md). Unlike other peer messages they own their
// contents, so a receiver may keep a copy.
namespace kindred {

/// Checks whether a node that has been quiet is still responsive.
struct Heartbeat {
  bool is_reply = false;
};

/// Asks a replica for the partition's leader. The replica holds an election if there is none.
struct FindLeader {
  Term failed_term = 0;         // the sender could not use the leader of this term
  bool is_last_resort = false;  // all replicas have declined, so an unsuitable one has to lead
  bool is_transfer = false;     // the leader of `failed_term` asks the receiver to succeed it
};

struct FindLeaderReply {
  enum class Status : uint8_t {
    kFound = 0,
    kDeclined,    // this replica is not suitable as a leader; another one may be
    kNoMajority,  // too few replicas are able to vote
  };
  Status status = Status::kFound;
  Term term = 0;
  NodeId leader = 0;
  NodeId relay = 0;       // a node that can reach the leader, in case the requester cannot
  LogPosition committed;  // the last entry that the sender knows to be committed
};

struct VoteRequest {
  Term term = 0;     // 0 asks for a pre-vote, which changes nothing at the voter
  LogPosition last;  // of the candidate's log
};

struct VoteReply {
  enum class Status : uint8_t {
    kGranted = 0,
    kSuperseded,  // the voter has promised a later term
    kHasLeader,   // pre-vote: the voter has recently heard from `promise.leader`
    kIsLeader,    // pre-vote: the voter leads, or is collecting votes
    kUnable,      // the voter cannot store a promise
  };
  Term term = 0;  // as requested
  Status status = Status::kGranted;
  bool is_recovering = false;  // the voter has lost data, so it counts only in a unanimous vote
  TermPromise promise;
  LogPosition committed;
  // The remaining fields are set only in a granted vote.
  LogBase base;
  std::vector<SharedEntry> entries;  // all after `base`, if the log is newer than the candidate's
  HistoryHorizon horizon;
  std::vector<LoggedReply> replies;
  std::vector<Dot> observed_sets;
};

/// Sent by a leader to replicate entries, announce a commit or confirm that it still leads.
struct AppendRequest {
  Term term = 0;
  uint64_t probe = 0;     // if not 0, the follower replies at once and returns this number
  LogBase base;           // the follower may drop the entries up to here
  LogPosition inherited;  // the last entry of the leader's log from before its term
  LogPosition previous;   // the entry before `entries`
  LogIndex committed = 0;
  std::vector<SharedEntry> entries;
  bool can_execute = true;  // false if the sender leads only to decide earlier entries
};

struct AppendReply {
  enum class Status : uint8_t {
    kOk = 0,
    kMismatch,    // the follower lacks `previous`
    kSuperseded,  // the follower has promised the later `term`
    kUnable,      // the follower cannot store entries at present
  };
  Term term = 0;
  Status status = Status::kOk;
  bool is_recovering = false;  // as in VoteReply
  bool can_lead = false;
  bool can_sync = false;
  uint64_t probe = 0;     // the highest one received in this term
  LogIndex received = 0;  // the follower's log equals the leader's up to here
  LogIndex stored = 0;    // and is durable up to here
  LogIndex applied = 0;   // the effects up to here are durable in its store
  LogIndex base = 0;
};

/// An operation together with the bytes of its key and value.
struct OwnedOperation {
  explicit OwnedOperation(const Operation& borrowed) : operation(borrowed) {
    key.assign(borrowed.key);
    operation.key = key.ref();
    operation.value.own();
  }
  OwnedOperation(const OwnedOperation&) = delete;
  OwnedOperation& operator=(const OwnedOperation&) = delete;

  KeyHolder key;
  Operation operation;
};

/// Asks the leader of `term` to execute an operation or a transaction step. A node other than
/// `leader` relays it.
struct ExecuteRequest {
  enum class Purpose : uint8_t {
    kExecute = 0,
    kConfirmWrite,  // W replicas hold the write `dot`; the outcome is `applied` if it took effect
    kRepeatSet,     // the SET `dot` was overtaken; write it again unless an entry has read it
  };
  NodeId requester = 0;
  NodeId leader = 0;
  Term term = 0;
  RequestId id;
  uint32_t attempt = 0;
  Purpose purpose = Purpose::kExecute;
  bool is_in_doubt = false;  // an earlier attempt may have been executed
  Stamp after = 0;           // if not 0, the request of this source that must execute first
  Stamp finished_below = 0;  // see LoggedReply
  uint8_t replicas = 0;      // W: so many replicas must store the entry, if that exceeds a majority
  uint8_t synced = 0;        // DW
  Dot dot;
  std::shared_ptr<const OwnedOperation> operation;  // of the steps, only kRun has one
  std::shared_ptr<const TransactionStep> step = {};

  /// Whether the message only asks for the status of the request.
  bool is_query() const { return operation == nullptr && step == nullptr; }
};

/// A node other than `requester` relays it.
struct ExecuteReply {
  enum class Status : uint8_t {
    kDone = 0,
    kRefused,     // this attempt was not executed, because the receiver does not lead in `term`
    kOutOfOrder,  // this attempt was not executed, because the request `after` has not arrived
    kDeposed,     // the receiver does not lead any more, and may have logged the request
    kMissing,     // status query: the leader is not working on the request
    kInProgress,  // status query: the request waits for work that is making progress
    kUnknown,     // the leader cannot tell whether an earlier attempt was executed
  };
  NodeId requester = 0;
  RequestId id;
  uint32_t attempt = 0;
  Status status = Status::kDone;
  std::shared_ptr<const Outcome> outcome;      // not null exactly with kDone; owns its values
  std::shared_ptr<const StepReply> step = {};  // with kDone, if the request was a step
};

/// Carries a transaction step, or its result, between the shards of one node. Only the shard that a
/// partition belongs to knows the way to its leader.
struct StepMail {
  uint16_t to = 0;  // both are partitions
  uint16_t from = 0;
  uint64_t call = 0;
  std::variant<ExecuteRequest, ExecuteReply> content;
};

/// Answers a message of another epoch, so that whichever node is behind fetches the configuration.
struct EpochMismatch {};

using LeaderMessageBody =
    std::variant<Heartbeat, FindLeader, FindLeaderReply, VoteRequest, VoteReply, AppendRequest,
                 AppendReply, ExecuteRequest, ExecuteReply, EpochMismatch>;

}  // namespace kindred

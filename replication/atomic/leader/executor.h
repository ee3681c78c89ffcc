#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/commit/coordinator.h"
#include "replication/atomic/commit/participant.h"
#include "replication/atomic/leader/kept_replies.h"
#include "replication/atomic/leader/procedure_attempt.h"
#include "replication/atomic/leader/term_state.h"

namespace kindred::atomic {

/// Executes the requests of one group at its leader, and collects their writes into batches
/// that become log entries. Requests run one at a time. A request that waits for a lock, for the
/// disk, for another group or for its next time slice lets later ones pass, and its key locks
/// isolate it from them.
///
/// An Executor lives for one leader term. The Leader replicates the batches and decides when to
/// reply.
class Executor {
 public:
  /// A group of executed requests that is replicated as one log entry and then answered.
  struct Batch {
    SharedEntry entry;  // The log entry, or null if the requests wrote nothing.
    std::vector<RequestId> requests;
  };

  Executor(LogContext& context, GroupLog& log, DirectWriteWatch& direct_writes,
           KeyChecks::IsEligible has_promised);

  /// Queues a new request, or answers a query about the status of an earlier one. Replies are sent
  /// to `from` with the message id `transfer`.
  void on_request(NodeId from, MessageId transfer, const ExecuteRequest& message,
                  bool is_log_progressing, Now now);
  void wake_procedure() { ++term_.procedure_wakes; }

  /// Executes the queued requests that are ready, until the current batch is full. Two-phase commit
  /// records at log indexes up to `relog_through` are appended again, so that the old entries can
  /// be truncated. If `is_handing_over`, it executes nothing, because the work would be lost.
  void run(LogIndex relog_through, bool is_handing_over, Now now);
  /// Periodically evicts the cached keys that no request is using or waiting to use.
  void tick(Now now);

  bool has_open_batch() const {
    return !open_.empty() || term_.batch.has_records() || term_.batch.has_expiry ||
           term_.fragments.has_bytes_left() || term_.blocked.awaits_seal() ||
           term_.roll_call.has_news();
  }
  /// Closes the current batch and returns it. The caller must append its entry, if any, to the log.
  Batch seal(Now now);
  const ExecuteRequest& request(const RequestId& id) const { return requests_.at(id).message; }
  /// Returns true if the reply must wait until the clients that were blocked on the request's keys
  /// have been served.
  bool awaits_blocked_clients(const RequestId& id) const;
  /// Replies to a request that seal() has returned. If `error` is set, it replaces the result.
  void answer(const RequestId& id, std::optional<Outcome> error = std::nullopt);
  /// Tells the senders of all unanswered requests to retry at the next leader.
  void resign();

  void on_key_changed(const KeyRef& key) {
    term_.working_set.on_key_changed(key);
    term_.blocked.on_key_changed(key);
  }
  RollCall& roll_call() { return term_.roll_call; }
  FragmentStream& fragments() { return term_.fragments; }
  WorkingSet& working_set() { return term_.working_set; }
  const WorkingSet& working_set() const { return term_.working_set; }
  /// Returns true if `matches` accepts any key that an unanswered request names or has locked.
  bool uses_any(const std::function<bool(const KeyRef&)>& matches) const;

  /// Returns true if a request may be doing slow work in the background, which a new leader would
  /// have to repeat.
  bool runs_long_operation(Now now) const;
  /// Returns true if `matches` accepts a procedure that has started here and is not answered yet,
  /// or one that holds locks here and is not prepared yet.
  bool has_procedure(const std::function<bool(const ProcedureAge&)>& matches) const;
  /// Returns true if any procedure has started and has not been answered yet.
  bool has_started_procedures() const;
  /// Returns the commit decisions in progress, or null until run() has restored those of earlier
  /// leaders from the log.
  const Decisions* decisions() const { return is_restored_ ? &decisions_ : nullptr; }
  /// Returns true if any request is waiting for a key lock or for another group's leader. Such
  /// waits have their own timeouts.
  bool awaits_transactions() const {
    return !concurrent_.empty() || decisions_.delays_any() || term_.blocked.has_reservations() ||
           term_.roll_call.is_open();
  }
  bool is_busy() const {
    return !requests_.empty() || !participants_.empty() || !decisions_.empty() ||
           !term_.blocked.empty() || term_.roll_call.is_open();
  }
  bool is_idle() const {
    return !is_busy() && !has_open_batch() && term_.working_set.empty() &&
           !term_.working_set.merges_early();
  }

 private:
  enum class Phase : uint8_t { kQueued, kExecuted, kSealed };
  struct Request {
    ExecuteRequest message;
    NodeId reply_to = 0;
    MessageId transfer = 0;
    uint64_t arrived_us = 0;
    Phase phase = Phase::kQueued;
    DirectWriteWatch::Ticket ticket = 0;  // It is 0 for a message that uses no new key.
    /// True once the request history has been searched for an earlier execution.
    bool is_new = false;
    /// True if the request has failed or may have, so that a conditional successor must not run.
    bool stops_successor = false;
    bool is_stopped = false;  // True if its predecessor has stopped it in that way.
    /// True if the request has had to wait for a lock, the disk or another group, and so moves
    /// from `queue_` to `concurrent_`.
    bool is_concurrent = false;
    /// For a blocking request: whether BlockedClients has been told of it, whether it waits for a
    /// call in neither list, and whether its current run has the priority of its client's turn.
    bool is_attached = false;
    bool is_parked = false;
    bool has_turn = false;
    std::vector<BlockedClients::ServedAt> served_at;
    /// The decoded script or transaction. `run` takes it over when execution starts.
    std::unique_ptr<Procedure> procedure;
    std::unique_ptr<ProcedureRun> run;
    std::optional<ProcedureAge> age;  // It is set when `run` starts, and outlasts it.
    /// The lock of a single-key operation that found its key locked or writes in the background.
    std::unique_ptr<LockOwner> lock;
    std::optional<BackgroundOperation> background;
    bool is_removing_fields = false;  // True if `background` removes expired fields instead.
    bool has_removed_fields = false;
    std::unique_ptr<LargeWrite> large_write;  // `outcome` already holds its result.
    /// True if the operation has met damaged data, and runs again after the repair.
    bool awaits_repair = false;
    uint64_t read_ms = 0;    // See Outcome::read_ms.
    Digest read_digest = 0;  // The digest of the snapshot that a read in the background was given.
    std::shared_ptr<const StepReply> step_reply;
    std::unique_ptr<SiteWrites>
        site_writes;                   // It is null for a procedure, whose attempts have their own.
    std::vector<KeyVersion> versions;  // See ExecuteReply::versions.
    size_t loaded_keys = 0;            // How many of the request's declared keys have been loaded.
    /// The result to send, or null if it is unknown whether an earlier attempt was executed.
    std::shared_ptr<const Outcome> outcome;

    const Operation& operation() const { return message.operation->operation; }
    ProcedureAttempt* attempt() const { return run != nullptr ? run->attempt() : nullptr; }
    bool has_begun() const { return attempt() != nullptr && attempt()->has_begun(); }
    std::span<const KeyRef> declared_keys() const {
      return procedure != nullptr ? procedure->declared_keys() : std::span(&operation().key, 1);
    }
  };

  void admit(NodeId from, MessageId transfer, const ExecuteRequest& message, Now now);
  void run_queue(Now now);
  void run_concurrent(Now now);
  void serve_blocked(Now now);
  void take_call(const BlockedClients::Call& call, Now now);
  bool follows_queued(const Request& request) const;
  const Value* earlier_outcome(const RequestId& id) const;
  bool may_have_failed(const RequestId& id) const;
  // The following methods return whether the request has been executed.
  [[nodiscard]] bool try_execute(Request& request, Now now);
  [[nodiscard]] bool answer_from_history(Request& request);
  [[nodiscard]] bool run_operation(Request& request, Now now);
  [[nodiscard]] bool run_read(Request& request, WorkingKey& key, Now now);
  [[nodiscard]] bool run_write(Request& request, WorkingKey& key, Now now);
  [[nodiscard]] bool accept_write(Request& request, WorkingKey& key, types::StagedKey changed,
                                  Outcome outcome, bool has_base, Now now);
  [[nodiscard]] bool finish_background(Request& request, Now now);
  [[nodiscard]] bool finish_large_write(Request& request);
  [[nodiscard]] bool run_procedure(Request& request, Now now);
  [[nodiscard]] bool finish_unserved(Request& request, Outcome outcome);
  [[nodiscard]] bool run_step(Request& request, Now now);
  bool complete(Request& request, std::optional<Outcome> outcome);

  [[nodiscard]] bool load_declared_keys(Request& request, Now now);
  [[nodiscard]] bool may_write(const Request& request, Now now);
  void note_for_blocked(Request& request, const Outcome* outcome);
  static Value logged_outcome(const Request& request, bool is_logged);
  [[nodiscard]] bool awaits_lock(Request& request, WorkingKey& key, Now now);
  [[nodiscard]] std::optional<StepResult> try_participant_step(const ExecuteRequest& request,
                                                               Now now);
  [[nodiscard]] bool awaits_expiry(Request& request, WorkingKey& key, Now now);
  StepResult answer_inquiry(const TransactionStep& step);
  std::optional<StepResult> answer_wait_step(const Request& request, Now now);
  bool are_all_placed() const;
  void note_commit_delays(const TransactionId& id, uint64_t arrived_us);
  bool is_any_pending(std::span<const BlockedClients::ServedAt> delays) const;
  [[nodiscard]] bool acquire_lock(Request& request, WorkingKey& key, Now now);
  void open_key(Request& request, WorkingKey& key, Now now);
  void reply(const Request& request, ExecuteReply::Status status);

  TermState term_;
  Decisions decisions_;
  KeptReplies kept_replies_{term_};
  /// The transactions of other coordinators that hold or await locks in this group.
  std::map<TransactionId, Participant> participants_;
  /// What the reply to a transaction's commit message must wait for. A participant that has asked
  /// for the outcome commits before that message arrives.
  std::map<TransactionId, std::vector<BlockedClients::ServedAt>> commit_delays_;
  bool is_restored_ = false;
  std::map<RequestId, Request> requests_;  // All unanswered requests.
  std::list<Request*> queue_;
  /// The requests that do not hold up `queue_`: two-phase commit messages from other leaders, and
  /// requests that wait for a lock, a background thread or another group.
  std::list<Request*> concurrent_;
  std::vector<RequestId> open_;
  /// The replies of read-only batches, which have no log entry of their own. They are added to the
  /// next entry. Otherwise a retried read could run again and see writes that came later in the
  /// client's pipeline.
  RequestHistory unlogged_;
  /// The replies that were moved from `unlogged_` to log entries that may not be committed yet.
  RequestHistory being_logged_;
};

}  // namespace kindred::atomic

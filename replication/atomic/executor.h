#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/decisions.h"
#include "replication/atomic/participants.h"
#include "replication/atomic/procedure_run.h"
#include "replication/atomic/term_state.h"

namespace kindred {

/// Executes the requests of one partition at its leader and collects their effects into batches.
/// Requests run one at a time. One that waits for a lock or for another partition steps aside, and
/// its locks isolate it. An Executor lives for one term. The Leader replicates the batches and says
/// when to reply.
class Executor {
 public:
  /// Executed requests that are answered together.
  struct Batch {
    SharedEntry entry;  // null if the requests wrote nothing
    std::vector<RequestId> requests;
  };

  /// Keys expire by a clock that starts at `time_ms` or later.
  Executor(LogContext& context, PartitionLog& log, KeyChecks::IsEligible has_promised,
           uint64_t time_ms);

  /// Queues a request, or answers a status query. Replies go to `from` under the id `transfer`.
  void on_request(NodeId from, MessageId transfer, const ExecuteRequest& message,
                  bool is_log_progressing, Now now);
  /// Lets a blocked client's request run, which was held under `ticket` (WokenRetries).
  void release(uint64_t ticket);
  void wake_procedure() { ++term_.procedure_wakes; }

  /// Executes the queued requests that are ready, until the open batch is full. The transaction
  /// records up to `relog_through` are logged again, so that those entries can be truncated.
  void run(LogIndex relog_through, Now now);
  void tick(Now now) {
    is_scan_due_ = true;
    term_.working_set.tick(now, queue_.size());
  }
  bool has_open_batch() const { return !open_.empty() || term_.batch.has_records(); }
  /// Closes the open batch. Its entry continues the log.
  Batch seal(Now now);
  const ExecuteRequest& request(const RequestId& id) const { return requests_.at(id).message; }
  /// Sends the outcome of a sealed request, or `error` in its place.
  void answer(const RequestId& id, std::optional<Outcome> error = std::nullopt);
  /// Tells all requesters to try the next leader.
  void resign();

  WorkingSet& working_set() { return term_.working_set; }
  const WorkingSet& working_set() const { return term_.working_set; }
  /// Whether `matches` holds for the key of an unanswered request, or for a key that one has
  /// opened.
  bool uses_any(const std::function<bool(const KeyRef&)>& matches) const;
  bool runs_procedure() const { return running_ != nullptr; }
  /// Null until the transactions of earlier terms have been taken over.
  const Decisions* decisions() const { return is_restored_ ? &decisions_ : nullptr; }
  /// Whether requests wait for locks or for other leaders. Those waits have their own timeouts.
  bool awaits_transactions() const { return !concurrent_.empty() || decisions_.delays_any(); }
  bool is_busy() const {
    return !requests_.empty() || !participants_.empty() || !decisions_.empty();
  }
  bool is_idle() const { return !is_busy() && !has_open_batch() && term_.working_set.empty(); }

 private:
  enum class Phase : uint8_t { kQueued, kExecuted, kSealed };
  enum class Check : uint8_t { kNotStarted, kRunning, kPassed, kFailed };
  struct Request {
    ExecuteRequest message;
    NodeId reply_to = 0;
    MessageId transfer = 0;
    Phase phase = Phase::kQueued;
    Check check = Check::kNotStarted;      // for kConfirmWrite
    bool is_new = false;                   // the history has been searched for it in vain
    bool is_concurrent = false;            // it belongs in `concurrent_`
    std::unique_ptr<Procedure> procedure;  // until it runs
    std::unique_ptr<ProcedureRun> run;
    std::unique_ptr<LockOwner> lock;  // of a single operation that found its key locked
    std::shared_ptr<const StepReply> step_reply;
    size_t loaded_keys = 0;                  // of the procedure's declared keys
    std::shared_ptr<const Outcome> outcome;  // null if the outcome is unknown

    const Operation& operation() const { return message.operation->operation; }
  };

  void admit(NodeId from, MessageId transfer, const ExecuteRequest& message, Now now);
  void run_queue(Now now);
  void run_concurrent(Now now);
  bool follows_queued(const Request& request) const;
  const Value* earlier_outcome(const RequestId& id) const;
  // The following methods return whether the request has been executed.
  [[nodiscard]] bool try_execute(Request& request, Now now);
  [[nodiscard]] bool answer_from_history(Request& request);
  [[nodiscard]] bool run_operation(Request& request, Now now);
  [[nodiscard]] bool run_procedure(Request& request, Now now);
  [[nodiscard]] bool run_step(Request& request, Now now);
  bool complete(Request& request, std::optional<Outcome> outcome);

  [[nodiscard]] bool load_declared_keys(Request& request, Now now);
  [[nodiscard]] bool awaits_lock(Request& request, WorkingKey& key, Now now);
  StepResult answer_inquiry(const TransactionStep& step);
  [[nodiscard]] bool is_checked(Request& request, Now now);
  std::optional<Outcome> order_plain_write(const Request& request, WorkingKey& key, Now now);
  Outcome write(const Operation& operation, WorkingKey& key, Stamp above, Now now);
  void reply(const Request& request, ExecuteReply::Status status);

  TermState term_;
  Decisions decisions_;
  Participants participants_;
  bool is_restored_ = false;
  std::map<RequestId, Request> requests_;  // all that are not answered
  std::list<Request*> queue_;
  std::list<Request*> concurrent_;      // transaction steps, and requests that have stepped aside
  std::map<uint64_t, RequestId> held_;  // by ticket
  Request* running_ = nullptr;          // the procedure that the queue waits for
  bool is_scan_due_ = false;  // some queued request may be able to pass the running procedure
  std::vector<RequestId> open_;
  /// The replies of batches that wrote nothing. The next entry records them, or a retry could see
  /// the writes that followed it in its pipeline.
  RequestHistory unlogged_;
  RequestHistory being_logged_;  // those in the last entry, which may not be committed yet
};

}  // namespace kindred

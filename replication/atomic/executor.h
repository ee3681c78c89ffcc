#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"
#include "replication/atomic/staged_transaction.h"
#include "replication/atomic/working_set.h"

namespace kindred {

/// Executes the requests of one partition at its leader, one at a time, and collects their effects
/// into batches. It lives for one term. The Leader replicates the batches and says when to reply.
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
                  bool is_log_progressing);
  /// Lets a blocked client's request run, which was held under `ticket` (WokenTries).
  void release(uint64_t ticket);
  void wake_procedure() { is_suspended_ = false; }

  /// Executes the queued requests that are ready, until the open batch is full.
  void run(Now now);
  void tick(Now now) {
    is_scan_due_ = true;
    working_set_.tick(now, queue_.size());
  }
  bool has_open_batch() const { return !open_.empty(); }
  /// Closes the open batch. Its entry continues the log.
  Batch seal(Now now);
  const ExecuteRequest& request(const RequestId& id) const { return requests_.at(id).message; }
  /// Sends the outcome of a sealed request, or `error` in its place.
  void answer(const RequestId& id, std::optional<Outcome> error = std::nullopt);
  /// Tells all requesters to try the next leader.
  void resign();

  WorkingSet& working_set() { return working_set_; }
  const WorkingSet& working_set() const { return working_set_; }
  /// Whether `matches` holds for the key of an unanswered request, or for a key that one has
  /// opened.
  bool uses_any(const std::function<bool(const KeyRef&)>& matches) const;
  bool runs_procedure() const { return running_ != nullptr; }
  bool has_requests() const { return !requests_.empty(); }
  bool is_idle() const { return requests_.empty() && working_set_.empty(); }

 private:
  enum class Phase : uint8_t { kQueued, kExecuted, kSealed };
  enum class Check : uint8_t { kNotStarted, kRunning, kPassed, kFailed };
  struct Request {
    ExecuteRequest message;
    NodeId reply_to = 0;
    MessageId transfer = 0;
    Phase phase = Phase::kQueued;
    Check check = Check::kNotStarted;  // for kConfirmWrite
    bool is_new = false;               // the history has been searched for it in vain
    std::unique_ptr<Procedure> procedure;
    size_t loaded_keys = 0;                  // of the procedure's declared keys
    std::shared_ptr<const Outcome> outcome;  // null if the outcome is unknown

    const Operation& operation() const { return message.operation->operation; }
  };

  void admit(NodeId from, MessageId transfer, const ExecuteRequest& message);
  bool is_batch_full() const;
  bool follows_queued(const Request& request) const;
  const Value* earlier_outcome(const RequestId& id) const;
  // The following methods return whether the request has left the queue.
  [[nodiscard]] bool try_execute(Request& request, Now now);
  [[nodiscard]] bool answer_from_history(Request& request);
  [[nodiscard]] bool run_operation(Request& request, Now now);
  [[nodiscard]] bool run_procedure(Request& request, Now now);
  bool complete(Request& request, std::optional<Outcome> outcome);

  [[nodiscard]] bool load_declared_keys(Request& request, Now now);
  [[nodiscard]] bool is_checked(Request& request, Now now);
  std::optional<Outcome> order_plain_write(const Request& request, WorkingKey& key, Now now);
  Outcome write(const Operation& operation, WorkingKey& key, Stamp above, Now now);
  Outcome load_failure() const;
  MutationTime advance_time(Now now, uint64_t at_least_ms = 0);
  void reply(const Request& request, ExecuteReply::Status status);

  LogContext& context_;
  PartitionLog& log_;
  const Resolve resolve_;
  WorkingSet working_set_;
  std::map<RequestId, Request> requests_;  // all that are not answered
  std::list<Request*> queue_;
  std::map<uint64_t, RequestId> held_;  // by ticket
  Request* running_ = nullptr;          // a procedure that has started; it stays in the queue
  std::optional<StagedTransaction> transaction_;
  bool is_suspended_ = false;
  bool is_scan_due_ = false;  // some queued request may be able to pass the running procedure
  std::vector<RequestId> open_;
  size_t open_operations_ = 0;
  size_t open_bytes_ = 0;
  /// The replies of batches that wrote nothing. The next entry records them, or a retry could see
  /// the writes that followed it in its pipeline.
  RequestHistory unlogged_;
  RequestHistory being_logged_;  // those in the last entry, which may not be committed yet
  uint64_t time_ms_;
};

}  // namespace kindred

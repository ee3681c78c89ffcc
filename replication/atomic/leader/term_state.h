#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/leader/blocked_clients.h"
#include "replication/atomic/leader/effect_encoder.h"
#include "replication/atomic/leader/expiry_recorder.h"
#include "replication/atomic/leader/roll_call.h"
#include "replication/atomic/leader/working_set.h"
#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"
#include "replication/atomic/sites/site_writes.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::atomic {

/// The size and the two-phase commit records of the batch that will become the next log entry.
/// WorkingSet holds the batch's ordinary writes, and Executor holds its replies.
struct OpenBatch {
  size_t operations = 0;
  size_t bytes = 0;
  size_t work = 0;  // The work done on the event loop, in the units of pages::charge_work().
  std::vector<PrepareRecord> prepared;
  std::vector<TransactionId> resolved;
  /// The writes of those transactions in `resolved` that commit, and of a LargeWrite.
  std::vector<KeyEffect> committed;
  std::vector<DecisionRecord> decisions;
  std::vector<LoggedReply> replies;  // Those that KeptReplies logs again.
  bool must_sync = false;
  bool has_large_write = false;
  bool has_expiry = false;  // True if ExpiryRecorder has written, perhaps for no request.

  /// Returns true if the batch should take no more requests. This limits the size of a log entry,
  /// and how long one group can occupy its worker thread.
  bool is_full() const {
    constexpr size_t kOperationsMax = 2048;
    constexpr size_t kBytesTarget = size_t{512} << 10;
    constexpr size_t kWorkMax = 32 * pages::kEventLoopWorkMax;
    // Unfinished procedures add work too, but a batch without requests is never closed.
    return has_large_write || operations >= kOperationsMax || bytes >= kBytesTarget ||
           (operations > 0 && work >= kWorkMax);
  }
  bool has_records() const {
    return !prepared.empty() || !resolved.empty() || !decisions.empty() || !replies.empty();
  }
};

/// The state that the parts of an Executor share. It lives for one term of one group.
class TermState {
 public:
  TermState(LogContext& shared, GroupLog& group_log, DirectWriteWatch& watch,
            KeyChecks::IsEligible has_promised);

  uint16_t group() const { return log.group(); }
  void wake() { context.wake(group()); }
  /// Returns the log index that the current batch will get if it is logged.
  LogIndex open_index() const { return log.entries().last().index + 1; }
  types::MutationTime time_at(Now now) const {
    return {now.cluster_ms, core.measured_clock_error_ms};
  }
  /// Returns the limits, keyspace settings, writer id and minimum timestamp for executing an
  /// operation on `key`.
  types::StagingContext staging_for(const KeyRef& key, const types::MutationTime& time) const;
  /// Returns a unique lock priority for a request that is about to take its first lock. Older
  /// requests go first.
  LockAge age_for(const ExecuteRequest& request, Now now);
  /// Returns a new id for a transaction or a set of locks. The ids start at a random value, so
  /// other leaders are unlikely to use the same ones.
  uint64_t next_number();
  /// Returns the object that obtains the local writes that the request must see, or null if there
  /// can be none.
  std::unique_ptr<SiteWrites> site_writes_for(const ExecuteRequest& request) {
    return request.site != nullptr ? std::make_unique<SiteWrites>(context, merged_changes, request)
                                   : nullptr;
  }
  /// The outcome of a request whose key could not be loaded. `key_hash` names the key, if it is
  /// known.
  Outcome load_failure(uint64_t key_hash = 0) const;

  LogContext& context;
  core::ShardCore& core;
  GroupLog& log;
  DirectWriteWatch& direct_writes;
  WorkingSet working_set;
  BlockedClients blocked{context, log.group(), working_set};
  RollCall roll_call{context, log};
  MergedChanges merged_changes{context};
  OpenBatch batch;
  ExpiryRecorder expiries{*this};
  FragmentStream fragments;
  uint64_t procedure_wakes = 0;  // The number of Shard::wake_procedure() calls in this term.

 private:
  const types::Resolve resolve_;
  uint64_t ages_ = 0;
  uint64_t last_number_ = 0;
};

/// Executes an operation on the shard's thread. Returns nullopt, leaving `key` unchanged, if that
/// needs the disk or would take too long. The caller then starts a BackgroundOperation.
[[nodiscard]] std::optional<Outcome> try_operation(TermState& term, const Operation& operation,
                                                   const types::StagingContext& staging,
                                                   types::StagedKey* key);

/// Runs one operation on a snapshot of its key in a background thread, and then schedules the
/// group to run. Destroying the object discards the result.
class BackgroundOperation {
 public:
  BackgroundOperation(TermState& term, const Operation& operation,
                      const types::StagingContext& staging, const types::StagedKey& key);

  bool is_done() const;
  /// Returns true if the operation is done because a page of its key could not be read.
  bool has_failed() const;
  /// Returns the operation's result and replaces `*key` with the updated snapshot. The operation
  /// must have succeeded.
  Outcome take(types::StagedKey* key);

 private:
  struct Job;
  std::shared_ptr<Job> job_;
};

}  // namespace kindred::atomic

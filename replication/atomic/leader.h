#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "replication/atomic/executor.h"
#include "replication/atomic/follower_progress.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"

namespace kindred {

/// A partition's leader for one term. It commits the executor's batches, one at a time, and
/// truncates the log. A replica that is not bootstrapped leads without an executor, only to decide
/// the entries of earlier terms.
class Leader {
 public:
  /// This replica has won the term that `log` has promised. `predecessor` led before it, or is 0.
  Leader(LogContext& context, PartitionLog& log, NodeId predecessor, Now now);
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;
  ~Leader() { --context_.core.metrics.led_partitions; }

  void run(Now now);
  void tick(Now now);
  /// False if the replica has lost its data, its disk or its majority, and has to resign.
  bool can_continue(Now now) const;
  /// Whether the store shows all entries of earlier terms.
  bool is_established() const { return log_.applied() >= followers_.term_start(); }
  /// Whether requests that wait here should go on waiting past their deadlines.
  bool is_progressing(Now now) const;
  bool is_idle() const;
  bool is_busy() const { return followers_.awaits_any() || (executor_ && executor_->is_busy()); }

  /// Null if this replica cannot execute requests.
  Executor* executor() { return executor_ ? &*executor_ : nullptr; }
  const Executor* executor() const { return executor_ ? &*executor_ : nullptr; }
  FollowerProgress& followers() { return followers_; }

 private:
  struct SealedBatch {
    std::vector<RequestId> requests;
    LogIndex index = 0;  // the last entry that the requests depend on
    uint64_t probe = 0;  // if they wrote nothing: confirms that the term had not ended
    uint64_t sealed_us = 0;
  };

  void start_executor();
  void commit(Now now);
  void truncate();
  LogIndex first_needed_record() const;
  LogIndex relog_limit() const;
  bool awaits_majority() const;
  bool is_log_full() const;
  void seal(Now now);
  void answer(Now now);
  bool may_lack_replicas(const ExecuteRequest& request) const;
  [[nodiscard]] bool try_answer(const SealedBatch& batch, const RequestId& id, Now now);

  LogContext& context_;
  PartitionLog& log_;
  FollowerProgress followers_;
  std::optional<Executor> executor_;
  std::deque<SealedBatch> batches_;
  const Stamp flush_stamp_;
  const uint64_t first_time_ms_;
  LogIndex settled_ = 0;  // this replica and a majority have durably applied the log up to here
  /// The latest transactions resolved in this term, in entries that no follower can have skipped.
  std::deque<std::pair<LogIndex, TransactionId>> resolved_;
  Stamp skippable_ = 0;   // a follower may have skipped the entries of requests up to this sequence
  uint64_t probe_ = 0;    // of the last batch
  uint64_t progress_us_;  // when the last batch was sealed, or a large one last moved
};

}  // namespace kindred

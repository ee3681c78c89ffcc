#pragma once

#include <cstdint>
#include <deque>
#include <optional>

#include "replication/atomic/leader/executor.h"
#include "replication/atomic/log/follower_progress.h"
#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// A group's leader for one term. It replicates and commits the Executor's batches in
/// order, and truncates the log. A replica that is still bootstrapping can lead too, but it
/// executes no requests and only commits the entries left by earlier leaders.
class Leader {
 public:
  /// Starts leading in the term `log.promise().term`, which this replica has just won.
  Leader(LogContext& context, GroupLog& log, Now now);
  Leader(const Leader&) = delete;
  Leader& operator=(const Leader&) = delete;
  ~Leader() { context_.core.metrics.led_partitions -= partitions_; }

  void run(Now now);
  void tick(Now now);
  /// Returns false if the leader must resign, for example because it has lost data, cannot write to
  /// disk or cannot reach a majority.
  bool can_continue(Now now) const;
  /// Returns true once all log entries of earlier terms have been applied to local storage.
  bool is_established() const { return log_.applied() >= followers_.term_start(); }
  /// Returns true if the leader is making progress, so that the deadlines of its queued requests
  /// should be extended.
  bool is_progressing(Now now) const;
  bool is_idle() const;
  bool is_busy() const { return followers_.awaits_any() || (executor_ && executor_->is_busy()); }

  /// Returns the executor, or null if this replica cannot execute requests.
  Executor* executor() { return executor_ ? &*executor_ : nullptr; }
  const Executor* executor() const { return executor_ ? &*executor_ : nullptr; }
  FollowerProgress& followers() { return followers_; }
  DirectWriteWatch& direct_writes() { return direct_writes_; }

 private:
  struct SealedBatch {
    std::vector<RequestId> requests;
    LogIndex index = 0;  // The index of the batch's log entry, or of the last entry before it.
    /// For a read-only batch, the probe number that a majority must echo to prove that this node
    /// still leads. Otherwise 0.
    uint64_t probe = 0;
    uint64_t sealed_us = 0;
    uint64_t reads = 0;  // The batch's number in ReadDurability.
    size_t bytes = 0;    // The size of its log entry.
    uint64_t uses = 0;   // DirectWriteWatch::use_count() when it was sealed.
  };

  void start_executor();
  void commit(Now now);
  bool keeps_inherited_entries(Now now) const;
  void truncate(Now now);
  void release_departed(Now now);
  LogIndex first_needed_record() const;
  LogIndex relog_limit() const;
  bool is_replicated(const SealedBatch& batch) const;
  void advance_window(Now now);
  bool is_window_open(Now now) const;
  void drop_answered();
  bool awaits_majority() const;
  bool is_log_full(bool counts_fragments = false) const;
  void seal(Now now);
  void answer(Now now);
  uint64_t handover_pause_us() const;
  bool is_handover_planned() const;
  bool spares_large_work(Now now) const;
  bool spares_procedures(Now now);
  void hand_over(Now now);
  bool may_lack_replicas(const ExecuteRequest& request) const;
  [[nodiscard]] bool try_answer(const SealedBatch& batch, const RequestId& id, Now now);

  LogContext& context_;
  GroupLog& log_;
  FollowerProgress followers_;
  DirectWriteWatch direct_writes_{followers_};
  std::optional<Executor> executor_;
  /// The batches that are in flight or have unanswered requests, oldest first.
  std::deque<SealedBatch> batches_;
  /// How many batches at the end of `batches_` a majority has not acknowledged yet.
  size_t in_flight_ = 0;
  const size_t partitions_;  // The number of partitions in the group.
  const Stamp flush_stamp_;
  const bool is_source_;  // True if partitions have left the group in this epoch or shortly before.
  uint64_t actors_ = 0;   // The value of GroupLog::actors() when the executor started.
  /// The log index up to which this replica and a majority have durably applied all entries.
  LogIndex settled_ = 0;
  /// Transactions that were recently committed or aborted in this term, with the index of the entry
  /// that records it. A transaction is removed if its entry is truncated before all followers have
  /// stored it.
  std::deque<std::pair<LogIndex, TransactionId>> resolved_;
  /// Requests with sequence numbers up to this one may be in entries that were truncated before all
  /// followers had stored them.
  Stamp skippable_ = 0;
  /// The monotonic time at which the wait for the oldest batch in flight began, or a large
  /// entry's transfer last made progress.
  uint64_t progress_us_;
  const uint64_t elected_us_;
  NodeId successor_ = 0;          // The follower that is about to be asked to take over, or 0.
  uint64_t paused_until_us_ = 0;  // During a handover, no batch is closed before this time.
  uint32_t postponements_ = 0;    // The handovers postponed since the leader last had no requests.
  uint64_t yields_since_ms_ = 0;  // The cluster time at which this node was drained, or 0.
};

}  // namespace kindred::atomic

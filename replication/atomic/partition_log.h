#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "replication/atomic/log_applier.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/log_store.h"
#include "replication/atomic/replicated_log.h"
#include "replication/atomic/request_history.h"
#include "replication/atomic/skipped_prepares.h"
#include "replication/atomic/transaction_records.h"
#include "replication/core/partition_logs.h"

namespace kindred {

/// The state that a replica keeps for a partition's log in every role: its promise, the entries,
/// their way to the disk and into the store, and the requests that wait for them.
class PartitionLog {
 public:
  PartitionLog(LogContext& context, uint16_t partition)
      : context_(context),
        partition_(partition),
        store_(context, partition),
        applier_(context, partition),
        skipped_(context, partition) {}

  uint16_t partition() const { return partition_; }
  const ReplicatedLog& entries() const { return entries_; }
  const TermPromise& promise() const { return promise_; }
  const LogStore& store() const { return store_; }
  const TransactionRecords& transactions() const { return transactions_; }
  SkippedPrepares& skipped() { return skipped_; }
  const SkippedPrepares& skipped() const { return skipped_; }
  RequestHistory& history() { return history_; }
  bool is_promise_durable() const { return store_.durable_promise() == promise_; }
  /// Whether this replica has lost data and is not bootstrapped again.
  bool is_recovering() const;
  /// Whether it can store a promise or an entry.
  bool is_writable() const;
  /// Whether it could execute requests as the leader.
  bool can_execute() const;
  /// Whether it can, has a working disk and is not about to stop.
  bool is_suitable_leader() const;

  /// The log is durable up to this index.
  LogIndex stored() const;
  /// Loads show the effects up to this index, except for entries that this replica skipped.
  LogIndex applied() const;
  LogIndex durably_applied() const;
  bool is_applying() const { return applier_.is_loading(); }

  void restore(uint32_t slot, LogRecord record);
  /// Promises a term of the current epoch. It must not be earlier than the last one promised.
  void make_promise(Term term, NodeId leader);
  void append(SharedEntry entry);
  void commit_through(LogIndex index, Now now);
  /// Commits up to a position that another replica knows to be committed, if this log contains it.
  void learn_commit(const LogPosition& committed, Now now);
  void truncate_through(LogIndex index) {
    entries_.truncate_through(index);
    transactions_.drop_through(index);
  }
  /// Makes this log a prefix-wise copy of a leader's or of a more recent voter's. Returns the index
  /// up to which they are known to be equal, or nothing if this log lacks `other.previous`.
  std::optional<LogIndex> follow(const AppendRequest& other, Now now);
  /// Whether entries were skipped since the last call, so that the store needs anti-entropy.
  bool take_gap() { return std::exchange(has_gap_, false); }

  void apply(Now now);
  void save();
  /// Notices a disk that has stopped completing writes. Call it each tick.
  void watch_disk(Now now);
  void on_stored(StoreToken token, bool ok);
  void erase_records() { store_.erase_all(); }

  /// Calls `visit` with each entry that loads do not show yet, in order.
  template <typename Visit>
  void for_each_unapplied(Visit visit) const {
    const LogIndex shown = applied();
    applier_.for_each([&](const LogEntry& entry) {
      if (entry.position.index > shown) {
        visit(entry);
      }
    });
    for (LogIndex index = entries_.committed().index; index < entries_.last().index; ++index) {
      visit(*entries_.at(index + 1));
    }
  }
  /// Calls `visit` with each prepare record that is not known to be resolved.
  template <typename Visit>
  void for_each_prepared(Visit visit) const {
    for (const auto& [id, logged] : transactions_.prepared()) {
      visit(*logged.record);
    }
    for (LogIndex index = entries_.committed().index; index < entries_.last().index; ++index) {
      std::ranges::for_each(entries_.at(index + 1)->prepared, visit);
    }
  }
  /// These two implement the methods of the same names in PartitionLogs.
  bool may_apply(const KeyRef& key) const;
  void wait(const PartitionLogs::Pending& pending, PartitionLogs::Then then);
  bool has_waiters() const { return !waiters_.empty(); }
  /// Resumes the requests whose entries are applied or discarded. With `gives_up` it also resumes
  /// those that wait for a decision.
  void release_waiters(bool gives_up, Now now);
  /// See PartitionLogs::merge_stranded().
  bool merge_stranded(const KeyRef& key, State* state) const;

  /// Whether no entry remains in memory or on disk.
  bool is_idle() const;

 private:
  struct Waiter {
    LogIndex through = 0;
    PartitionLogs::Then then;
    uint64_t key_hash = 0;
    std::vector<TransactionId> prepared = {};
    uint64_t gives_up_us = 0;  // on the prepared transactions; 0 until the wait begins
    bool has_given_up = false;

    void give_up_on_prepared() {
      has_given_up = has_given_up || !prepared.empty();
      prepared.clear();
    }
  };

  void watch_prepared(Waiter& waiter, Now now);
  std::optional<LogIndex> take_entries(const AppendRequest& other, Now now);
  bool is_cut_off(Now now) const;
  bool contradicts(const AppendRequest& other) const;
  void advance_base(const AppendRequest& other, Now now);
  void start_from(const LogBase& base);

  LogContext& context_;
  const uint16_t partition_;
  TermPromise promise_;
  ReplicatedLog entries_;
  RequestHistory history_;
  TransactionRecords transactions_;
  LogStore store_;
  LogApplier applier_;
  SkippedPrepares skipped_;
  std::vector<Waiter> waiters_;
  bool has_gap_ = false;
  Term committed_term_ = 0;  // the latest in which another replica has seen a commit
  std::pair<StoreToken, LogIndex> oldest_disk_work_;
  uint64_t disk_progress_us_ = 0;
  bool is_disk_stalled_ = false;
};

}  // namespace kindred

#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/log/log_applier.h"
#include "replication/atomic/log/log_context.h"
#include "replication/atomic/log/log_gap.h"
#include "replication/atomic/log/log_store.h"
#include "replication/atomic/log/replicated_log.h"
#include "replication/atomic/log/request_history.h"
#include "replication/atomic/log/transaction_records.h"
#include "replication/core/partition_logs.h"

namespace kindred::atomic {

/// The log state that a replica keeps for a partition, whether it leads or follows. It holds the
/// replica's vote and the entries, persists and applies them, and tracks the requests that wait for
/// them.
class PartitionLog {
 public:
  PartitionLog(LogContext& context, uint16_t partition)
      : context_(context),
        partition_(partition),
        store_(context, partition),
        applier_(context, partition),
        gap_(context, partition) {}

  uint16_t partition() const { return partition_; }
  /// Returns the round-trip time to the farthest replica, or 0 if all are on the same LAN.
  uint64_t distance_us() const { return context_.core.topology.partition_distance_us(partition_); }
  const ReplicatedLog& entries() const { return entries_; }
  const TermPromise& promise() const { return promise_; }
  const LogStore& store() const { return store_; }
  const TransactionRecords& transactions() const { return transactions_; }
  const LogGap& gap() const { return gap_; }
  RequestHistory& history() { return history_; }
  bool is_promise_durable() const { return store_.durable_promise() == promise_; }
  /// Returns true if this replica has lost data and has not finished copying it from the others.
  bool is_recovering() const;
  /// Returns true if this replica can currently persist a vote or a log entry.
  bool is_writable() const;
  /// Returns true if this replica could execute requests as the leader.
  bool can_execute() const;
  /// Returns true if this replica can execute requests, its disk is not stalled and its node is not
  /// shutting down.
  bool is_suitable_leader() const;

  /// Returns the index up to which the log is durably stored.
  LogIndex stored() const;
  /// Returns the index up to which entries have been applied to local storage. Entries that this
  /// replica skipped because it lagged count as applied.
  LogIndex applied() const;
  LogIndex durably_applied() const;
  bool is_applying() const { return applier_.is_waiting(); }

  void restore(uint32_t slot, LogRecord record);
  /// Accepts `leader` for `term`, and thereby promises to reject earlier terms. `term` must not be
  /// lower than the last one accepted.
  void make_promise(Term term, NodeId leader);
  void append(SharedEntry entry);
  void commit_through(LogIndex index, Now now);
  /// Commits up to a position that another replica knows to be committed, if this log contains it.
  void learn_commit(const LogPosition& committed, Now now);
  void truncate_through(LogIndex index) {
    entries_.truncate_through(index);
    transactions_.drop_through(index);
  }
  /// Updates this log to match that of the leader or, during an election, of a voter with a newer
  /// log. Returns the index up to which the logs are known to match, or nullopt if this log lacks
  /// the entry `other.previous`.
  std::optional<LogIndex> follow(const AppendRequest& other, Now now);
  /// Returns true if this replica has skipped entries, and cannot fetch their writes before a
  /// leader has committed more of the log.
  bool awaits_gap_end() const { return entries_.committed() < gap_.mark().end; }
  /// Returns true if this replica has skipped log entries, and must therefore fetch the key from a
  /// majority before serving a read of it.
  bool is_suspect(const KeyRef& key) const;
  /// Continues to fetch the writes of skipped entries, if there are any.
  void close_gap(Now now);

  void apply(Now now);
  void save();
  /// Notices a disk that has stopped completing writes. Call it each tick.
  void watch_disk(Now now);
  void on_stored(StoreToken token, bool ok);
  void erase_records() { store_.erase_all(); }

  /// Calls `visit`, in log order, with each entry that has not been applied to storage yet.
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
  /// Calls `visit` with the prepare record of each transaction that is not known to have committed
  /// or aborted.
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
  void wait(const core::PartitionLogs::Pending& pending, core::PartitionLogs::Callback then);
  bool has_waiters() const { return !waiters_.empty(); }
  /// Resumes the waiting requests whose log entries have been applied or discarded. If `gives_up`
  /// is true, it also resumes those that wait for uncommitted entries or prepared transactions.
  void release_waiters(bool gives_up, Now now);
  /// Merges into `state` the key's committed writes that are not yet durable in storage, for
  /// example because the disk is full. Returns true if there are any. `state` may be null.
  bool merge_stranded(const KeyRef& key, State* state) const;

  /// Whether no entry remains in memory or on disk.
  bool is_idle() const;

 private:
  struct Waiter {
    LogIndex through = 0;
    core::PartitionLogs::Callback then;
    KeyHolder key;                              // Its hash is 0 in a wait for all keys.
    std::vector<TransactionId> prepared = {};   // The transactions to wait for.
    std::shared_ptr<LogGap::Check> check = {};  // Set while the key is suspect.
    /// The monotonic time at which the wait for `prepared` or `check` began, or 0.
    uint64_t began_us = 0;
    bool has_given_up = false;

    bool awaits_peers() const { return !prepared.empty() || check != nullptr; }
    void give_up_on_prepared() {
      has_given_up = has_given_up || awaits_peers();
      prepared.clear();
      check.reset();
    }
  };

  void open_gap(const GapMark& mark);
  void require_check(Waiter& waiter) const;
  void list_prepared(Waiter& waiter) const;
  void watch_prepared(Waiter& waiter, Now now);
  std::optional<LogIndex> take_entries(const AppendRequest& other, Now now);
  bool is_cut_off(Now now) const;
  bool has_minority_reads(const KeyRef& key) const;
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
  LogGap gap_;
  std::vector<Waiter> waiters_;
  /// The latest term in which another replica has reported a committed entry.
  Term committed_term_ = 0;
  std::pair<StoreToken, LogIndex> oldest_disk_work_;
  uint64_t disk_progress_us_ = 0;
  bool is_disk_stalled_ = false;
};

}  // namespace kindred::atomic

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
#include "replication/core/group_logs.h"

namespace kindred::atomic {

/// The log state that a replica keeps for a group, whether it leads or follows. It holds the
/// replica's vote and the entries, persists and applies them, and tracks the requests that wait for
/// them.
class GroupLog {
 public:
  GroupLog(LogContext& context, uint16_t group)
      : context_(context),
        group_(group),
        store_(context, group),
        applier_(context, group),
        gap_(context, group) {}

  uint16_t group() const { return group_; }
  /// Returns the round-trip time to the farthest replica, or 0 if all are on the same LAN.
  uint64_t distance_us() const { return context_.core.topology.partition_distance_us(group_); }
  const ReplicatedLog& entries() const { return entries_; }
  const TermPromise& promise() const { return promise_; }
  const LogStore& store() const { return store_; }
  const TransactionRecords& transactions() const { return transactions_; }
  /// Lets the replies to these blocking requests be truncated.
  void release_replies(std::span<const RequestId> requests);
  /// The request id up to which such replies may be lost, because a majority has lost data.
  Stamp replies_lost_through() const { return replies_lost_through_; }
  void lose_replies_through(Stamp sequence) { replies_lost_through_ = sequence; }
  WaitingPeers& waiting_peers() { return waiting_peers_; }
  const WaitingPeers& waiting_peers() const { return waiting_peers_; }
  const LogGap& gap() const { return gap_; }
  RequestHistory& history() { return history_; }
  bool is_promise_durable() const { return store_.durable_promise() == promise_; }
  /// Returns true if this replica has lost data of any of the group's partitions, and has not
  /// finished copying it from the others.
  bool is_recovering() const;
  /// Returns true if this replica can currently persist a vote or a log entry.
  bool is_writable() const;
  /// Returns true if the storage queue is full and holds over kLogBacklogBytesMax of this log.
  bool has_disk_backlog() const;
  /// Returns false if this follower must refuse the leader's entries, and catch up later.
  bool can_follow(const AppendRequest& leader) const;
  bool is_being_emptied() const { return partitions().is_any_being_emptied; }
  /// Returns true if this replica could execute requests as the leader.
  bool can_execute() const;
  /// Returns true if this replica can execute requests, its disk is not stalled and its node is not
  /// shutting down.
  bool is_suitable_leader() const;
  /// Returns a number that changes whenever one of the group's partitions gets a new actor.
  uint64_t actors() const { return partitions().actors; }
  /// Returns the tombstone cleanup progress to send along with `entries`.
  std::vector<PartitionRounds> rounds_for(std::span<const SharedEntry> entries) const;

  // Transfers of partitions between groups (docs/design/leader.md).
  const membership::LogGroups::Entry& config() const {
    return context_.core.topology.log_groups().log(group_);
  }
  /// Records that the log holds nothing after `base` for the partitions that have left its group.
  void note_release(const LogBase& base, Now now);
  /// Returns what note_release() has recorded, or null if the groups have changed since.
  const membership::ReleasedLog* release() const;
  /// Returns true while the release must not be reported yet. A log without partitions would then
  /// end, but it first has to answer the retries of the requests that it has executed.
  bool is_release_held() const { return release() != nullptr && report_at_us_ != 0; }
  /// Ends that delay when it is due. Call it each tick.
  void watch_release(Now now);
  /// Returns true if this replica has applied everything that the log had for those partitions.
  bool has_applied_release() const;
  /// Returns true once all of the group's sources have released its partitions.
  bool are_sources_released() const;
  /// Returns true if this replica may lack writes of a source whose transfer ended in the epoch
  /// `adopted`. It then opens a gap with its next promise.
  bool has_missed_transfer(uint64_t adopted) const {
    return std::max(core::Topology::number_of(promise_.epoch), followed_transfer_) < adopted;
  }
  /// Records that this replica has all writes of the group's former sources.
  void note_followed_transfer() { followed_transfer_ = config().adopted; }

  /// Returns the index up to which the log is durably stored.
  LogIndex stored() const;
  /// Returns the index up to which entries have been applied to local storage. Entries that this
  /// replica skipped because it lagged count as applied.
  LogIndex applied() const;
  LogIndex durably_applied() const;
  /// Returns true if the entry at `index` has been applied, whether or not all earlier ones have.
  bool is_applied(LogIndex index) const {
    return index <= entries_.committed().index && applier_.is_applied(index);
  }
  bool is_applying() const { return applier_.is_waiting(); }

  /// At startup, restore() takes each stored record, and finish_restoring() must follow.
  void restore(uint32_t slot, LogRecord record);
  void finish_restoring();
  /// Accepts `leader` for `term`, and thereby promises to reject earlier terms. `term` must not be
  /// lower than the last one accepted.
  void make_promise(Term term, NodeId leader);
  void append(SharedEntry entry);
  void commit_through(LogIndex index, Now now);
  /// Commits up to a position that another replica knows to be committed, if this log contains it.
  void learn_commit(const LogPosition& committed, Now now);
  /// Discards the uncommitted entries from `index` on. Only the leader that made them may call
  /// this, as it resigns. No replica can have counted on its copies, because only it commits them.
  void retract_from(LogIndex index) {
    entries_.discard_from(std::max(index, entries_.committed().index + 1));
  }
  /// Drops the entries up to `index`. Only a leader calls this.
  void truncate_through(LogIndex index);
  /// Updates this log to match that of the leader or, during an election, of a voter with a newer
  /// log. Returns the index up to which the logs are known to match, or nullopt if this log lacks
  /// the entry `other.previous`.
  std::optional<LogIndex> follow(const AppendRequest& other, Now now);
  /// Returns true if this replica has skipped entries, and cannot fetch their writes before a
  /// leader has committed more of the log.
  bool awaits_gap_end() const {
    return entries_.committed() < gap_.mark().end || has_missed_transfer(config().adopted);
  }
  /// Returns true if this replica has skipped log entries, and must therefore fetch the key from a
  /// majority before serving a read of it.
  bool is_suspect(const KeyRef& key) const;
  /// Returns true if this replica has dropped entries that it had stored, and has not caught up
  /// with a leader since. It cannot answer scans meanwhile.
  bool may_lack_stored_writes() const { return gap_.mark().has_dropped_writes && awaits_gap_end(); }
  /// Continues to fetch the writes of skipped entries, if there are any.
  void close_gap(Now now);

  /// Drops the log and returns true if it writes a partition that is being erased. Those entries
  /// could bring back deleted data whose tombstones the other replicas have removed. The other
  /// partitions keep their data, and only fetch the keys of the dropped entries.
  [[nodiscard]] bool drop_unclean_entries();
  void apply(Now now);
  void use_results(LogApplier::FindResult find) { applier_.use_results(std::move(find)); }
  /// Asks storage to make the writes of the entries up to `index` durable, once they are applied.
  void checkpoint_through(LogIndex index);
  void save();
  /// Notices a disk that has stopped completing writes. Call it each tick.
  void watch_disk(Now now);
  void on_stored(StoreToken token, bool ok);
  void erase_records() { store_.erase_all(); }

  /// Calls `visit`, in log order, with each entry that has not been applied to storage yet.
  template <typename Visit>
  void for_each_unapplied(Visit visit) const {
    applier_.for_each_unapplied(visit);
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
  /// These two implement the methods of the same names in GroupLogs.
  bool may_apply(const KeyRef& key) const;
  void wait(const core::GroupLogs::Pending& pending, core::GroupLogs::Callback then);
  bool has_waiters() const { return !waiters_.empty(); }
  /// Resumes the waiting requests whose log entries have been applied or discarded. If `gives_up`
  /// is true, it also resumes those that wait for uncommitted entries or prepared transactions.
  void release_waiters(bool gives_up, Now now);
  /// Resumes all waiting requests, because the log is being discarded.
  void abandon_waiters(Now now);
  /// Merges into `state` the key's committed writes that storage does not show yet, for
  /// example because the disk is full. Returns true if there are any. `state` may be null.
  bool merge_stranded(const KeyRef& key, State* state) const;

  /// Whether no entry remains in memory or on disk.
  bool is_idle() const;

 private:
  struct Waiter {
    LogIndex through = 0;
    core::GroupLogs::Callback then;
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

  /// The state of the local replicas of the group's partitions.
  struct Partitions {
    uint64_t role_changes = 0;  // The LocalReplicas::role_changes() at which this was computed.
    bool is_any_bootstrapping = false;
    bool is_any_being_emptied = false;
    bool are_all_serving = true;
    uint64_t actors = 0;
  };

  const Partitions& partitions() const;

  void open_gap(const GapMark& mark);
  void require_check(Waiter& waiter) const;
  void list_prepared(Waiter& waiter) const;
  void watch_prepared(Waiter& waiter, Now now);
  std::optional<LogIndex> take_entries(const AppendRequest& other, Now now);
  bool is_cut_off(Now now) const;
  bool is_key_applied(const KeyRef& key, LogIndex through) const;
  bool has_minority_reads(const KeyRef& key) const;
  bool conflicts(const LogPosition& position) const;
  bool contradicts(const AppendRequest& other) const;
  void advance_base(const AppendRequest& other, Now now);
  void start_from(const LogBase& base);

  LogContext& context_;
  const uint16_t group_;
  TermPromise promise_;
  ReplicatedLog entries_;
  RequestHistory history_;
  TransactionRecords transactions_;
  Stamp replies_lost_through_ = 0;
  WaitingPeers waiting_peers_;
  LogStore store_;
  LogApplier applier_;
  LogGap gap_;
  std::vector<Waiter> waiters_;
  /// The latest term in which another replica has reported a committed entry.
  Term committed_term_ = 0;
  mutable Partitions partitions_;
  uint64_t cleaned_at_ =
      0;  // The LocalReplicas::role_changes() at the last drop_unclean_entries().
  std::optional<membership::ReleasedLog> release_;
  LogIndex released_through_ = 0;
  uint64_t report_at_us_ = 0;
  uint64_t followed_transfer_ = 0;
  LogIndex checkpointed_through_ = 0;  // The applied() at the last request for a checkpoint.
  std::pair<StoreToken, LogIndex> oldest_disk_work_;
  uint64_t disk_progress_us_ = 0;
  bool is_disk_stalled_ = false;
};

}  // namespace kindred::atomic

#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <unordered_map>
#include <vector>

#include "replication/atomic/leader/direct_write_watch.h"
#include "replication/atomic/leader/effect_encoder.h"
#include "replication/atomic/leader/key_checks.h"
#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"
#include "replication/atomic/sites/site_writes.h"
#include "replication/base/timing.h"
#include "replication/ports/transaction_steps.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::atomic {

class LockOwner;

/// An exclusive lock on one key. Its holder keeps a pointer to it, so it must not be moved while
/// locked.
struct KeyLock {
  LockOwner* holder = nullptr;
  std::vector<LockOwner*> waiters;  // The waiting requests, oldest first.
};

/// What a leader needs to know of a procedure to decide whether a handover may interrupt it.
struct ProcedureAge {
  uint64_t began_ms = 0;     // The cluster time at which it first asked for a lock.
  bool has_waited = false;   // True if it has waited for a lock.
  bool is_repeated = false;  // True if a leader change has interrupted it before.
};

/// The key locks of one request or transaction in one group. Deadlocks are prevented by
/// wound-wait: an older waiter marks a younger holder as wounded, and a wounded holder restarts
/// rather than wait for another lock (docs/design/transactions.md).
///
/// An owner waits for at most one lock at a time. Its group is scheduled to run when it gets
/// that lock or is wounded. The destructor releases all its locks.
class LockOwner {
 public:
  /// A reservation does no work under its lock, so it lets an older owner pass at once.
  LockOwner(LogContext& context, uint16_t group, const LockAge& age, bool is_reservation = false)
      : context_(context), group_(group), age_(age), is_reservation_(is_reservation) {}
  LockOwner(const LockOwner&) = delete;
  LockOwner& operator=(const LockOwner&) = delete;
  ~LockOwner();

  /// Tries to take the lock without blocking, and returns true if this owner holds it. Otherwise
  /// the owner joins the lock's queue, unless it is already waiting for a lock.
  [[nodiscard]] bool acquire(KeyLock& lock);

  bool is_waiting() const { return awaited_ != nullptr; }
  bool has_waited() const { return has_waited_; }
  bool is_for_blocked_client() const { return age_.began < LockAge::kBlockedMax; }
  ProcedureAge procedure_age(bool is_repeated) const {
    // A blocked client's priority is not a time, and its procedure never counts as long.
    return {is_for_blocked_client() ? INT64_MAX : age_.began / LockAge::kPerMs, has_waited_,
            is_repeated};
  }
  /// Returns true if an older request has had to wait for one of this owner's locks.
  bool is_wounded() const { return is_wounded_; }
  void wound();

  /// Returns the error that other requests get instead of waiting for this owner's locks, or kOk if
  /// they should wait.
  OutcomeCode error_for_waiters() const { return error_for_waiters_; }
  void set_error_for_waiters(OutcomeCode error) { error_for_waiters_ = error; }
  /// Returns the error with which this owner should give up waiting for a lock, or kOk if there is
  /// none.
  OutcomeCode wait_error() const {
    return is_waiting() ? awaited_->holder->error_for_waiters_ : OutcomeCode::kOk;
  }

 private:
  void release(KeyLock& lock);

  LogContext& context_;
  const uint16_t group_;
  const LockAge age_;
  const bool is_reservation_;
  std::vector<KeyLock*> held_;
  KeyLock* awaited_ = nullptr;
  OutcomeCode error_for_waiters_ = OutcomeCode::kOk;
  bool has_waited_ = false;
  bool is_wounded_ = false;
};

/// A key that a leader holds in memory while it executes requests on it.
struct WorkingKey {
  enum class Phase : uint8_t {
    kUnloaded,
    kReleased,  // The state was dropped to save memory, and local storage has all of it.
    kLoading,
    kReady,
    kFailed,
  };

  KeyHolder name;
  Phase phase = Phase::kUnloaded;
  types::StagedKey
      current;  // The key's state after all executed requests, including uncommitted ones.
  /// The key's state before the current batch. It is valid only if `is_in_batch` is set.
  types::StagedKey base;
  LogIndex logged_in = 0;  // The index of the last log entry that wrote the key.
  /// The DirectWriteWatch::generation() in which the last successful reconciliation began.
  uint64_t checked_in = 0;
  uint64_t checked_us = 0;  // When the last attempt to reconcile the key with a majority ended.
  /// For a large key with local scope, the loaded writes that a majority may lack, until an atomic
  /// command reads them.
  CausalContext unsecured;
  /// The value of Topology::returns() when sloppy writes of the key were last gathered.
  uint64_t gathered_at = 0;
  KeyLock lock;
  /// If a prepared transaction writes the key, the highest version that it will write.
  std::optional<Dot> prepared;
  bool is_reserved = false;  // True until the key's blocked clients have been served.
  bool is_in_batch = false;
  /// True if a write that bypassed the log has changed the stored key since it was loaded.
  bool is_stale = false;
  bool is_unsure = false;  // True if the loaded state may not be stored on a majority of replicas.
  bool was_loaded = false;
  /// True if the key was reconciled with a majority just before it was loaded.
  bool is_checked = false;
  bool is_open = false;          // True while the lock holder is working on a snapshot of the key.
  bool has_large_write = false;  // True if the entry `logged_in` ends a LargeWrite.
  bool awaits_release = false;   // True while the key is listed for release_applied().
  bool was_used = true;          // True if the key was used since the last eviction pass.

  bool may_be_written() const { return is_in_batch || is_open || prepared; }
};

/// A leader's cache of the keys in use, including writes that have not been applied to storage yet.
/// It lives for one leader term. A key becomes ready only once its state includes every
/// acknowledged write.
class WorkingSet {
 public:
  enum class Use : uint8_t {
    kPlain,   // A plain read or SET, which computes no new value from the key's state.
    kAtomic,  // An atomic command. The state that it reads must become as durable as its result.
  };

  WorkingSet(LogContext& context, GroupLog& log, DirectWriteWatch& direct_writes,
             KeyChecks::IsEligible has_promised);
  WorkingSet(const WorkingSet&) = delete;
  WorkingSet& operator=(const WorkingSet&) = delete;
  ~WorkingSet();

  /// Returns the writer id for a key of this group.
  ActorId actor(const KeyRef& key) const;
  ReadDurability& read_durability() { return read_durability_; }
  /// Returns the cache entry for the key, creating it if necessary. The reference is valid until
  /// the next tick(), or for as long as the key is locked.
  WorkingKey& get(const KeyRef& key);
  /// Starts loading the key if necessary. Returns true if the key is ready or has failed to load.
  /// Otherwise the group is scheduled to run when the caller should try again.
  [[nodiscard]] bool make_ready(WorkingKey& key, Use use, Now now);
  /// Discards the key's cached state, so that its next use reloads it. Call it after a prepared
  /// transaction's write has been applied to storage, which bypasses this cache.
  void unload(WorkingKey& key) const;
  /// Drops the written paged collections whose writes have all been applied. Their next use opens
  /// the stored collection instead, which frees the pages that the leader changed or replaced.
  void release_applied();
  /// Makes release_applied() drop the key's state as soon as possible.
  void release_later(WorkingKey& key);
  const WorkingKey* find(const KeyRef& key) const;
  /// Returns true if the latest reconciliation of a key failed less than one request timeout ago.
  bool are_checks_failing(Now now) const { return now.mono_us < failing_until_us_; }
  void on_key_changed(const KeyRef& key);

  /// Records that an atomic command in the current batch has read the key. If a majority may lack
  /// the state that was read, the batch's log entry will include it.
  void note_read(WorkingKey& key);
  /// Adds the key to the current batch. Call it before changing `key.current`.
  void note_write(WorkingKey& key);
  /// Gives the key the result of a LargeWrite, whose effect the entry at `index` will hold. The key
  /// is not ready again until that entry is applied.
  void note_large_write(WorkingKey& key, types::StagedKey changed, LogIndex index);
  /// Returns why a write of this size cannot be logged and stored, or kOk.
  OutcomeCode size_error(size_t bytes) const;
  /// Encodes the current batch's writes for seal(). Returns false while a background thread is
  /// encoding large ones, and schedules the group to run when that finishes. No request may
  /// execute between the first call and seal().
  [[nodiscard]] bool encode_effects();
  bool is_sealing() const { return encoder_.has_value(); }
  /// Returns true if the batch cannot be logged, because a page could not be read.
  bool has_failed() const { return encoder_ && encoder_->has_failed(); }
  /// Closes the current batch, and moves its writes into `entry`.
  /// The caller must have set `entry->position`.
  void seal(LogEntry* entry);

  /// Starts anti-entropy exchanges that merge the group's partitions from a majority of replicas.
  /// Until those of a partition finish, each of its keys is reconciled separately on first use.
  void merge_partitions(Now now);
  /// Returns true if merge_partitions() should be called although no request is waiting, because
  /// reconciling a key would cost a round trip to a distant replica.
  bool merges_early() const;
  bool is_eviction_due(Now now) const { return now.mono_us >= evict_at_us_; }
  /// Marks a cached key as used, so that the next evict() keeps it in memory.
  void keep(const KeyRef& name);
  /// Drops the keys that were not used since the last call from this cache. They remain stored.
  void evict(Now now);
  bool is_writing_any(const std::function<bool(const KeyRef&)>& matches) const;
  bool empty() const { return keys_.empty(); }

 private:
  /// What another node may hold that this replica has missed during an outage.
  struct SloppySource {
    bool has_hints = true;
    bool has_writes = true;  // It applies only to replicas.
    bool is_exchanging = false;
  };

  /// The sources of one partition. They start afresh whenever a node comes up, that is, when
  /// `returns` is out of date.
  struct SloppySources {
    std::map<NodeId, SloppySource> sloppy_sources;
    uint64_t returns = 0;
  };

  /// Returns from how many more peers the partition must be merged before local storage has the
  /// data of a majority.
  size_t merges_missing(uint16_t partition) const {
    return merges_needed_ - std::min(merges_needed_, merges_.count(partition));
  }
  WorkingKey* find_mutable(const KeyRef& key) { return const_cast<WorkingKey*>(find(key)); }
  core::SharedCollection result_of(const KeyRef& name, LogIndex index) const;
  bool has_unapplied_effects(const WorkingKey& key) const;
  bool gather(WorkingKey& key, Now now);
  KeyChecks::Sources sloppy_sources(uint16_t partition, Now now);
  void follow_generation();
  bool may_lack_writes(WorkingKey& key);
  bool load_if_needed(WorkingKey& key, Use use, Now now);
  void check_and_load(WorkingKey& key, Now now);
  void load(WorkingKey& key, Now now);
  void take_loaded(WorkingKey& key, core::LocalKeyState& held);
  [[nodiscard]] bool merge_stored(WorkingKey& key);
  void note_local_writes(WorkingKey& key, const CausalContext& stored);

  LogContext& context_;
  GroupLog& log_;
  DirectWriteWatch& direct_writes_;
  const KeyChecks::IsEligible has_promised_;

  ReadDurability read_durability_{context_, log_};
  std::unordered_multimap<uint64_t, WorkingKey> keys_;  // The cached keys, indexed by key hash.
  std::vector<WorkingKey*> batch_;
  std::vector<WorkingKey*> to_release_;
  /// Encodes the batch's writes. It is set between encode_effects() and seal().
  std::optional<EffectEncoder> encoder_;
  std::unordered_map<uint16_t, SloppySources> sloppy_;
  PartitionMerges merges_{context_, log_.group(), timing::kBackgroundResendUs};
  const size_t merges_needed_;
  uint64_t generation_ = 0;  // The DirectWriteWatch::generation() in which `merges_` restarted.
  std::vector<uint16_t> unmerged_;  // The partitions that had merges missing at the last pass.
  uint64_t merge_at_us_ = 0;
  uint64_t evict_at_us_ = 0;
  uint64_t failing_until_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic

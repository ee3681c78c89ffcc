#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/atomic/leader/term_state.h"
#include "replication/causal/field_ttl.h"

namespace kindred::atomic {

/// A transaction's private view of its keys at this leader. It holds the keys of this group
/// and, at the coordinator, copies of keys from other groups. Writes go to snapshots, so
/// destroying the object rolls them back.
class StagedTransaction {
 public:
  /// `locks` must outlive this object.
  StagedTransaction(TermState& term, LockOwner& locks) : term_(term), locks_(locks) {}
  StagedTransaction(const StagedTransaction&) = delete;
  StagedTransaction& operator=(const StagedTransaction&) = delete;
  ~StagedTransaction();

  /// Continues locking and loading the requested keys. Call it first whenever the transaction
  /// resumes. Returns true if all keys are ready and no operation is still waiting or running in
  /// the background.
  [[nodiscard]] bool poll(Now now);
  /// Returns the error, if any, that prevents a requested key from being locked or read.
  std::optional<Outcome> error() const;
  /// Returns true if error() is due to damaged data that is being repaired.
  bool awaits_repair() const { return term_.core.store.damage().is_repairing(failed_key_); }
  /// The time of a transaction that ignores expiry.
  static constexpr uint64_t kBeforeAnyExpiryMs = kRetiredFieldMs + 1;
  const types::MutationTime& time() const { return time_; }
  void set_time(const types::MutationTime& time) { time_ = time; }

  /// Records when a key that the transaction has just locked was last written. Call it for every
  /// locked key, including those of other log groups.
  void note_locked(Stamp last_write);
  /// The transaction checks TTLs against one fixed time, time(). If a key was written after that
  /// time but before it was locked, returns the time of the latest such write, and otherwise 0.
  uint64_t later_write_ms() const { return later_write_ms_; }
  /// Returns the earliest expiry time among the keys that were used, before their writes.
  uint64_t next_expiry_ms() const;

  /// Makes the keys that are opened from now on include the local writes that `request` must see.
  void set_site(const ExecuteRequest& request) { site_writes_ = term_.site_writes_for(request); }

  bool is_open(const KeyRef& key) const { return keys_.contains(key.key); }
  /// Locks and loads a key of this group. Returns false if the key is not ready yet, in which
  /// case poll() keeps trying.
  bool open(const KeyRef& key);
  /// Returns the description of a locked key that is sent to the coordinator. It includes the key's
  /// data if that is small and fits in `*budget` bytes, and reduces the budget accordingly.
  LockedKey describe(const KeyRef& name, size_t* budget);
  /// Adds a copy of a key that another group's leader has locked. `name` must outlive this
  /// object. Returns false if the copy is malformed.
  [[nodiscard]] bool adopt(const KeyRef& name, const LockedKey& copy);

  // These three implement the methods of the same names in ProcedureKeys.
  [[nodiscard]] bool precompute(const Operation& operation);
  Outcome run(const Operation& operation);
  uint64_t fingerprint(const KeyRef& name);

  size_t operations() const { return operations_; }
  /// An estimate of the bytes that the writes add to log entries.
  size_t written_bytes() const;
  /// Returns the transaction's writes to keys copied from other groups if `of_copies` is true,
  /// and otherwise its writes to this group's keys.
  std::vector<KeyChange> changes(bool of_copies) const;
  /// Returns the versions of the keys that were used, with or without the transaction's writes.
  std::vector<KeyVersion> seen_versions(bool with_writes) const;
  /// Returns the writes to this group's keys if they must be logged as a LargeWrite, and otherwise
  /// nothing.
  std::vector<LargeWrite::Change> large_changes() const;
  /// Returns the keys that the transaction has locked in this group.
  std::vector<KeyRef> locked_keys() const;
  /// Returns those of them that it has used.
  std::vector<KeyRef> used_keys() const;
  /// Reserves the keys of this group that the transaction has written for their blocked clients.
  void reserve_written();
  /// Records the transaction's reads of this group in the current batch, so that the values it
  /// read become as durable as its result.
  void commit_reads();
  /// Adds the transaction's writes in this group to the current batch. Call commit_reads()
  /// first.
  void commit_writes();

 private:
  struct OpenKey {
    KeyRef name;
    /// The key in the leader's working set, or null if it was copied from another group.
    WorkingKey* shared = nullptr;
    types::StagedKey base;
    types::StagedKey own;
    Dot above;  // Writes to the key must use this dot's actor (writer id) and a higher timestamp.
    bool is_expiry_recorded = false;
    FieldRemoval removed_from_copy = {};
    size_t argument_bytes = 0;  // The total size of the arguments of all writes to the key.
    bool is_used = false;
    bool is_written = false;
  };

  static size_t logged_bytes(const OpenKey& key);
  OpenKey& opened(const KeyRef& key);
  bool record_expiry(OpenKey& key, bool may_wait);
  void take_expiry(OpenKey& key, const Outcome& outcome);
  types::StagingContext staging_for(const OpenKey& key) const;

  TermState& term_;
  LockOwner& locks_;
  std::unique_ptr<SiteWrites> site_writes_;
  types::MutationTime time_{0};
  uint64_t later_write_ms_ = 0;
  uint64_t waits_until_us_ = 0;
  Now now_;
  /// The locked and loaded keys, indexed by name. The views point to the same bytes as
  /// OpenKey::name.
  std::unordered_map<std::string_view, OpenKey> keys_;
  std::vector<KeyHolder> requested_;
  std::optional<BackgroundOperation> background_;
  /// The result of the operation that precompute() has executed, until run() returns it.
  std::optional<Outcome> result_;
  size_t operations_ = 0;
  bool has_failed_ = false;
  uint64_t failed_key_ =
      0;  // The hash of the key that is the cause if a load or `background_` fails.
};

}  // namespace kindred::atomic

#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/atomic/large_operation.h"
#include "replication/atomic/term_state.h"

namespace kindred {

/// The keys on which a transaction computes at this leader: those of its own partition, and at a
/// coordinator the copies from other partitions. Writes go to private snapshots, so destroying the
/// object rolls them back.
class StagedTransaction {
 public:
  /// `locks` outlives this object.
  StagedTransaction(TermState& term, LockOwner& locks) : term_(term), locks_(locks) {}
  StagedTransaction(const StagedTransaction&) = delete;
  StagedTransaction& operator=(const StagedTransaction&) = delete;
  ~StagedTransaction();

  /// Call it first in each step. Returns whether all requested keys are open and no operation is
  /// being computed.
  [[nodiscard]] bool poll(Now now);
  /// The reason why a requested key will not open, if there is one.
  std::optional<Outcome> error() const;
  const MutationTime& time() const { return time_; }
  void set_time(const MutationTime& time) { time_ = time; }

  bool is_open(const KeyRef& key) const { return keys_.contains(key.key); }
  /// Locks and loads a key of this partition. If that has to wait, poll() continues it.
  bool open(const KeyRef& key);
  /// Describes an open key to the coordinator. It is copied if it is small and `*budget` bytes
  /// suffice.
  LockedKey describe(const KeyRef& name, size_t* budget);
  /// Opens a copy from another leader. `name` outlives this object. Returns false if the copy is
  /// malformed.
  [[nodiscard]] bool adopt(const KeyRef& name, const LockedKey& copy, const Dot& above);

  // These three implement the methods of the same names in ProcedureKeys.
  [[nodiscard]] bool precompute(const Operation& operation);
  Outcome run(const Operation& operation);
  uint64_t fingerprint(const KeyRef& name);

  size_t operations() const { return operations_; }
  /// An estimate of the bytes that the writes add to log entries.
  size_t written_bytes() const;
  /// The writes to the copies, or else those to this partition's keys.
  std::vector<KeyChange> changes(bool of_copies) const;
  /// Makes the open batch depend on what was read in this partition.
  void commit_reads();
  /// Adds the writes to this partition's keys to the open batch. Call commit_reads() first.
  void commit_writes();

 private:
  struct OpenKey {
    KeyRef name;
    WorkingKey* shared = nullptr;  // null for a copy
    StagedKey base;
    StagedKey own;
    Dot above;                  // see StepReply
    uint64_t expired_ms = 0;    // see LockedKey
    size_t argument_bytes = 0;  // of the writes
    bool is_written = false;
  };

  OpenKey& opened(const KeyRef& key);
  uint64_t now_ms_for(const OpenKey& key) const;
  bool awaits_expiry(const Operation& operation, const OpenKey& key);
  StagingContext staging_for(const OpenKey& key) const;

  TermState& term_;
  LockOwner& locks_;
  MutationTime time_{0};
  uint64_t waits_until_us_ = 0;
  Now now_;
  std::unordered_map<std::string_view, OpenKey> keys_;  // by OpenKey::name
  std::vector<KeyHolder> requested_;
  std::optional<LargeOperation> precomputed_;  // the next operation
  size_t operations_ = 0;
  bool has_failed_ = false;
};

}  // namespace kindred

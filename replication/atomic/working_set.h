#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <vector>

#include "replication/atomic/effect_encoder.h"
#include "replication/atomic/key_checks.h"
#include "replication/atomic/key_lock.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"
#include "replication/types/staged_key.h"

namespace kindred {

/// A key in a leader's working set.
struct WorkingKey {
  enum class Phase : uint8_t { kUnloaded, kLoading, kReady, kFailed };

  KeyHolder name;
  Phase phase = Phase::kUnloaded;
  StagedKey current;        // includes all executed requests
  StagedKey base;           // while `is_in_batch`: the version before the open batch
  LogIndex logged_in = 0;   // the last entry with an effect on the key
  Dot unobserved_set;       // a SET from outside the log that no request has read yet
  uint64_t checked_us = 0;  // when its last check ended
  KeyLock lock;
  std::optional<Dot> prepared;  // the highest dot that the holder of the lock has prepared
  bool is_in_batch = false;
  bool is_stale = false;    // the store has changed outside the log since the key was loaded
  bool is_unsure = false;   // a majority is not known to hold what was loaded
  bool is_checked = false;  // it was reconciled with a majority just before it was loaded
  bool is_open = false;     // the holder of the lock is computing on a snapshot of it
  bool was_used = true;     // since the last eviction

  bool may_be_written() const { return is_in_batch || is_open || prepared; }
};

/// The keys that a leader is using, with the effects that its store does not show yet. It lives for
/// one term, and hands out a key only once that includes every acknowledged write.
class WorkingSet {
 public:
  enum class Use : uint8_t {
    kPlain,   // a GET or SET, from which nothing is derived
    kAtomic,  // the state must become as durable as the request's result
  };

  WorkingSet(LogContext& context, PartitionLog& log, KeyChecks::IsEligible has_promised);
  WorkingSet(const WorkingSet&) = delete;
  WorkingSet& operator=(const WorkingSet&) = delete;
  ~WorkingSet() { context_.key_checks.cancel(log_.partition()); }

  ActorId actor() const { return actor_; }
  /// The result is valid until the next tick(), or for as long as it is locked.
  WorkingKey& get(const KeyRef& key);
  /// Returns whether the key is ready or has failed to load. If not, the partition is woken when
  /// that may have changed.
  [[nodiscard]] bool make_ready(WorkingKey& key, Use use, Now now);
  /// The store has a logged effect that `key.current` lacks.
  void unload(WorkingKey& key) const;
  const WorkingKey* find(const KeyRef& key) const;
  /// Reconciles the stored key with a majority. `then` may be called within this call.
  void check(const KeyRef& key, KeyChecks::Then then, Now now);
  /// Whether the last check failed, and did so within the last request timeout.
  bool are_checks_failing(Now now) const { return now.mono_us < failing_until_us_; }
  void on_key_changed(const KeyRef& key);

  /// An atomic request of the open batch depends on the key.
  void note_read(WorkingKey& key);
  /// Call it before changing `key.current`.
  void note_write(WorkingKey& key);
  /// Whether a request of this term, or a committed entry that is remembered, has read the SET.
  bool has_observed(const Dot& set) const;
  /// Returns why a write of this size cannot be logged and stored, or kOk.
  OutcomeCode size_error(size_t bytes) const;
  /// Prepares seal(). Returns false while another thread encodes large effects; the partition is
  /// woken afterwards. From the first call until seal(), no request may execute.
  [[nodiscard]] bool encode_effects();
  bool is_sealing() const { return encoder_.has_value(); }
  /// Moves the effects and observed SETs of the open batch into `entry`, whose position is set.
  void seal(LogEntry* entry);

  /// Starts the Merkle exchanges that make checks of single keys unnecessary.
  void merge_partition(Now now);
  /// Evicts unused keys, unless so few are loaded that `queued` requests may be about to use them.
  void tick(Now now, size_t queued);
  bool is_writing_any(const std::function<bool(const KeyRef&)>& matches) const;
  bool empty() const { return keys_.empty(); }

 private:
  struct PeerMerge {
    bool is_running = false;
    bool is_done = false;
    uint64_t retry_at_us = 0;
  };

  WorkingKey* find_mutable(const KeyRef& key) { return const_cast<WorkingKey*>(find(key)); }
  bool has_unapplied_effects(const WorkingKey& key) const;
  void check_and_load(WorkingKey& key, Now now);
  void load(WorkingKey& key, Now now);
  void take_loaded(WorkingKey& key, LocalKeyState& held) const;
  bool is_last_written_here(const State& head) const;

  LogContext& context_;
  PartitionLog& log_;
  const KeyChecks::IsEligible has_promised_;
  const ActorId actor_;
  std::unordered_multimap<uint64_t, WorkingKey> keys_;  // by hash
  std::vector<WorkingKey*> batch_;
  std::optional<EffectEncoder> encoder_;  // of the batch that is being sealed
  std::vector<Dot> observed_sets_;        // by the open batch
  std::map<NodeId, PeerMerge> merges_;
  size_t merges_missing_;  // until the store includes that of a majority
  uint64_t evict_at_us_ = 0;
  uint64_t failing_until_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred

#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <unordered_map>
#include <vector>

#include "replication/atomic/key_checks.h"
#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"
#include "replication/types/staged_key.h"

namespace kindred {

/// A key in a leader's working set.
struct WorkingKey {
  enum class Phase : uint8_t { kLoading, kReady, kFailed };

  KeyHolder name;
  Phase phase = Phase::kLoading;
  StagedKey current;        // includes all executed requests
  StagedKey base;           // while `is_in_batch`: the version before the open batch
  LogIndex logged_in = 0;   // the last entry with an effect on the key
  Dot unobserved_set;       // a SET from outside the log that no request has read yet
  uint64_t checked_us = 0;  // when its last check ended
  bool is_in_batch = false;
  bool is_stale = false;    // the store has changed outside the log since the key was loaded
  bool is_unsure = false;   // a majority is not known to hold what was loaded
  bool is_checked = false;  // it was reconciled with a majority just before it was loaded
  bool is_locked = false;   // the running procedure has opened it
  bool was_used = true;     // since the last eviction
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
  /// Returns null if the key is not ready; the partition is woken when that may have changed. The
  /// key may have failed to load. It is valid until the next tick(), or for as long as it is
  /// locked.
  WorkingKey* acquire(const KeyRef& key, Use use, Now now);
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
  bool is_sealing() const { return effects_.has_value(); }
  /// Moves the effects and observed SETs of the open batch into `entry`, whose position is set.
  void seal(LogEntry* entry);

  /// Starts the Merkle exchanges that make checks of single keys unnecessary.
  void merge_partition(Now now);
  /// Evicts unused keys, unless so few are loaded that `queued` requests may be about to use them.
  void tick(Now now, size_t queued);
  bool is_writing_any(const std::function<bool(const KeyRef&)>& matches) const;
  bool empty() const { return keys_.empty(); }

 private:
  struct LargeEffect {
    size_t index = 0;  // in `effects_`
    uint64_t key_hash = 0;
    State state;
    Value record = {};
  };
  struct PeerMerge {
    bool is_running = false;
    bool is_done = false;
    uint64_t retry_at_us = 0;
  };

  WorkingKey* find_mutable(const KeyRef& key) { return const_cast<WorkingKey*>(find(key)); }
  bool has_unapplied_effects(const WorkingKey& key) const;
  void check_and_load(WorkingKey& key, Now now);
  void load(WorkingKey& key, Now now);
  void take_loaded(WorkingKey& key, HeldKey& held) const;
  void encode_in_background(std::vector<LargeEffect> effects, size_t bytes);
  bool is_last_written_here(const State& head) const;

  LogContext& context_;
  PartitionLog& log_;
  const KeyChecks::IsEligible has_promised_;
  const ActorId actor_;
  std::unordered_multimap<uint64_t, WorkingKey> keys_;  // by hash
  std::vector<WorkingKey*> batch_;
  std::optional<std::vector<KeyEffect>> effects_;  // of the batch that is being sealed
  bool is_encoding_ = false;
  std::vector<Dot> observed_sets_;  // by the open batch
  std::map<NodeId, PeerMerge> merges_;
  size_t merges_missing_;  // until the store includes that of a majority
  uint64_t evict_at_us_ = 0;
  uint64_t failing_until_us_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred

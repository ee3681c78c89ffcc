#pragma once

#include <map>
#include <optional>

#include <algorithm>
#include "replication/core/expiry/expiry_index.h"
#include "replication/core/group_logs.h"
#include "replication/core/hints/hint_tracker.h"
#include "replication/core/replicas/round_marks.h"
#include "replication/core/shard_metrics.h"
#include "replication/core/store/damaged_keys.h"
#include "replication/core/store/local_key_state.h"
#include "replication/core/store/storage_health.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/key_usage.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// Follows the keys of a shard for the purpose of eviction. The methods run on the shard's thread,
/// and must not start requests or store keys.
class KeyObserver {
 public:
  virtual void on_key_changed(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                              uint64_t now_ms) = 0;
  /// Returns the usage of a key that was last written at the cluster time `written_ms`.
  virtual KeyUsage usage_of(const KeyRef& key, uint64_t written_ms, uint64_t now_ms) const = 0;

 protected:
  ~KeyObserver() = default;
};

/// Loads and stores the keys of the local replicas. Each write also updates what is derived from
/// the keys: counts, Merkle trees and the expiry index.
class KeyStore {
 public:
  /// The components that this class uses. They must outlive it.
  struct Parts {
    const ShardConfig& config;
    const Topology& topology;
    const StorageHealth& storage;
    ShardPorts& ports;
    LargeRecordPorts& large;
    ShardMetrics& metrics;
    LocalReplicas& replicas;
    RoundMarks& round_marks;
    KeyChanges& key_changes;
    ExpiryIndex& expiries;
    FieldExpiryQueue& field_expiries;
    HintTracker& hints;
    GroupLogs* const& logs;
  };

  explicit KeyStore(const Parts& parts) : parts_(parts) {}

  /// Sets or clears the observer, which must stay valid while keys are stored.
  void set_observer(KeyObserver* observer) { observer_ = observer; }
  /// Completes the outcome of a read with op_flag::kWantUsage.
  void add_usage(const KeyRef& key, uint64_t now_ms, Outcome* read) const;
  /// Updates what is derived from a key. The commit functions do this themselves.
  void update_derived(const KeyRef& key, const KeyStats& before, const KeyStats& after, Now now);

  /// Encodes the state into a Value that owns its bytes.
  [[nodiscard]] Value encode_owned(const KeyRef& key, const State& state) {
    return Value::kept(parts_.ports.encode(key, state));
  }
  /// Decodes a record that a peer has sent. A corrupt one is counted in the metrics.
  [[nodiscard]] bool decode_received(const KeyRef& key, std::string_view record, State* state) {
    const bool ok = parts_.ports.decode(key, record, state);
    parts_.metrics.damaged_records_received += ok ? 0 : 1;
    return ok;
  }
  /// Loads a key without blocking and removes flushed versions. Returns kLoaded, kPending or
  /// kFailed. A corrupt record is quarantined and reported as kFailed. After kPending, use
  /// KeyLoads.
  [[nodiscard]] LoadStatus load(const KeyRef& key, LocalKeyState* held);
  /// Turns the stored record in `held->state` into the key's state, without reading pages. Returns
  /// kCorrupt for a malformed head, and kPending for a collection that a flush has deleted in part,
  /// which still needs LocalKeyState::without_flushed(). A hint is left unchanged.
  [[nodiscard]] LoadStatus open(const KeyRef& key, LocalKeyState* held);
  /// Like load(), for a single hint. Flushed versions are not removed.
  [[nodiscard]] LoadStatus load_hint(const KeyRef& hint, State* state) {
    return quarantine_if_corrupt(hint, parts_.ports.try_load(hint, state));
  }
  /// Quarantines the record and returns kFailed if `status` is kCorrupt. Otherwise returns `status`
  /// unchanged.
  [[nodiscard]] LoadStatus quarantine_if_corrupt(const KeyRef& key, LoadStatus status) {
    if (status == LoadStatus::kCorrupt) {
      quarantine(key);
      return LoadStatus::kFailed;
    }
    return status;
  }
  /// Loads the key and returns true if that is possible without blocking. Unlike load(), it never
  /// quarantines a record.
  [[nodiscard]] bool peek(const KeyRef& key, LocalKeyState* held);

  /// Returns a key that was found packed although it should be paged, or paged with
  /// flushed elements. Loading such a key is slow until it has been rewritten.
  [[nodiscard]] std::optional<KeyHolder> key_to_rewrite() const;
  void cancel_rewrite(uint64_t key_hash) { to_rewrite_.erase(key_hash); }
  bool has_keys_to_rewrite() const { return !to_rewrite_.empty(); }

  /// Stores `record` and updates the key counts and Merkle tree. `before` and `after` summarise the
  /// old and new states.
  [[nodiscard]] StoreStatus commit(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                                   std::string_view record, Durability durability, StoreToken token,
                                   Now now);
  /// Like commit(), but encodes the state first, on a background thread if it is large. A large
  /// collection is paged, either now or, if that takes long, by a later rewrite.
  [[nodiscard]] StoreStatus commit_state(const KeyRef& key, const KeyStats& before,
                                         const State& after, Durability durability,
                                         StoreToken token, Now now);
  bool is_slow_to_encode(const KeyRef& key, const State& state) const {
    return std::ranges::any_of(
               state.siblings,
               [](const Sibling& sibling) { return sibling.value.size() >= kLargeValueBytes; }) &&
           parts_.large.is_slow_to_encode(key, state);
  }
  /// Like commit(). Unless `write` has a new file, it must derive from the key's current state.
  [[nodiscard]] StoreStatus commit_prepared(const KeyRef& key, const KeyStats& before,
                                            PreparedWrite& write, Durability durability,
                                            StoreToken token, Now now);
  [[nodiscard]] PreparedWrite::Context write_context();
  bool should_page(const State& state) const {
    return has_elements(state) && types::Collection::should_page(state, parts_.config.paging);
  }

  /// Returns true if committed log entries for the key cannot be applied because storage refuses
  /// writes. A read must then add them with GroupLogs::merge_stranded().
  bool is_stranded(const KeyRef& key) const {
    return !parts_.storage.accepts_writes() && parts_.logs->merge_stranded(key, nullptr);
  }
  /// Returns the error that prevents writing a record of this size, or kOk.
  OutcomeCode size_error(size_t bytes) const {
    return bytes < kLargeValueBytes  ? OutcomeCode::kOk
           : bytes > kRecordBytesMax ? OutcomeCode::kRecordTooLarge
           : parts_.large.has_space_for(bytes, /*is_committed=*/false)
               ? OutcomeCode::kOk
               : OutcomeCode::kNoSpaceForRecord;
  }
  /// Handles a pending store that has failed. The replica or hint gives up its writer id (actor),
  /// because later writes under that id would imply that the lost one is stored.
  void note_failed_store(const KeyRef& key);
  /// Handles a corrupt record. A hint is set aside at once. Otherwise the replica has lost data and
  /// is copied again from the others, and loads of the key fail until discard() is called.
  void quarantine(const KeyRef& key);
  /// Sets a damaged key aside, so that it reads as never written. Returns false if the loss cannot
  /// be stored, in which case the key stays.
  [[nodiscard]] bool discard(const KeyRef& key);
  DamagedKeys& damage() { return damage_; }

 private:
  LoadStatus try_load(const KeyRef& key, LocalKeyState* held);
  LoadStatus open_head(const KeyRef& key, LocalKeyState* held);
  void request_rewrite(const KeyRef& key);
  StoreStatus commit_packed(const KeyRef& key, const KeyStats& before, const State& after,
                            Durability durability, StoreToken token, Now now);

  /// Implements the commit functions. `store(key)` passes the record to the storage engine.
  template <typename Store>
  StoreStatus commit_by(const KeyRef& requested, const KeyStats& before, const KeyStats& after,
                        size_t bytes, StoreToken token, Now now, Store store);

  const Parts parts_;
  KeyObserver* observer_ = nullptr;
  DamagedKeys damage_;
  std::map<uint64_t, KeyHolder> to_rewrite_;  // Keyed by key hash.
};

}  // namespace kindred::core

#pragma once

#include <algorithm>
#include "replication/core/expiry/expiry_index.h"
#include "replication/core/hints/hint_tracker.h"
#include "replication/core/partition_logs.h"
#include "replication/core/replicas/round_marks.h"
#include "replication/core/shard_metrics.h"
#include "replication/core/store/local_key_state.h"
#include "replication/core/store/storage_health.h"
#include "replication/core/waiting/awaited_keys.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// Loads and stores the keys of the local replicas. Each write also updates what is derived from
/// the keys: counts, Merkle trees, the expiry index and the cache of large collections.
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
    LargeKeys& large_keys;
    AwaitedKeys& awaited;
    ExpiryIndex& expiries;
    HintTracker& hints;
    PartitionLogs* const& logs;
  };

  explicit KeyStore(const Parts& parts) : parts_(parts) {}

  /// Encodes the state into a Value that owns its bytes.
  [[nodiscard]] Value encode_owned(const KeyRef& key, const State& state) {
    return Value::kept(parts_.ports.encode(key, state));
  }
  /// Loads a key without blocking and removes flushed versions. Returns kLoaded, kPending or
  /// kFailed. A corrupt record is quarantined and reported as kFailed.
  [[nodiscard]] LoadStatus load(const KeyRef& key, State* state);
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
  [[nodiscard]] bool peek(const KeyRef& key, State* state);
  /// Caches a loaded state if it is a large collection. Returns the cached collection, or null.
  types::Collection* cache_if_large(const KeyRef& key, const State& state);
  /// Evicts large collections that exceed the cache limits, and frees huge ones on a background
  /// thread.
  void trim_large_keys();
  /// Stores `record` and updates the key counts and Merkle tree. `before` and `after` summarise the
  /// old and new states.
  [[nodiscard]] StoreStatus commit(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                                   std::string_view record, Durability durability, StoreToken token,
                                   Now now);
  /// Like commit(), but encodes the state first, on a background thread if it is large.
  [[nodiscard]] StoreStatus commit_state(const KeyRef& key, const KeyStats& before,
                                         const State& after, Durability durability,
                                         StoreToken token, Now now);
  bool is_slow_to_encode(const KeyRef& key, const State& state) const {
    return std::ranges::any_of(
               state.siblings,
               [](const Sibling& sibling) { return sibling.value.size() >= kLargeValueBytes; }) &&
           parts_.large.is_slow_to_encode(key, state);
  }
  /// Merges a delta into a large collection and stores the result. The collection's version vector
  /// is raised to `dot`. The call may invalidate `collection`.
  [[nodiscard]] StoreStatus commit_change(const KeyRef& key, types::Collection& collection,
                                          const State& change, const Dot& dot,
                                          Durability durability, StoreToken token, Now now);
  /// Replaces a large collection with `after`, storing only the differences if there are few
  /// enough. The call may invalidate `collection`.
  [[nodiscard]] StoreStatus commit_collection(const KeyRef& key, types::Collection& collection,
                                              types::Collection after, Durability durability,
                                              StoreToken token, Now now);
  /// Replaces the key's stored state with the entire collection `after`, and caches it if it is
  /// huge.
  [[nodiscard]] StoreStatus commit_huge(const KeyRef& key, const KeyStats& before,
                                        types::Collection after, Durability durability,
                                        StoreToken token, Now now);
  /// Returns true if committed log entries for the key cannot be applied because storage refuses
  /// writes. A read must then add them with PartitionLogs::merge_stranded().
  bool is_stranded(const KeyRef& key) const {
    return !parts_.storage.accepts_writes() && parts_.logs->merge_stranded(key, nullptr);
  }
  /// Returns the error that prevents writing a record of this size, or kOk.
  OutcomeCode size_error(size_t bytes) const {
    return bytes < kLargeValueBytes            ? OutcomeCode::kOk
           : bytes > kRecordBytesMax           ? OutcomeCode::kRecordTooLarge
           : parts_.large.has_space_for(bytes) ? OutcomeCode::kOk
                                               : OutcomeCode::kNoSpaceForRecord;
  }
  /// Quarantines a corrupt record. Unless the record is a hint, its replica has lost data and
  /// is copied again from the other replicas.
  void quarantine(const KeyRef& key);

 private:
  LoadStatus try_load(const KeyRef& key, State* state);

  /// Implements the commit functions. `store(key)` passes the record to the storage engine.
  template <typename Store>
  StoreStatus commit_by(const KeyRef& requested, const KeyStats& before, const KeyStats& after,
                        size_t bytes, StoreToken token, Now now, Store store);
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   StoreToken token, Now now);
  /// Stores a delta of a large collection. `change()` modifies the collection and returns the added
  /// and removed elements.
  template <typename Change>
  StoreStatus amend_by(const KeyRef& requested, types::Collection& collection,
                       Durability durability, StoreToken token, Now now, Change change);

  const Parts parts_;
};

}  // namespace kindred::core

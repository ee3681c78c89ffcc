#pragma once

#include <algorithm>
#include "replication/causal/clock.h"
#include "replication/core/replicas/local_replicas.h"
#include "replication/core/shard_metrics.h"
#include "replication/core/store/storage_health.h"

namespace kindred::core {

/// Decodes the progress of one layer's partition from the record that RoundMarks::save() stores.
RoundMark stored_round_mark(const State& state, const KeyPartitions& partitions, uint32_t layer);

/// Tracks and persists each replica's progress (its RoundMark) in the cleanup rounds that remove
/// tombstones (docs/design/repair.md).
class RoundMarks {
 public:
  /// The components that this class uses. They must outlive it.
  struct Parts {
    const ShardConfig& config;
    const Topology& topology;
    const StorageHealth& storage;
    ShardPorts& ports;
    ShardMetrics& metrics;
    LocalReplicas& replicas;
    const uint64_t& now_ms;
  };

  explicit RoundMarks(const Parts& parts) : parts_(parts) {}

  /// Returns the tombstone cleanup progress to send with states from the local replica. Receivers
  /// use it to reject states that could bring deleted data back.
  Rounds rounds(uint16_t partition) const {
    const RoundMark& mark = parts_.replicas.at(partition).mark;
    return {mark.round, std::max(mark.clean, mark.round)};
  }
  /// Returns the tombstone cleanup round that an incoming state must be up to date with
  /// (Rounds::clean) before it may be merged into the local replica or hint.
  Round required_round(const KeyRef& key) const {
    const RoundMark& mark = parts_.replicas.at(key.partition).mark;
    return key.hint_for != 0 ? mark.hint_round_min : mark.round;
  }
  /// Handles a peer's report that the tombstone cleanup round `agreed` was committed. If the local
  /// data is up to date with that round, the replica records it as committed. Otherwise the replica
  /// may hold deleted data, so it is emptied and bootstrapped again.
  void observe_commit(uint16_t partition, Round agreed);
  /// Persists the partition's tombstone cleanup progress, raising each stored field to at least its
  /// value in `mark`. Callers must not rely on the new values until the write completes.
  [[nodiscard]] StoreStatus save(uint16_t partition, const RoundMark& mark, StoreToken token);
  /// Like the other overload, for progress that is learned or made again if the write is lost. A
  /// failure is only counted.
  void save(uint16_t partition, const RoundMark& mark);
  /// Restores at startup what save() stored, for all partitions that cover the same hash slots
  /// as `partition`.
  void restore(uint16_t partition, const State& state);
  /// Resets the replica's tombstone cleanup progress after storage lost an acknowledged write,
  /// which may have been a deletion. The replica is emptied when it next learns of a committed
  /// cleanup round.
  void reset_after_loss(uint16_t partition);
  void withdraw_vote(uint16_t partition);
  /// Returns false for a tombstone cleanup round whose timestamp is far in the future. Healthy
  /// replicas that accepted it would conclude that they had missed a round and erase their data.
  bool is_credible(Round round) const;
  /// Resets the partition's tombstone cleanup progress, so that a future replica on this node does
  /// not inherit it.
  void forget(uint16_t partition);
  /// Returns true if the last tombstone cleanup round agreed to remove exactly this state.
  bool is_reaped(const KeyRef& key, const State& state) const {
    return !parts_.replicas.at(key.partition).reaped.empty() && is_reaped(key, tree_digest(state));
  }
  bool is_reaped(const KeyRef& key, Digest digest) const {
    return std::ranges::binary_search(parts_.replicas.at(key.partition).reaped,
                                      std::pair(key.hash, digest));
  }

  /// Returns the timestamp of the partition's latest tombstone cleanup round or of the last flush,
  /// whichever is higher. New writes must exceed it, or they could be discarded as old data.
  Stamp stamp_floor(uint16_t partition) const;
  /// Persists that a bootstrapping replica lacks records, so that the bootstrap resumes after a
  /// crash. Call this before removing records. Returns false if the storage engine refuses.
  [[nodiscard]] bool store_loss(uint16_t partition);
  /// Sets LocalReplica::oldest_missed_ms, and stores it if it has changed.
  void save_oldest_missed(uint16_t partition, uint64_t time_ms);
  /// Sets and stores LocalReplica::scrubbed_ms.
  void save_scrubbed(uint16_t partition, uint64_t time_ms);

 private:
  bool persist(uint16_t partition);
  void persist_if_complete(uint16_t partition);
  [[nodiscard]] StoreStatus persist(uint16_t partition, StoreToken token);
  void install(uint16_t partition, const RoundMark& mark, bool is_unsynced);
  void start_emptying(uint16_t partition, Round agreed);

  const Parts parts_;
};

}  // namespace kindred::core

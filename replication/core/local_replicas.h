#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/causal/state.h"
#include "replication/core/live_count.h"
#include "replication/core/replica_tree.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"

namespace kindred {

/// The state of this node's replica of a partition (docs/design/requests.md).
enum class ReplicaState : uint8_t {
  kNone,  // This node has no replica of the partition.
  /// The replica is bootstrapping. It stores writes, but neither counts towards quorums nor
  /// coordinates requests.
  kBootstrapping,
  /// The partition is moving to this node. The replica counts towards the new replicas' write
  /// quorum, but serves no requests yet.
  kArriving,
  /// The replica is fully bootstrapped. It serves requests if this node is in the active preference
  /// list.
  kBootstrapped,
  /// The partition has moved away. The replica serves nothing and is erased once all current
  /// replicas have its data.
  kHandingOff,
};

/// The progress of a sweep, which scans a replica to erase flushed records and recount keys. A key
/// that is written before the sweep reaches it has already been counted, so it is recorded here and
/// skipped. Keys are identified by hash, so a collision may skip an unchanged key.
struct SweepProgress {
  DatabaseSet recounted_databases =
      0;  // The databases whose key counts were reset when the sweep started.
  bool has_begun = false;
  uint16_t slot = 0;  // `slot`, `hash` and `key` identify the last record that was swept.
  uint64_t hash = 0;
  std::string key;
  std::unordered_set<uint64_t> written;

  bool is_ahead(const KeyRef& other) const;
  /// Records a write. Returns true if the sweep has not reached the key and this is its first write
  /// since the sweep started.
  bool note_written(const KeyRef& other);
};

/// This node's progress in a partition's reap rounds, in which the replicas agree to remove
/// tombstones (docs/design/reaping.md). Data is "clean for" a round if it contains no deleted
/// version whose tombstone was removed in that round or earlier. The mark is stored with the
/// records, and its numbers only increase unless the replica loses data.
struct RoundMark {
  /// The last committed tombstone cleanup round. The replica rejects incoming states that are not
  /// up to date with it, because they could bring deleted data back.
  Round round = 0;
  /// The cleanup round that the replica's own data is up to date with: it holds no deleted version
  /// whose tombstone that round or an earlier one removes.
  Round clean = 0;
  Round bar = 0;  // Incoming hints that are labelled with an earlier cleanup round are rejected.
  /// The cleanup round with which hints created on this node are labelled. At least one replica has
  /// voted for that round.
  Round begins = 0;
};

/// This node's replica of one partition. The fields that every request reads come first, so that
/// they share a cache line.
struct alignas(64) LocalReplica {
  ReplicaState state = ReplicaState::kNone;
  /// True if the replica is fully bootstrapped but must still merge from its peers, because the
  /// partition is moving to fewer replicas and smaller read quorums.
  bool catches_up = false;
  /// True if the replica lost records and has not been bootstrapped since. The flag is stored with
  /// the RoundMark.
  bool lacks_records = false;
  ActorId actor = 0;
  RoundMark mark;
  /// An estimate of the 99th percentile read latency, which decides when a read is hedged.
  double read_p99_us = 1000;
  std::optional<SweepProgress> sweep;  // Set while a sweep of this replica is scheduled or running.
  ReplicaKeyCounts count;
  ReplicaTree tree;
  RoundMark saved_mark;  // The value of `mark` that was last passed to the storage engine.
  /// If false, the replica must learn the current tombstone cleanup round from a peer before it
  /// accepts data.
  bool knows_round = false;
  /// The tombstone cleanup round that the replica missed, or 0. If set, the replica may hold
  /// deleted data and is being emptied.
  Round empties_to = 0;
  /// The sorted key hashes and digests of the states that the last tombstone cleanup round removed.
  std::vector<std::pair<uint64_t, Digest>> reaped;
  /// Tombstone cleanup is postponed until this time, because it would restart a long transfer of a
  /// large collection that is in progress.
  uint64_t pulls_until_us = 0;
};

/// The replicas of one shard, indexed by partition. The partitions of other shards have the state
/// kNone.
class LocalReplicas {
 public:
  void resize(uint32_t partitions) { copies_.resize(partitions); }
  uint32_t size() const { return static_cast<uint32_t>(copies_.size()); }
  LocalReplica& at(uint16_t partition) { return copies_[partition]; }
  const LocalReplica& at(uint16_t partition) const { return copies_[partition]; }
  uint32_t count(ReplicaState state) const;
  /// Prefetches the memory that note_change() will access.
  void expect_change(const KeyRef& key) const {
    const LocalReplica& copy = at(key.partition);
    __builtin_prefetch(&copy.count, 1);
    copy.tree.prefetch({key.slot, key.hash});
  }
  /// Updates the replica's key counts and Merkle tree after a key has changed.
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   uint64_t now_ms);

 private:
  std::vector<LocalReplica> copies_;
};

}  // namespace kindred

#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <numeric>
#include <optional>
#include <span>
#include <unordered_set>
#include <utility>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/causal/state.h"
#include "replication/core/replicas/live_count.h"
#include "replication/core/replicas/replica_tree.h"
#include "replication/core/store/key_changes.h"
#include "replication/core/store/size_ranking.h"
#include "replication/core/topology.h"
#include "replication/ports/key_cursor.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"

namespace kindred::core {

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
  /// The databases whose key counts were reset when the sweep started.
  DatabaseSet recounted_databases = {};
  /// Those of them that were empty at that point. The counts of the others are too low.
  DatabaseSet empty_databases = {};
  std::optional<KeyHolder> last = {};  // The last record that was swept.
  std::unordered_set<uint64_t> written = {};
  bool must_repeat = false;  // True if an obsolete record could not be erased.

  bool is_ahead(const KeyRef& other) const { return !last || is_stored_before(last->ref(), other); }
  /// Records a write. Returns true if the sweep has not reached the key and this is its first write
  /// since the sweep started.
  bool note_written(const KeyRef& other) {
    return is_ahead(other) && written.insert(other.hash).second;
  }
};

/// This node's progress in a partition's reap rounds, in which the replicas agree to remove
/// tombstones (docs/design/repair.md). Data is "clean for" a round if it contains no deleted
/// version whose tombstone was removed in that round or earlier. This struct is stored with the
/// records, and its numbers only increase unless the replica loses data.
struct RoundMark {
  /// The last committed tombstone cleanup round. The replica rejects incoming states that are not
  /// up to date with it, because they could bring deleted data back.
  Round round = 0;
  /// The cleanup round that the replica's own data is up to date with: it holds no deleted version
  /// whose tombstone that round or an earlier one removes.
  Round clean = 0;
  /// Incoming hints that are labelled with an earlier cleanup round are rejected.
  Round hint_round_min = 0;
  /// The cleanup round with which hints created on this node are labelled. At least one replica has
  /// voted for that round.
  Round new_hint_round = 0;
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
  /// False if the startup skipped the replica's records and the background scan has not read them
  /// all yet. `count` is then too low and `tree` is not exact.
  bool is_counted = true;
  /// True if `count` may be as wrong as a tree that is not exact. Its rebuild then recounts.
  bool must_recount = false;
  ActorId actor = 0;
  RoundMark mark;
  /// An estimate of the 99th percentile read latency, which decides when a read is hedged.
  double read_p99_us = 1000;
  uint64_t changed_ms = 0;  // The cluster time at which a key last changed.
  Stamp newest = 0;         // The highest timestamp that has been stored since the startup.
  std::optional<SweepProgress> sweep;  // Set while a sweep of this replica is scheduled or running.
  ReplicaKeyCounts count;
  ReplicaTree tree;
  RoundMark saved_mark;  // The value of `mark` that was last passed to the storage engine.
  /// If false, the replica must learn the current tombstone cleanup round from a peer before it
  /// accepts data.
  bool knows_round = false;
  /// The tombstone cleanup round that the replica missed, or 0. If set, the replica may hold
  /// deleted data and is being emptied.
  Round missed_round = 0;
  /// The epoch whose replicas have all confirmed the keys of this former replica. It may be erased
  /// for as long as that epoch lasts.
  std::optional<Epoch> handed_off_in;
  /// The sorted key hashes and digests of the states that the last tombstone cleanup round removed.
  std::vector<std::pair<uint64_t, Digest>> reaped;
  /// Tombstone cleanup is postponed until this time, because it would restart a long transfer of a
  /// large collection that is in progress.
  uint64_t pulls_until_us = 0;
  /// The cluster time of the oldest write that a remote site has missed, or 0. It is stored with
  /// the RoundMark.
  uint64_t oldest_missed_ms = 0;
  uint64_t restored_missed_ms = 0;  // That time as found at startup, until SiteRepair takes it.
  /// The cluster time at which the last complete scrub began, or 0. It is stored with the
  /// RoundMark.
  uint64_t scrubbed_ms = 0;
  uint64_t damage_repairs = 0;  // The damaged keys that were repaired since the startup.

  /// Returns true if the cluster configuration assigns the partition to this node.
  bool is_assigned() const {
    return state != ReplicaState::kNone && state != ReplicaState::kHandingOff;
  }
};

/// Returns the next writer id (actor) for a replica that needs a new one but has lost no data. The
/// id is derived from the old one, so writes in progress can recognise it and continue. After a
/// data loss, the new id is random and those writes fail. The result is 0 only if `actor` is 0.
constexpr ActorId successor_of(ActorId actor) {
  // The 48 random bits step through all of their nonzero values before any value repeats.
  constexpr int kToLowBits = std::countl_zero(kActorNodeBits);
  constexpr uint64_t kPeriod = std::rotl(~kActorNodeBits, kToLowBits);
  constexpr uint64_t kStep = uint64_t{1} << 31;
  static_assert(std::gcd(kStep, kPeriod) == 1);
  const uint64_t bits = std::rotl(actor, kToLowBits) & kPeriod;
  const uint64_t next = actor == 0 ? 0 : (bits + kStep - 1) % kPeriod + 1;
  return make_actor(actor, std::rotr(next, kToLowBits));
}

/// Returns false if a writer whose id is now `current` may have lost what it stored as `earlier`.
constexpr bool has_kept_writes(ActorId current, ActorId earlier) {
  // Each epoch of a key migration takes one step, and no write lasts for this many epochs.
  constexpr int kStepsMax = 256;
  for (int step = 0; step < kStepsMax && earlier != current; ++step) {
    earlier = successor_of(earlier);
  }
  return earlier == current;
}

/// The keys that are neither deleted nor expired, and their size according to live_bytes_of().
struct LiveData {
  uint64_t keys = 0;
  uint64_t bytes = 0;
};

/// One replica's number of live keys in a database, with the means to tell whether it lags.
struct ReplicaCount {
  uint16_t partition = 0;
  uint64_t keys = 0;
  /// The root hash of the Merkle tree, or nothing if the tree is being rebuilt.
  std::optional<uint64_t> root = {};
  std::vector<uint64_t> earlier_roots = {};

  /// Returns whether this replica is known to hold every write that `other` holds.
  bool includes(const ReplicaCount& other) const {
    return root && other.root &&
           (*other.root == 0 || other.root == root ||
            std::ranges::contains(earlier_roots, *other.root));
  }
  static void fields(auto& io, auto& self) {
    io.varint(self.partition, self.keys);
    io(self.root, self.earlier_roots);
  }
};

/// The replicas of one shard, indexed by partition. The partitions of other shards have the state
/// kNone.
class LocalReplicas {
 public:
  LocalReplicas(const ShardConfig& config, const Topology& topology, ShardPorts& ports,
                KeyChanges& key_changes)
      : config_(config), topology_(topology), ports_(ports), key_changes_(key_changes) {}

  void resize(uint32_t partitions) { replicas_.resize(partitions); }
  uint32_t size() const { return static_cast<uint32_t>(replicas_.size()); }
  LocalReplica& at(uint16_t partition) { return replicas_[partition]; }
  const LocalReplica& at(uint16_t partition) const { return replicas_[partition]; }
  uint32_t count(ReplicaState state) const;
  /// Returns the number of replicas whose keys have not been counted since the startup.
  uint32_t uncounted() const;
  /// Sums up the replicas that are assigned to this node.
  LiveData live_data(uint64_t now_ms);
  /// Returns nullopt unless the partition's replica serves requests and its counts are complete.
  std::optional<LiveData> live_data_of(uint16_t partition, uint64_t now_ms);
  /// Counts a database's live keys in a partition. Returns nullopt if the replica is incomplete,
  /// does not serve requests or is being counted, or if a key migration is copying those keys.
  std::optional<ReplicaCount> count_live_keys(DatabaseId database, uint16_t partition,
                                              uint64_t now_ms);
  SizeRanking& size_ranking() { return size_ranking_; }
  /// Prefetches the memory that note_change() will access.
  void expect_change(const KeyRef& key) const {
    const LocalReplica& replica = at(key.partition);
    __builtin_prefetch(&replica.count, 1);
    replica.tree.prefetch({key.slot, key.hash});
  }
  /// Updates the replica's key counts and Merkle tree, and the size ranking, after a key has
  /// changed.
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   uint64_t now_ms);

  /// Returns true if the local replica may coordinate requests and answer reads.
  bool serves(uint16_t partition) const {
    return at(partition).state == ReplicaState::kBootstrapped &&
           topology_.is_served_here(partition);
  }
  /// Returns the maximum Merkle tree depth at which all of the node's trees fit their memory limit.
  uint8_t tree_level_max() const { return tree_level_max_; }

  /// Initialises the replica of a new partition from the partition `around`, from which it was
  /// split.
  void split(uint16_t partition, uint16_t around);

  // The next functions request scans by the maintenance::TreeKeeper.

  /// Rebuilds a Merkle tree and key counts that may no longer match the replica's records.
  void invalidate_tree(uint16_t partition);
  /// Sweeps a replica that was found to hold obsolete records, without recounting it.
  void sweep(uint16_t partition);
  /// Sweeps and recounts a replica whose count was wrong or whose keys partly moved to another
  /// partition.
  void recount(uint16_t partition) { recount(partition, kAllDatabases, {}); }
  /// Sweeps all replicas after a flush or a key migration, and recounts the keys of `databases`.
  /// `flushed` holds those of them that have just been emptied.
  void sweep_all(DatabaseSet databases, DatabaseSet flushed, uint64_t now_ms);

  /// Returns a random writer id for this node.
  ActorId new_actor() { return make_actor(topology_.self(), ports_.random()); }
  /// Called after a possible data loss. Gives new writer ids (actors) to all local replicas that
  /// cover the partition's hash slots. Their writes in progress fail with an unknown outcome.
  void retire_actor(uint16_t partition);
  /// Handles the loss of acknowledged writes. The replica gets a new writer id (actor) and, if it
  /// has peers, copies its data from them again.
  void lose_writes(uint16_t partition);
  /// Updates a replica's state to match a new cluster configuration (see Shard::set_cluster()).
  /// `is_first` is true for the first configuration after startup. Returns true if the state
  /// changed.
  [[nodiscard]] bool update_state(uint16_t partition, bool is_first, Epoch epoch_before,
                                  ReplicaState initial_replica_state);
  /// Recomputes tree_level_max() after the cluster configuration has changed.
  void refresh_tree_level();

  /// Call this after changing a replica's `state`, `actor`, `missed_round` or `handed_off_in`.
  void note_role_change() { ++role_changes_; }
  /// Returns a counter of those calls, so that a summary of many replicas can be cached.
  uint64_t role_changes() const { return role_changes_; }
  /// Calls `visit(partition)` for all partitions if that counter differs from `*seen`, which is
  /// updated. Background work finds the replicas that need it in this way.
  void visit_after_role_change(uint64_t* seen, const auto& visit) const {
    if (std::exchange(*seen, role_changes_) != role_changes_) {
      for (uint32_t partition = 0; partition < size(); ++partition) {
        visit(static_cast<uint16_t>(partition));
      }
    }
  }

  /// True if a replica may need a sweep or a rebuild of its Merkle tree. The TreeKeeper clears it.
  bool may_need_tree_rebuild = true;

 private:
  void recount(uint16_t partition, DatabaseSet databases, DatabaseSet empty);
  void note_round_known(LocalReplica& replica, bool is_first, ReplicaState before);

  const ShardConfig& config_;
  const Topology& topology_;
  ShardPorts& ports_;
  KeyChanges& key_changes_;
  uint8_t tree_level_max_ = entropy::MerkleTree::kLevelMin;
  uint64_t role_changes_ = 1;
  std::vector<LocalReplica> replicas_;
  SizeRanking size_ranking_;
};

}  // namespace kindred::core

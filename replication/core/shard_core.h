#pragma once

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <boost/container/flat_set.hpp>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/causal/bug_bank.h"
#include "replication/causal/clock.h"
#include "replication/core/awaited_keys.h"
#include "replication/core/dead_records.h"
#include "replication/core/expiry_index.h"
#include "replication/core/key_changes.h"
#include "replication/core/large_keys.h"
#include "replication/core/local_key_state.h"
#include "replication/core/local_replicas.h"
#include "replication/core/op_table.h"
#include "replication/core/partition_logs.h"
#include "replication/core/replica_notifications.h"
#include "replication/core/unresponsive_peers.h"
#include "replication/core/woken_retries.h"
#include "replication/entropy/budget.h"
#include "replication/hints/hint_reader.h"
#include "replication/hints/hint_tracker.h"
#include "replication/membership/cluster.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/quorum/quorum.h"
#include "replication/types/difference.h"

namespace kindred {

/// The delay before a retry when two nodes have different versions (epochs) of the cluster
/// configuration. It gives the outdated node time to fetch the new one.
inline constexpr uint64_t kEpochRetryUs = 10'000;

struct ShardConfig {
  /// The shard's number, which is encoded in the top byte of its message ids and storage tokens.
  uint8_t shard_index = 0;
  uint8_t shard_count = 1;  // The number of shards. Partition p belongs to shard p % shard_count.
  /// The seed for message ids. It differs for each process start and is read only once.
  uint64_t id_seed = 0;
  QuorumDefaults quorum;
  /// The default durability of writes. It must not exceed what the storage engine supports.
  Durability durability = Durability::kSynced;
  bool engine_can_sync = true;
  uint32_t request_timeout_ms = 1000;
  uint32_t siblings_max = 100;
  uint64_t value_bytes_max = 512ULL << 20;
  /// The limit on requests in progress. Further requests fail with kOverloaded.
  uint32_t operations_max = 100'000;
  /// The limit on the total size of the shard's hints. Further hints are refused.
  uint64_t hint_bytes_max = 1ULL << 30;
  /// The rate limit for hint delivery, shared by all shards.
  uint64_t hint_bytes_per_s = 16ULL << 20;
  /// The rate limit for all background work, shared by all shards.
  uint64_t background_bytes_per_s = 64ULL << 20;
  /// The client latency above which background work slows down (see BudgetLimits).
  uint64_t background_p99_target_us = 0;
  /// The age after which a hint may be dropped without reaching its target.
  uint64_t hint_ttl_ms = 10'800'000;
  uint64_t tombstone_grace_ms = 86'400'000;  // The minimum age at which a tombstone is removed.
  size_t tree_bytes_max = 64U << 20;  // The memory limit for Merkle trees, shared by all shards.
  /// The assumed maximum error of a node's cluster clock while clocks are synchronised.
  uint32_t clock_error_ms = 10;
  /// A collection with at least this many elements is cached in memory, and is replicated and
  /// stored as deltas.
  size_t large_elements_min = kManyElements;
  size_t large_bytes_max = size_t{256} << 20;  // The memory limit for cached large collections.
  /// The separate memory limit for cached huge collections (kHugeElements).
  size_t huge_bytes_max = size_t{1} << 30;
  DifferenceLimits difference_limits;
  /// If only one replica of a collection with at least this many elements is reachable, its hints
  /// are deltas instead of full states.
  size_t hinted_changes_min = 4096;
  /// The memory limit of the ExpiryIndex. It is read only at startup.
  size_t expiry_bytes_max = size_t{64} << 20;
};

/// The counters of one shard. INFO reports their sums over all shards.
struct ShardMetrics {
  uint64_t coordinated_reads = 0;
  uint64_t coordinated_writes = 0;
  uint64_t forwarded_requests = 0;
  uint64_t led_partitions = 0;       // The number of partitions that this shard currently leads.
  uint64_t leader_elections = 0;     // Leader elections won by this node.
  uint64_t leader_requests = 0;      // Requests that this shard executed as leader.
  uint64_t leader_entries = 0;       // Log entries that this shard committed as leader.
  uint64_t leader_retries = 0;       // Requests resent after a leader change or a lost message.
  uint64_t leaderless_requests = 0;  // Requests that proceeded without a leader.
  /// Cross-partition transactions committed by this coordinator, including read-only ones.
  uint64_t cross_partition_commits = 0;
  /// Transactions restarted after a conflict or a participant's failover.
  uint64_t transaction_restarts = 0;
  /// The transactions currently prepared, counted once in each partition that this shard leads.
  uint64_t prepared_transactions = 0;
  /// The prepared transactions that currently cannot reach their coordinator.
  uint64_t in_doubt_transactions = 0;
  uint64_t catch_ups = 0;  // Completed synchronisations of a large collection with another replica.
  uint64_t catch_up_bytes = 0;  // Bytes sent and received to synchronise large collections.
  uint64_t read_repairs = 0;
  /// Read repairs skipped because they were duplicates or exceeded the bandwidth budget.
  uint64_t read_repairs_left = 0;
  uint64_t quorum_failures = 0;
  uint64_t restamped_writes = 0;
  uint64_t hedged_reads = 0;
  uint64_t overload_refusals = 0;
  uint64_t conflicts_seen = 0;  // Reads that found more than one sibling.
  /// Reads that returned one value although the key had other live siblings.
  uint64_t conflicts_hidden = 0;
  uint64_t stale_reads = 0;  // Reads that found differences between replicas.
  uint64_t quarantined_records = 0;
  uint64_t damaged_records_received = 0;
  uint64_t storage_failures = 0;
  uint64_t filled_copies = 0;
  uint64_t exchanges = 0;  // Completed anti-entropy exchanges.
  uint64_t failed_exchanges = 0;
  uint64_t exchanged_keys = 0;    // Keys compared by anti-entropy.
  uint64_t exchange_repairs = 0;  // Keys that anti-entropy repaired.
  uint64_t exchanged_bytes = 0;
  /// The duration of the last anti-entropy cycle in which no exchange failed.
  uint64_t last_full_cycle_ms = 0;
  uint64_t departed_copies = 0;
  uint64_t reap_rounds = 0;  // Committed tombstone cleanup rounds that this shard coordinated.
  uint64_t reaped_keys = 0;  // Tombstones and expired keys removed from this shard's replicas.
  uint64_t pruned_keys = 0;  // Keys from whose version vectors obsolete entries were removed.
  /// Replicas whose Merkle trees and key counts were restored after a clean shutdown.
  uint64_t restored_copies = 0;
  uint64_t checked_copies = 0;  // Restored replicas that have since been verified against storage.
  uint64_t mended_copies = 0;  // Restored replicas whose verification found and corrected an error.
  /// Replicas that were emptied because they missed a tombstone cleanup round.
  uint64_t emptied_copies = 0;
  /// Tombstone cleanup rounds ignored because their timestamps were too far in the future.
  uint64_t rounds_disbelieved = 0;
  /// Partitions that have tombstones to remove but could not complete a cleanup round.
  uint64_t reap_waiting = 0;
  /// A node that is blocking tombstone cleanup. It is this node if the local replica is not fully
  /// bootstrapped.
  NodeId reap_held_up_by = 0;
  /// Hints that were not stored because of the size limit or a storage error.
  uint64_t hints_refused = 0;
  /// Requests that this node coordinated as a fallback for unreachable replicas.
  uint64_t fallback_coordinated = 0;
};

/// The state that a shard's components share: the cluster configuration, the local replicas and the
/// clock. It also stores keys and keeps the counts and Merkle trees up to date.
class ShardCore {
 public:
  /// If `large_ports` is null, large records are copied like any others.
  ShardCore(const ShardConfig& shard_config, NodeId self_id, ShardPorts& shard_ports,
            LargeRecordPorts* large_ports)
      : config(shard_config),
        self(self_id),
        ports(shard_ports),
        large(large_ports != nullptr ? *large_ports : copying_),
        budget(budget_limits(shard_config)),
        hint_reader(ports, hints, first_id(config.shard_index, IdKind::kHintRead)) {}

  ShardConfig config;
  const NodeId self;
  ShardPorts& ports;
  LargeRecordPorts& large;
  HybridClock clock;
  uint64_t now_ms = 0;  // The cluster time of the event being processed.
  LocalReplicas copies;
  BackgroundBudget budget;
  HintTracker hints;
  HintReader hint_reader;
  ShardMetrics metrics;
  bool draining = false;
  /// If true, this node coordinates only requests that no other replica can take.
  bool yields = false;
  uint32_t measured_clock_error_ms = 0;  // The latest value of ClusterClock::error_ms().
  /// False until the cluster clock is synchronised. The node coordinates no requests before then.
  bool knows_time = true;
  /// The reason why storage refuses writes, or kNone.
  StorageFault storage = StorageFault::kNone;
  /// True if a replica has started to need a bootstrap since the last check.
  bool has_new_bootstrap = false;
  bool may_need_tree_rebuild = true;  // True if a replica's Merkle tree may need a rebuild.
  /// True if a replica missed a tombstone cleanup round and must be emptied.
  bool has_to_empty = false;
  KeyChanges key_changes;
  AwaitedKeys awaited;
  WokenRetries woken_retries;
  ReplicaNotifications notifications;
  ExpiryIndex expiries{config.expiry_bytes_max};
  LargeKeys large_keys;
  /// The key hashes of the huge collections that the storage engine is loading.
  std::vector<uint64_t> long_loads;
  UnresponsivePeers silent;
  /// The partitions' replicated logs. The pointer is set before the shard handles any event.
  PartitionLogs* logs = nullptr;

  void set_cluster(std::shared_ptr<const ClusterConfig> document);
  const ClusterConfig& cluster() const { return *cluster_; }
  bool has_cluster() const { return cluster_ != nullptr; }
  const KeyPartitions& partitions() const { return partitions_; }
  /// The longest time that a node should need to read or change one record. Ongoing work on a large
  /// key extends the deadlines of requests for that key, but by no more than this, because the work
  /// may be for another request.
  static constexpr uint64_t kKeyWorkUsMax = 60'000'000;
  /// Returns when work on a large record last made progress for the message `id` or for the key, or
  /// 0 if not recently. Callers use this to extend deadlines. The time reported for the key is
  /// capped at `key_until_us`.
  uint64_t progress_us(MessageId id, uint64_t key_hash, uint64_t key_until_us) const {
    return std::max(large.progress_us(id), std::min(large.progress_us(key_hash), key_until_us));
  }
  /// Like progress_us(), for a range read. Work on any large key counts, because that key may be in
  /// the requested range.
  uint64_t page_progress_us(MessageId id, uint64_t asked_us) const {
    return progress_us(id, LargeRecordPorts::kAnyKey, asked_us + kKeyWorkUsMax);
  }
  /// Returns the deadline one request timeout after the given time of progress, or 0 if that time
  /// is 0.
  uint64_t deadline_after(uint64_t last_progress_us) const {
    return last_progress_us != 0 ? last_progress_us + uint64_t{config.request_timeout_ms} * 1000
                                 : 0;
  }
  uint64_t extended_deadline_us(MessageId id) const {
    return deadline_after(large.progress_us(id));
  }
  /// Returns `key` with its partition recomputed from this shard's cluster configuration.
  KeyRef placed(const KeyRef& key) const;
  /// Returns true if some keyspace has its own replication factor and therefore its own set of
  /// partitions (a layer). The hash slot alone then does not determine a key's partition.
  bool has_layers() const { return partitions_.layers() > 1; }
  /// Returns true if this node is handing off its data in order to leave the cluster.
  bool is_leaving() const { return is_leaving_; }
  /// Returns a counter that increases whenever a configuration change invalidates cached quorums.
  uint64_t quorum_version() const { return quorum_version_; }
  void set_config(const ShardConfig& fresh);
  /// Returns the keyspace whose settings apply to the key, or null. The pointer is valid until the
  /// cluster configuration changes.
  const Keyspace* keyspace_of(std::string_view key) const {
    return cluster_->keyspaces.empty() ? nullptr : find_keyspace(cluster_->keyspaces, key);
  }
  /// Returns the configured quorum settings with the overrides of `keyspace`, which may be null.
  QuorumDefaults quorum_of(const Keyspace* keyspace) const;
  /// Returns the quorum settings to assume for an arbitrary key, which use the lowest W of any
  /// keyspace.
  const QuorumDefaults& quorum_of_any() const { return quorum_of_any_; }
  /// Returns the preference list: the replicas that serve reads and coordinate requests.
  std::span<const NodeId> owners(uint16_t partition) const {
    return reach_[partition].is_moving ? cluster_->serving_replicas(partition)
                                       : cluster_->ring.owners(partition);
  }
  /// Returns all nodes with a replica of the partition, including both the old and new ones during
  /// a move.
  std::vector<NodeId> holders(uint16_t partition) const;
  /// Returns the number of replicas in the partition's preference list.
  uint8_t replica_count_of(uint16_t partition) const { return reach_[partition].copies; }
  /// Returns the length of the longest preference list for keys with the default replication
  /// factor.
  uint8_t default_replica_count() const { return default_replica_count_; }
  /// Prefetches the partition data that every request reads. An invalid partition number is
  /// ignored.
  void prefetch(uint16_t partition) const {
    if (partition < reach_.size() && partition < copies.size()) {
      __builtin_prefetch(&reach_[partition]);
      __builtin_prefetch(&copies.at(partition));
      __builtin_prefetch(&copies.at(partition).tree);
    }
  }
  Epoch epoch(uint16_t partition) const { return reach_[partition].epoch; }
  bool is_moving(uint16_t partition) const { return reach_[partition].is_moving; }
  /// Returns true if the partition is moving and its old replicas still serve reads.
  bool reads_old(uint16_t partition) const {
    return is_moving(partition) && cluster_->find_move(partition)->phase == MovePhase::kReadOld;
  }
  /// Returns true if the local replica may coordinate requests and answer reads.
  bool serves(uint16_t partition) const {
    return copies.at(partition).state == ReplicaState::kBootstrapped &&
           reach_[partition].is_served_here;
  }
  /// Returns the maximum Merkle tree depth at which all of the node's trees fit their memory limit.
  uint8_t tree_level_max() const { return tree_level_max_; }
  bool is_mine(uint16_t partition) const {
    return partitions_.first_layer(partition) % config.shard_count == config.shard_index;
  }

  bool is_up(NodeId node) const;
  void set_up(NodeId node, bool up);
  /// Returns the current upper bound on the error of a node's cluster clock.
  uint32_t clock_error_ms() const {
    return std::max(config.clock_error_ms, measured_clock_error_ms);
  }
  /// Returns how many replicas in the preference list are believed to be up, including this node.
  uint8_t replicas_up(uint16_t partition) const { return reach_[partition].up; }
  /// These functions count the live old and new replicas of a moving partition. Without a move,
  /// both equal replicas_up().
  uint8_t old_replicas_up(uint16_t partition) const { return reach_[partition].old_up; }
  uint8_t new_replicas_up(uint16_t partition) const { return reach_[partition].new_up; }
  /// Returns the other replicas that are believed to be up, in preference order.
  std::span<const NodeId> others_up(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    return {reach.others.data(), reach.others.size()};
  }
  /// Returns the other live nodes that receive writes. During a move, this includes both old and
  /// new replicas.
  std::span<const NodeId> written_up(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    const auto& nodes = reach.is_moving ? reach.written : reach.others;
    return {nodes.data(), nodes.size()};
  }
  /// Builds an acknowledgement from `node`, recording whether it is an old or new replica of the
  /// partition.
  Ack ack_of(NodeId node, uint16_t partition, Durability durability) const {
    if (is_moving(partition)) [[unlikely]] {
      return ack_while_moving(node, partition, durability);
    }
    Ack ack;
    ack.node = node;
    ack.durability = durability;
    return ack;
  }
  /// Returns the partition's fallback nodes in preference order, including those that are down. The
  /// result is valid until the cluster configuration changes.
  std::span<const NodeId> fallbacks(uint16_t partition);
  uint8_t fallbacks_up(uint16_t partition);

  /// Encodes the state into a Value that owns its bytes.
  [[nodiscard]] Value encode_to_keep(const KeyRef& key, const State& state) {
    return Value::kept(ports.encode(key, state));
  }
  /// Loads a key without blocking and removes flushed versions. Returns kLoaded, kPending or
  /// kFailed. A corrupt record is quarantined and reported as kFailed.
  [[nodiscard]] LoadStatus load(const KeyRef& key, State* state);
  /// Like load(), for a single hint. Flushed versions are not removed.
  [[nodiscard]] LoadStatus load_hint(const KeyRef& hint, State* state) {
    return settle_load(hint, ports.try_load(hint, state));
  }
  /// Quarantines the record and returns kFailed if `status` is kCorrupt. Otherwise returns `status`
  /// unchanged.
  [[nodiscard]] LoadStatus settle_load(const KeyRef& key, LoadStatus status) {
    if (status == LoadStatus::kCorrupt) [[unlikely]] {
      quarantine(key);
      return LoadStatus::kFailed;
    }
    return status;
  }
  /// Loads the key and returns true if that is possible without blocking. Unlike load(), it never
  /// quarantines a record.
  [[nodiscard]] bool peek(const KeyRef& key, State* state);
  /// Caches a loaded state if it is a large collection. Returns the cached collection, or null.
  Collection* keep_if_large(const KeyRef& key, const State& state);
  /// Returns true if requests for a huge key should go to other replicas while this node loads it.
  /// Only the first replica in the preference list does this, so that a request still runs
  /// somewhere if all replicas are loading the key.
  bool defers_while_loading(const KeyRef& key) const {
    return !long_loads.empty() && owners(key.partition).front() == self &&
           replicas_up(key.partition) > 2 && std::ranges::count(long_loads, key.hash) > 0;
  }
  /// Evicts large collections that exceed the cache limits, and frees huge ones on a background
  /// thread.
  void trim_large_keys();
  /// Stores `after` as a hint, replacing the hint that `before` describes. `record` is the encoding
  /// of `after`, or empty if the caller has none. Returns kFailed on a storage error or if hints
  /// would exceed their size limit.
  [[nodiscard]] StoreStatus commit_hint(const KeyRef& hint, const HintMark& before,
                                        const State& after, std::string_view record,
                                        Durability durability, StoreToken token);
  /// Erases a hint and records the reason `why` in the metrics. Returns false if the storage engine
  /// refuses.
  bool erase_hint(const KeyRef& hint, const HintMark& before, HintRemoval why);
  /// Removes the versions that a flush or key migration has made obsolete. Returns true if the
  /// state changed.
  bool filter(const KeyRef& key, State& state) const {
    const Stamp dead_up_to = dead_.up_to(key);
    return dead_up_to != 0 && apply_flush(state, dead_up_to);
  }
  const DeadRecords& dead() const { return dead_; }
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
           large.is_slow_to_encode(key, state);
  }
  /// Merges a delta into a large collection and stores the result. The collection's version vector
  /// is raised to `dot`. The call may invalidate `collection`.
  [[nodiscard]] StoreStatus commit_change(const KeyRef& key, Collection& collection,
                                          const State& change, const Dot& dot,
                                          Durability durability, StoreToken token, Now now);
  /// Replaces a large collection with `after`, storing only the differences if there are few
  /// enough. The call may invalidate `collection`.
  [[nodiscard]] StoreStatus commit_collection(const KeyRef& key, Collection& collection,
                                              Collection after, Durability durability,
                                              StoreToken token, Now now);
  /// Replaces the key's stored state with the entire collection `after`, and caches it if it is
  /// huge.
  [[nodiscard]] StoreStatus commit_huge(const KeyRef& key, const KeyStats& before, Collection after,
                                        Durability durability, StoreToken token, Now now);
  /// Returns false while the storage engine refuses writes. commit(), commit_hint() and
  /// erase_hint() then fail immediately.
  bool takes_writes() const { return storage == StorageFault::kNone; }
  /// Returns true if committed log entries for the key cannot be applied because storage refuses
  /// writes. A read must then add them with PartitionLogs::merge_stranded().
  bool is_stranded(const KeyRef& key) const {
    return !takes_writes() && logs->merge_stranded(key, nullptr);
  }
  /// Returns the error that prevents writing a record of this size, or kOk.
  OutcomeCode size_error(size_t bytes) const {
    return bytes < kLargeValueBytes    ? OutcomeCode::kOk
           : bytes > kRecordBytesMax   ? OutcomeCode::kRecordTooLarge
           : large.has_room_for(bytes) ? OutcomeCode::kOk
                                       : OutcomeCode::kNoRoomForRecord;
  }
  /// Returns the error for a client whose write could not be stored.
  OutcomeCode storage_error() const;
  /// Returns the tombstone cleanup progress to send with states from the local replica. Receivers
  /// use it to reject states that could bring deleted data back.
  Rounds rounds(uint16_t partition) const {
    const RoundMark& mark = copies.at(partition).mark;
    return {mark.round, std::max(mark.clean, mark.round)};
  }
  /// Returns the tombstone cleanup round that an incoming state must be up to date with
  /// (Rounds::clean) before it may be merged into the local replica or hint.
  Round admitted(const KeyRef& key) const {
    const RoundMark& mark = copies.at(key.partition).mark;
    return key.hint_for != 0 ? mark.bar : mark.round;
  }
  /// Handles a peer's report that the tombstone cleanup round `agreed` was committed. If the local
  /// data is up to date with that round, the replica records it as committed. Otherwise the replica
  /// may hold deleted data, so it is emptied and bootstrapped again.
  void see_round(uint16_t partition, Round agreed) {
    if (agreed != copies.at(partition).mark.round) [[unlikely]] {
      see_other_round(partition, agreed);
    }
  }
  /// Persists the partition's tombstone cleanup progress, raising each stored field to at least its
  /// value in `mark`. Callers must not rely on the new values until the write completes.
  [[nodiscard]] StoreStatus save_mark(uint16_t partition, const RoundMark& mark, StoreToken token);
  /// Restores at startup what save_mark() stored, for all partitions that cover the same hash slots
  /// as `partition`.
  void restore_mark(uint16_t partition, const State& state);
  /// Resets the replica's tombstone cleanup progress after storage lost an acknowledged write,
  /// which may have been a deletion. The replica is emptied when it next learns of a committed
  /// cleanup round.
  void reset_reap_progress(uint16_t partition);
  void withdraw_reap_vote(uint16_t partition);
  /// Returns false for a tombstone cleanup round whose timestamp is far in the future. Healthy
  /// replicas that accepted it would conclude that they had missed a round and erase their data.
  bool is_credible(Round round) const {
    return KINDRED_BUG(any_round_believed) ||
           stamp_unix_ms(round) <= now_ms + HybridClock::kJumpMsMax;
  }
  /// Resets the partition's tombstone cleanup progress, so that a future replica on this node does
  /// not inherit it.
  void forget_mark(uint16_t partition);
  /// Returns true if the last tombstone cleanup round agreed to remove exactly this state.
  bool is_reaped(const KeyRef& key, const State& state) const {
    return !copies.at(key.partition).reaped.empty() && is_reaped(key, tree_digest(state));
  }
  bool is_reaped(const KeyRef& key, Digest digest) const {
    return std::ranges::binary_search(copies.at(key.partition).reaped, std::pair(key.hash, digest));
  }
  /// Returns the version of the cluster configuration, with the generation in the high bits and the
  /// epoch in the low bits.
  uint64_t cluster_config_version() const;

  /// Returns a timestamp for a new write that exceeds both `above` and everything in `state`, or 0
  /// on overflow.
  [[nodiscard]] Stamp stamp(Now now, uint16_t partition, const State& state, Stamp above);

  /// Returns the timestamp of the partition's latest tombstone cleanup round or of the last flush,
  /// whichever is higher. New writes must exceed it, or they could be discarded as old data.
  Stamp stamp_floor(uint16_t partition) const;

  /// Initialises the replica of a new partition from the partition `around`, from which it was
  /// split.
  void split_replica(uint16_t partition, uint16_t around);

  /// Called after a possible data loss. Gives new writer ids (actors) to all local replicas that
  /// cover the partition's hash slots. Their writes in progress fail with an unknown outcome.
  void end_actor(uint16_t partition);
  /// Handles the loss of acknowledged writes. The replica gets a new writer id (actor) and, if it
  /// has peers, copies its data from them again.
  void lose_writes(uint16_t partition);
  /// Persists that a bootstrapping replica lacks records, so that the bootstrap resumes after a
  /// crash. Call this before removing records. Returns false if the storage engine refuses.
  [[nodiscard]] bool store_loss(uint16_t partition);
  /// Quarantines a corrupt record. Unless the record is a hint, its replica has lost data and
  /// recovers as in lose_writes().
  void quarantine(const KeyRef& key);

 private:
  LargeRecordPorts copying_;
  static BudgetLimits budget_limits(const ShardConfig& config) {
    return {config.background_bytes_per_s / std::max<uint8_t>(1, config.shard_count),
            config.background_p99_target_us};
  }
  /// A partition's epoch and live replicas, cached because every request reads them and they rarely
  /// change.
  struct Reachability {
    Epoch epoch = 0;
    uint8_t copies = 0;
    uint8_t up = 0;
    uint8_t old_up = 0;
    uint8_t new_up = 0;
    bool is_moving = false;
    bool is_served_here = false;
    boost::container::small_vector<NodeId, 3> others;
    /// The other live old and new replicas, set only while the partition moves.
    boost::container::small_vector<NodeId, 3> written;
  };
  std::shared_ptr<const ClusterConfig> cluster_;
  bool is_leaving_ = false;
  KeyPartitions partitions_;
  DeadRecords dead_;
  uint8_t default_replica_count_ = 0;
  uint64_t quorum_version_ = 1;
  QuorumDefaults quorum_of_any_;
  boost::container::flat_map<NodeId, bool> peers_;  // Whether each node is believed to be up.
  std::vector<Reachability> reach_;
  uint8_t tree_level_max_ = MerkleTree::kLevelMin;
  std::vector<ClaimMember> claim_members_;
  /// The fallback nodes of each partition, computed on first use.
  std::unordered_map<uint16_t, std::vector<NodeId>> fallbacks_;

  /// Implements the commit functions. `store(key)` passes the record to the storage engine.
  template <typename Store>
  StoreStatus commit_by(const KeyRef& asked, const KeyStats& before, const KeyStats& after,
                        size_t bytes, StoreToken token, Now now, Store store);
  void note_change(const KeyRef& key, const KeyStats& before, const KeyStats& after,
                   StoreToken token, Now now);
  /// Stores a delta of a large collection. `change()` modifies the collection and returns the added
  /// and removed elements.
  template <typename Change>
  StoreStatus amend_by(const KeyRef& asked, Collection& collection, Durability durability,
                       StoreToken token, Now now, Change change);
  Ack ack_while_moving(NodeId node, uint16_t partition, Durability durability) const;
  void refresh_reach();
  void refresh_quorum();
  void refresh_tree_level();
  [[nodiscard]] StoreStatus put_mark(uint16_t partition, StoreToken token);
  void take_mark(uint16_t partition, const RoundMark& mark, bool is_unsynced);
  void see_other_round(uint16_t partition, Round agreed);
  void fall_behind(uint16_t partition, Round agreed);
  void refresh_moving(Reachability& reach, const Move& move) const;
  uint8_t count_up(std::span<const NodeId> nodes) const;
};

}  // namespace kindred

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
#include "replication/core/copies.h"
#include "replication/core/copy_news.h"
#include "replication/core/dead_records.h"
#include "replication/core/expiry_index.h"
#include "replication/core/held_key.h"
#include "replication/core/key_changes.h"
#include "replication/core/large_keys.h"
#include "replication/core/op_table.h"
#include "replication/core/partition_logs.h"
#include "replication/core/silent_peers.h"
#include "replication/core/woken_tries.h"
#include "replication/entropy/budget.h"
#include "replication/hints/hint_book.h"
#include "replication/hints/hint_reader.h"
#include "replication/membership/cluster.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/quorum/quorum.h"
#include "replication/types/difference.h"

namespace kindred {

/// How long a replica that goes by another epoch than this node is given to learn of the newer one,
/// or this node.
inline constexpr uint64_t kEpochRetryUs = 10'000;

struct ShardConfig {
  uint8_t shard_index = 0;  // in the top byte of every MessageId and StoreToken it makes
  uint8_t shard_count = 1;  // partition p belongs to shard p % shard_count
  uint64_t id_seed = 0;     // differs from run to run, for MessageIds; read once
  QuorumDefaults quorum;
  Durability durability = Durability::kSynced;  // of every write; what the engine can do at most
  bool engine_can_sync = true;
  uint32_t request_timeout_ms = 1000;
  uint32_t siblings_max = 100;
  uint64_t value_bytes_max = 512ULL << 20;
  uint32_t operations_max = 100'000;              // in flight; more are answered kOverloaded
  uint64_t hint_bytes_max = 1ULL << 30;           // of all hints; more are refused
  uint64_t hint_bytes_per_s = 16ULL << 20;        // delivered, by all shards together
  uint64_t background_bytes_per_s = 64ULL << 20;  // of all background work of all shards together
  uint64_t background_p99_target_us = 0;          // see BudgetLimits
  uint64_t hint_ttl_ms = 10'800'000;              // older ones need not wait for their target
  uint64_t tombstone_grace_ms = 86'400'000;       // younger ones are not worth a round yet
  size_t tree_bytes_max = 64U << 20;              // of the Merkle trees of all shards together
  uint32_t clock_error_ms = 10;  // the most that a node's cluster clock is off where all agree
  /// From so many elements on a collection is held in memory, and changes of it are sent and
  /// stored.
  size_t large_elements_min = kManyElements;
  size_t large_bytes_max = size_t{256} << 20;  // of those in memory
  size_t huge_bytes_max = size_t{1} << 30;     // the same of huge ones, which are counted apart
  DifferenceLimits difference_limits;
  /// From so many elements on the hints of an owner that is alone are changes, not full states.
  size_t hinted_changes_min = 4096;
  size_t expiry_bytes_max = size_t{64} << 20;  // of the ExpiryIndex; read once
};

/// Counters of one shard; sums over shards make INFO's sections.
struct ShardMetrics {
  uint64_t coordinated_reads = 0;
  uint64_t coordinated_writes = 0;
  uint64_t passed_on_requests = 0;
  uint64_t led_partitions = 0;       // a gauge
  uint64_t leader_elections = 0;     // won by this node
  uint64_t leader_requests = 0;      // executed here as leader
  uint64_t leader_entries = 0;       // committed here as leader
  uint64_t leader_retries = 0;       // requests sent again after a leader change or a lost message
  uint64_t leaderless_requests = 0;  // requests that proceeded without a leader
  uint64_t cross_partition_commits = 0;  // coordinated here, including those that only read
  uint64_t transaction_restarts = 0;     // after a conflict or a participant's failover
  uint64_t prepared_transactions = 0;    // a gauge; counted once in each partition led here
  uint64_t in_doubt_transactions = 0;  // a gauge; those of them that cannot reach their coordinator
  uint64_t catch_ups = 0;       // with another copy of a large collection, that came to their end
  uint64_t catch_up_bytes = 0;  // both ways
  uint64_t read_repairs = 0;
  uint64_t read_repairs_left = 0;  // not sent: just done, or beyond the budget
  uint64_t quorum_failures = 0;
  uint64_t restamped_writes = 0;
  uint64_t hedged_reads = 0;
  uint64_t overload_refusals = 0;
  uint64_t conflicts_seen = 0;    // reads that found more than one sibling
  uint64_t conflicts_hidden = 0;  // reads that told one value while others lived beside it
  uint64_t stale_reads = 0;       // reads that found copies that differ
  uint64_t quarantined_records = 0;
  uint64_t damaged_records_received = 0;
  uint64_t storage_failures = 0;
  uint64_t filled_copies = 0;
  uint64_t exchanges = 0;  // anti-entropy's, that came to their end
  uint64_t failed_exchanges = 0;
  uint64_t exchanged_keys = 0;    // compared
  uint64_t exchange_repairs = 0;  // keys that differed and were brought together
  uint64_t exchanged_bytes = 0;
  uint64_t last_full_cycle_ms = 0;  // how long the last cycle took in which no exchange failed
  uint64_t departed_copies = 0;
  uint64_t reap_rounds = 0;         // that this shard's partitions agreed on, as their first owner
  uint64_t reaped_keys = 0;         // tombstones and expired keys gone from this shard's copies
  uint64_t pruned_keys = 0;         // contexts that lost actors of the past
  uint64_t restored_copies = 0;     // taken over as a clean stop left them
  uint64_t checked_copies = 0;      // of those, compared with their records since
  uint64_t mended_copies = 0;       // of those, found wrong
  uint64_t emptied_copies = 0;      // came back with what had been reaped meanwhile
  uint64_t rounds_disbelieved = 0;  // told of, and too far ahead of the cluster clock
  uint64_t reap_waiting = 0;   // partitions with something to reap whose round did not come about
  NodeId reap_held_up_by = 0;  // by whom, for one of them; this node: its copy has to be whole
  uint64_t hints_refused = 0;  // not kept: no room, or the engine failed
  uint64_t fallback_coordinated = 0;  // requests run in place of primaries
};

/// What the parts of a shard share: the cluster as it stands, the copies, the clock, and storing a
/// key's state with its bookkeeping. Decides nothing by itself.
class ShardCore {
 public:
  /// `large_ports` null: the driver copies.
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
  uint64_t now_ms = 0;  // cluster time of the step under way
  Copies copies;
  BackgroundBudget budget;
  HintBook hints;
  HintReader hint_reader;
  ShardMetrics metrics;
  bool draining = false;
  bool yields = false;                             // coordinates only what nobody else can
  uint32_t measured_clock_error_ms = 0;            // ClusterClock::error_ms()
  bool knows_time = true;                          // else it coordinates nothing
  StorageTrouble storage = StorageTrouble::kNone;  // why nothing can be kept, if so
  bool has_new_filling = false;                    // a copy became filling since Fill last looked
  bool has_unfit_tree = true;                      // a copy's tree may have to be built anew
  bool has_to_empty = false;                       // a copy is to be emptied
  KeyChanges key_changes;
  AwaitedKeys awaited;
  WokenTries woken_tries;
  CopyNews news;
  ExpiryIndex expiries{config.expiry_bytes_max};
  LargeKeys large_keys;
  std::vector<uint64_t> long_loads;  // hashes of huge collections that the engine is reading
  SilentPeers silent;
  PartitionLogs* logs = nullptr;  // set before the first step

  void set_cluster(std::shared_ptr<const ClusterDocument> document);
  const ClusterDocument& cluster() const { return *cluster_; }
  bool has_cluster() const { return cluster_ != nullptr; }
  const KeyPartitions& partitions() const { return partitions_; }
  /// What a node takes at most to read or to change a record. Work on a key may be anybody's, and
  /// what is waited for lost: so it is a reason to wait for no longer.
  static constexpr uint64_t kKeyWorkUsMax = 60'000'000;
  /// When what goes by this id last moved (LargeRecordPorts::moved_us()), or the key did, as long
  /// as that was before `key_until_us`; 0: not lately.
  uint64_t moved_us(MessageId id, uint64_t key_hash, uint64_t key_until_us) const {
    return std::max(large.moved_us(id), std::min(large.moved_us(key_hash), key_until_us));
  }
  /// The same for the page of a range, which may hold any key.
  uint64_t page_moved_us(MessageId id, uint64_t asked_us) const {
    return moved_us(id, LargeRecordPorts::kAnyKey, asked_us + kKeyWorkUsMax);
  }
  /// Until when to wait for something that moved then; 0: it did not.
  uint64_t patient_after(uint64_t last_moved_us) const {
    return last_moved_us != 0 ? last_moved_us + uint64_t{config.request_timeout_ms} * 1000 : 0;
  }
  uint64_t patient_until_us(MessageId id) const { return patient_after(large.moved_us(id)); }
  /// Where the key is of another partition than it says: by its name, and this shard's document.
  KeyRef placed(const KeyRef& key) const;
  /// Whether any key may be of another partition than its slot alone tells.
  bool has_layers() const { return partitions_.layers() > 1; }
  /// This node hands over all that it holds, and then is no member any more.
  bool is_leaving() const { return is_leaving_; }
  /// Grows when the cluster or the configuration changes, so when a resolved quorum is outdated.
  uint64_t quorum_version() const { return quorum_version_; }
  void set_config(const ShardConfig& fresh);
  /// What holds for the key; null where no keyspace does. Good until the cluster changes.
  const Keyspace* keyspace_of(std::string_view key) const {
    return cluster_->keyspaces.empty() ? nullptr : find_keyspace(cluster_->keyspaces, key);
  }
  /// Configured numbers, or those of the keyspace, which may be null.
  QuorumDefaults quorum_of(const Keyspace* keyspace) const;
  /// What must be assumed of writes of keys that are not known: the lowest W of all.
  const QuorumDefaults& quorum_of_any() const { return quorum_of_any_; }
  /// The preference list that reads go to and that coordinates.
  std::span<const NodeId> owners(uint16_t partition) const {
    return reach_[partition].is_moving ? cluster_->serving_owners(partition)
                                       : cluster_->ring.owners(partition);
  }
  /// Everyone who holds a copy: owners(), and while the partition moves the other list's too.
  std::vector<NodeId> holders(uint16_t partition) const;
  /// The length of owners().
  uint8_t copies_of(uint16_t partition) const { return reach_[partition].copies; }
  /// The length of the longest list of keys without an N of their own.
  uint8_t usual_copies() const { return usual_copies_; }
  /// Brings near what each request of the partition looks at. Any number will do.
  [[gnu::always_inline]] void prefetch(uint16_t partition) const {
    if (partition < reach_.size() && partition < copies.size()) {
      __builtin_prefetch(&reach_[partition]);
      __builtin_prefetch(&copies.at(partition));
      __builtin_prefetch(&copies.at(partition).tree);
    }
  }
  /// See Epoch.
  Epoch epoch(uint16_t partition) const { return reach_[partition].epoch; }
  bool is_moving(uint16_t partition) const { return reach_[partition].is_moving; }
  /// Whether it moves, and the old owners are still read.
  bool reads_old(uint16_t partition) const {
    return is_moving(partition) && cluster_->find_move(partition)->phase == MovePhase::kReadOld;
  }
  /// Whether this node's copy may coordinate and answer reads.
  bool serves(uint16_t partition) const {
    return copies.at(partition).state == CopyState::kWhole && reach_[partition].is_served_here;
  }
  /// The deepest level of a copy's tree, so that all trees of the node keep within their memory.
  uint8_t tree_level_max() const { return tree_level_max_; }
  bool is_mine(uint16_t partition) const {
    return partitions_.first_layer(partition) % config.shard_count == config.shard_index;
  }

  bool is_up(NodeId node) const;
  void set_up(NodeId node, bool up);
  /// The most that a node's cluster clock is off now.
  uint32_t clock_error_ms() const {
    return std::max(config.clock_error_ms, measured_clock_error_ms);
  }
  /// Of owners(), those believed up, this node among them.
  uint8_t owners_up(uint16_t partition) const { return reach_[partition].up; }
  /// Of the list before or after the partition's move; the same where it does not move.
  uint8_t old_owners_up(uint16_t partition) const { return reach_[partition].old_up; }
  uint8_t new_owners_up(uint16_t partition) const { return reach_[partition].new_up; }
  /// The others of owners() believed up, in the order of the preference list.
  std::span<const NodeId> others_up(uint16_t partition) const {
    const Reach& reach = reach_[partition];
    return {reach.others.data(), reach.others.size()};
  }
  /// The other nodes believed up that writes go to: others_up(), or of both lists.
  std::span<const NodeId> written_up(uint16_t partition) const {
    const Reach& reach = reach_[partition];
    const auto& nodes = reach.is_moving ? reach.written : reach.others;
    return {nodes.data(), nodes.size()};
  }
  /// `node`'s word on a key of the partition.
  Ack ack_of(NodeId node, uint16_t partition, Durability durability) const {
    if (is_moving(partition)) [[unlikely]] {
      return ack_while_moving(node, partition, durability);
    }
    Ack ack;
    ack.node = node;
    ack.durability = durability;
    return ack;
  }
  /// Members that may stand in for owners of the partition, the first choice first, whether up or
  /// not (ring_walk). Good until the cluster changes.
  std::span<const NodeId> fallbacks(uint16_t partition);
  uint8_t fallbacks_up(uint16_t partition);

  /// ShardPorts::encode(), owned.
  [[nodiscard]] Value encode_to_keep(const KeyRef& key, const State& state) {
    return Value::kept(ports.encode(key, state));
  }
  /// ShardPorts::try_load with what a flush made dead taken away. Loaded, pending or failed: a
  /// damaged record is put aside, and its load has failed.
  [[nodiscard]] LoadStatus load(const KeyRef& key, State* state);
  /// The same for one hint, as it is stored.
  [[nodiscard]] LoadStatus load_hint(const KeyRef& hint, State* state) {
    return settle_load(hint, ports.try_load(hint, state));
  }
  /// What the engine's word on a load of `key` comes to, be it at once or in a later step. A
  /// damaged record is put aside, and its load has failed.
  [[nodiscard]] LoadStatus settle_load(const KeyRef& key, LoadStatus status) {
    if (status == LoadStatus::kCorrupt) [[unlikely]] {
      quarantine(key);
      return LoadStatus::kFailed;
    }
    return status;
  }
  /// Whether load() would have the state at once. Changes nothing, whatever it finds.
  [[nodiscard]] bool peek(const KeyRef& key, State* state);
  /// Keeps a collection in memory that was loaded, where it is large; null where it is not.
  Collection* keep_if_large(const KeyRef& key, const State& state);
  /// Whether this node, as the first owner, leaves a key to the others while it loads it. They
  /// don't do the same, so that somebody runs a request where all have to load.
  bool gives_way(const KeyRef& key) const {
    return !long_loads.empty() && owners(key.partition).front() == self &&
           owners_up(key.partition) > 2 && std::ranges::count(long_loads, key.hash) > 0;
  }
  /// Forgets large collections beyond their bounds, and has another thread free huge ones.
  void trim_large_keys();
  /// Stores `after` as `hint`, in place of what `before` counts. `record`: its encoding; empty
  /// where the caller has none. kFailed also where hints have no room left.
  [[nodiscard]] StoreStatus commit_hint(const KeyRef& hint, const HintMark& before,
                                        const State& after, std::string_view record,
                                        Durability durability, StoreToken token);
  /// Erases the hint; counts why. False where the engine refused.
  bool erase_hint(const KeyRef& hint, const HintMark& before, HintEnd why);
  /// Takes away what the last flush made dead. True if there was something.
  bool filter(const KeyRef& key, State& state) const {
    const Stamp dead_up_to = dead_.up_to(key);
    return dead_up_to != 0 && apply_flush(state, dead_up_to);
  }
  const DeadRecords& dead() const { return dead_; }
  /// Stores `record` (the encoding of the state whose mark is `after`) and counts it.
  [[nodiscard]] StoreStatus commit(const KeyRef& key, const LiveMark& before, const LiveMark& after,
                                   std::string_view record, Durability durability, StoreToken token,
                                   Now now);
  /// The same for a state that has no record yet. Where that is slow to make, another thread does.
  [[nodiscard]] StoreStatus commit_state(const KeyRef& key, const LiveMark& before,
                                         const State& after, Durability durability,
                                         StoreToken token, Now now);
  bool is_slow_to_encode(const KeyRef& key, const State& state) const {
    return std::ranges::any_of(
               state.siblings,
               [](const Sibling& sibling) { return sibling.value.size() >= kLargeValueBytes; }) &&
           large.is_slow_to_encode(key, state);
  }
  /// Joins a change to a large collection of this copy, and stores that. `dot`: the
  /// write's, all of whose actor's events up to it the copy knows then. The collection may be gone
  /// afterwards.
  [[nodiscard]] StoreStatus commit_change(const KeyRef& key, Collection& collection,
                                          const State& change, const Dot& dot,
                                          Durability durability, StoreToken token, Now now);
  /// The same where `after` takes the collection's place: what differs is stored, or the head
  /// alone.
  [[nodiscard]] StoreStatus commit_collection(const KeyRef& key, Collection& collection,
                                              Collection after, Durability durability,
                                              StoreToken token, Now now);
  /// The same in place of whatever the copy holds, with all of `after`, which stays in memory.
  [[nodiscard]] StoreStatus commit_huge(const KeyRef& key, const LiveMark& before, Collection after,
                                        Durability durability, StoreToken token, Now now);
  /// False while the engine refuses: commit(), commit_hint() and erase_hint() don't ask it then.
  bool takes_writes() const { return storage == StorageTrouble::kNone; }
  /// Whether a read of the key needs PartitionLogs::merge_stranded().
  bool is_stranded(const KeyRef& key) const {
    return !takes_writes() && logs->merge_stranded(key, nullptr);
  }
  /// Why records of so many bytes can't be written; kOk where they can.
  OutcomeCode size_error(size_t bytes) const {
    return bytes < kLargeValueBytes    ? OutcomeCode::kOk
           : bytes > kRecordBytesMax   ? OutcomeCode::kRecordTooLarge
           : large.has_room_for(bytes) ? OutcomeCode::kOk
                                       : OutcomeCode::kNoRoomForRecord;
  }
  /// What a client is told whose write nobody could keep.
  OutcomeCode storage_error() const;
  /// What to say of the copy's states in messages.
  Rounds rounds(uint16_t partition) const {
    const RoundMark& mark = copies.at(partition).mark;
    return {mark.round, std::max(mark.clean, mark.round)};
  }
  /// What states must be clean for to be merged with this node's copy, or with its hints.
  Round admitted(const KeyRef& key) const {
    const RoundMark& mark = copies.at(key.partition).mark;
    return key.hint_for != 0 ? mark.bar : mark.round;
  }
  /// `agreed` is a round that somebody knows of. A copy that is clean for it goes by it from now
  /// on; another one is emptied, to be filled again.
  void see_round(uint16_t partition, Round agreed) {
    if (agreed != copies.at(partition).mark.round) [[unlikely]] {
      see_other_round(partition, agreed);
    }
  }
  /// Puts the partition's mark into the engine, raised to `mark` in each part. What it says counts
  /// once that is stored.
  [[nodiscard]] StoreStatus save_mark(uint16_t partition, const RoundMark& mark, StoreToken token);
  /// What save_mark() left behind, found at start; of a partition of the first layer and all those
  /// with the same slots.
  void restore_mark(uint16_t partition, const State& state);
  /// The copy shows again what a write had replaced that was refused behind its back: it is clean
  /// for nothing, and emptied once it hears of a round.
  void vouch_no_more(uint16_t partition);
  void vouch_for_agreed_alone(uint16_t partition);
  /// Rounds are stamps: one far ahead of the cluster clock is nobody's, and would empty copies.
  bool is_credible(Round round) const {
    return KINDRED_BUG(any_round_believed) ||
           stamp_unix_ms(round) <= now_ms + HybridClock::kJumpMsMax;
  }
  /// The copy is gone: where it stood means nothing for the next one.
  void forget_mark(uint16_t partition);
  /// Whether the last round agreed that this very state goes.
  bool is_reaped(const KeyRef& key, const State& state) const {
    return !copies.at(key.partition).reaped.empty() && is_reaped(key, tree_digest(state));
  }
  bool is_reaped(const KeyRef& key, Digest digest) const {
    return std::ranges::binary_search(copies.at(key.partition).reaped, std::pair(key.hash, digest));
  }
  /// Of the cluster document, generations first.
  uint64_t document_version() const;

  /// A stamp for a write that extends `state`, above `above` too. 0: none is left above it.
  [[nodiscard]] Stamp stamp(Now now, uint16_t partition, const State& state, Stamp above);

  /// Every write of the partition is stamped above this: its reap rounds, and the last flush.
  Stamp stamp_floor(uint16_t partition) const;

  /// Copies of the partition's keys turn up that were counted with `around`'s until now: what holds
  /// for those holds for them.
  void split_copy(uint16_t partition, uint16_t around);

  /// Ends the copy's actor, and those of the other layers' copies of its slots: what it wrote and
  /// did not get through has an unknown outcome.
  void end_actor(uint16_t partition);
  /// The copy lacks writes that it acknowledged: it must be filled again, under a new actor.
  void lose_writes(uint16_t partition);
  /// Before records are taken out of a copy that fills: stores that it lacks them, so that it is
  /// filling after a crash, too. False where the engine refuses.
  [[nodiscard]] bool store_loss(uint16_t partition);
  /// A damaged record was found: the copy must be filled again, under a new actor.
  void quarantine(const KeyRef& key);

 private:
  LargeRecordPorts copying_;
  static BudgetLimits budget_limits(const ShardConfig& config) {
    return {config.background_bytes_per_s / std::max<uint8_t>(1, config.shard_count),
            config.background_p99_target_us};
  }
  /// Who may be asked about a partition, and under which epoch: looked at by every request, changed
  /// seldom.
  struct Reach {
    Epoch epoch = 0;
    uint8_t copies = 0;
    uint8_t up = 0;
    uint8_t old_up = 0;
    uint8_t new_up = 0;
    bool is_moving = false;
    bool is_served_here = false;
    boost::container::small_vector<NodeId, 3> others;
    boost::container::small_vector<NodeId, 3> written;  // while it moves
  };
  std::shared_ptr<const ClusterDocument> cluster_;
  bool is_leaving_ = false;
  KeyPartitions partitions_;
  DeadRecords dead_;
  uint8_t usual_copies_ = 0;
  uint64_t quorum_version_ = 1;
  QuorumDefaults quorum_of_any_;
  boost::container::flat_map<NodeId, bool> peers_;  // whether it is up
  std::vector<Reach> reach_;
  uint8_t tree_level_max_ = MerkleTree::kLevelMin;
  std::vector<ClaimMember> claim_members_;
  std::unordered_map<uint16_t, std::vector<NodeId>> fallbacks_;  // of partitions asked for so far

  /// `store(key)` hands the record to the engine.
  template <typename Store>
  StoreStatus commit_by(const KeyRef& asked, const LiveMark& before, const LiveMark& after,
                        size_t bytes, StoreToken token, Now now, Store store);
  void note_change(const KeyRef& key, const LiveMark& before, const LiveMark& after,
                   StoreToken token, Now now);
  /// `change()` changes the collection, and tells how.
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
  void refresh_moving(Reach& reach, const Move& move) const;
  uint8_t count_up(std::span<const NodeId> nodes) const;
};

}  // namespace kindred

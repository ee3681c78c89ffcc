#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/maintenance/counter_folder.h"
#include "replication/maintenance/round_voter.h"

namespace kindred::maintenance {

/// Permanently removes (reaps) tombstones, expired keys and obsolete version vector entries. Each
/// batch of keys is removed in a numbered cleanup round, or reap round, in which all replicas of
/// the partition must agree. The partition's first replica that accepts writes coordinates the
/// rounds, one at a time per shard. Across a WAN, where a round takes three round trips, several
/// partitions run at once. The same holds in a cache, whose rounds must keep up with its evictions.
///
/// In each round, the coordinator scans for candidates, the replicas vote on them, all members
/// confirm that they hold no hints for the partition, and the coordinator commits and announces the
/// result. See docs/design/repair.md. The rounds also serve the CounterFolder.
class Reaper {
 public:
  Reaper(core::ShardCore& core, atomic::Leadership& leadership, replica::KeySync& key_sync)
      : core_(core),
        folder_(core, leadership, key_sync),
        voter_(core,
               [this](const RoundReply& reply, Now now) { on_reply(core_.self, reply, now); }),
        counter_(core.config.id_seed) {}

  /// Queues a tombstone cleanup round for each partition that has something to remove and whose
  /// rounds this node coordinates. Does nothing if the previous cycle is still running.
  void start_cycle(Now now);
  void tick(Now now);
  /// Returns whether tick() has work to do.
  bool active() const { return has_active_round() || !due_.empty() || voter_.active(); }
  void on_peer_down(NodeId peer, Now now);
  /// Cancels the pauses between scans, because the grace periods may have changed.
  void config_changed();

  void on_call(NodeId from, const RoundCall& call, Now now) { voter_.on_call(from, call, now); }
  void on_reply(NodeId from, const RoundReply& reply, Now now);

 private:
  enum class Phase : uint8_t {
    kIdle,
    kScanning,
    kSharing,
    kPreparing,
    kBlockingHints,
    kConfirming,
    kCommitting,
    kAnnouncing
  };
  struct Item {
    KeyHolder key;
    Digest digest = 0;
    Stamp highest = 0;  // The highest timestamp in the key's state.
    bool is_drop = false;
    bool is_agreed = true;
    bool is_watched = false;
    size_t absences = 0;
    uint64_t bytes = 0;  // The size of the key's values.
  };
  /// The state of a tombstone cleanup round in progress.
  struct ActiveRound {
    Phase phase = Phase::kIdle;
    uint16_t partition = 0;
    Epoch epoch = 0;
    uint64_t config_version = 0;
    ActorId actor = 0;
    Round base = 0;
    Round round = 0;
    core::PartitionScanner scanner;
    bool is_large = false;  // Whether the round may remove as many keys as one in a cache.
    bool is_last = false;   // Whether the scan has reached the end of the partition.
    std::vector<Item> items;
    uint64_t item_bytes = 0;
    std::vector<CounterFolder::Candidate> folds;
    uint64_t shared_ms = 0;  // When the sharing of `folds` began.
    std::vector<ActorId> in_use;
    /// For each replica with a full disk, the indexes in `items` of the keys that it lacks.
    std::map<NodeId, std::vector<size_t>> absent;
    std::vector<NodeId> waiting;  // The nodes that have not replied yet.
    uint64_t request = 0;         // The id of the outstanding request, or 0.
    uint64_t resend_at_us = 0;
    uint64_t deadline_us = 0;  // The deadline of the current phase.
  };

  bool has_active_round() const;
  void queue_due_partitions(Now now);
  void advance(ActiveRound& batch, Now now);
  void resume(Now now);
  void begin(ActiveRound& batch, uint16_t partition, Now now);
  bool coordinates(uint16_t partition) const;
  bool is_due(uint16_t partition, Now now);
  NodeId find_blocking_node(uint16_t partition) const;
  bool is_round_current(const ActiveRound& batch) const;
  bool is_cache() const { return core_.config.cache.evicts(); }
  bool reaps_early(uint16_t partition, Now now);
  bool is_worth_scanning(uint16_t partition, Now now);
  bool is_full(const ActiveRound& batch) const;
  uint64_t grace_ms(const KeyRef& key, const State& state) const;
  void read_page(ActiveRound& batch, Now now);
  void take_page(ActiveRound& batch, const core::ScannedPage& page, Now now);
  std::optional<Item> reap_candidate(const core::VisitedKey& key, Now now);
  void share_counters(ActiveRound& batch, Now now);
  void prepare(ActiveRound& batch, Now now);
  void take_vote(ActiveRound& batch, NodeId from, const RoundReply& reply);
  static void spare_watched_keys(ActiveRound& batch, const RoundReply& reply);
  static void take_confirmation(ActiveRound& batch, NodeId from, const RoundReply& reply);
  void call(ActiveRound& batch, Phase phase, std::span<const NodeId> nodes, Now now);
  void send_calls(ActiveRound& batch, Now now);
  void phase_done(ActiveRound& batch, Now now);
  void stop_waiting(ActiveRound& batch, NodeId node, Now now);
  void give_up(ActiveRound& batch, NodeId because_of);
  void finish_round(ActiveRound& batch, Now now);

  core::ShardCore& core_;
  CounterFolder folder_;
  RoundVoter voter_;
  /// The request id counter. It starts at a different value after each restart, so that replies to
  /// an earlier process match no request.
  uint64_t counter_;
  std::array<ActiveRound, 16> rounds_;
  std::deque<uint16_t> due_;
  struct Pass {
    KeyCursor cursor;       // The position at which the next scan resumes.
    bool is_begun = false;  // If false, the next scan starts from the beginning.
    bool is_early = false;  // The result of reaps_early() when the scan began.
    bool is_dense = false;  // Whether the last batch of records had keys to remove.
    /// The earliest time at which a scanned key's grace period ends, so that it can be removed.
    uint64_t next_due_ms = UINT64_MAX;
    uint64_t paused_until_us = 0;  // No scan starts before this time.
    /// No scan starts before this time unless the number of dead or crowded keys changes.
    uint64_t idles_until_us = 0;
    uint64_t dead_left = 0;  // The number of deleted and expired keys at the end of the last scan.
    uint64_t crowded_left = 0;
    /// The number of deleted and expired keys, but not evicted ones, that the scan had to keep.
    uint64_t in_grace = 0;
    uint64_t scanned_us = 0;  // When the last scan ended or, if it did not end, began.
  };
  std::map<uint16_t, Pass> passes_;
  bool is_cycle_ = false;
  uint64_t cycle_began_us_ = 0;
  uint64_t waiting_ = 0;  // The number of partitions whose cleanup was blocked in this cycle.
  NodeId held_up_by_ = 0;
  Stamp highest_seen_ = 0;
};

}  // namespace kindred::maintenance

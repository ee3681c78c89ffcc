#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/key_cursor.h"
#include "replication/reaping/round_voter.h"

namespace kindred {

/// Permanently removes (reaps) tombstones, expired keys and obsolete version vector entries. Each
/// batch of keys is removed in a numbered cleanup round, or reap round, in which all replicas of
/// the partition must agree. The partition's first replica coordinates the rounds, one at a time
/// per shard.
///
/// This class also empties replicas that missed a round, because they could bring deleted data
/// back, and fetches the current round number for new replicas. See docs/design/reaping.md.
class Reaper {
 public:
  explicit Reaper(ShardCore& core) : core_(core), voter_(core), counter_(core.config.id_seed) {}

  /// Queues a tombstone cleanup round for each partition that has something to remove and whose
  /// first replica is this node. Does nothing if the previous cycle is still running.
  void start_cycle(Now now);
  void tick(Now now);
  /// Returns whether tick() has work to do.
  bool active() const;
  /// Asks peers for the number of the latest tombstone cleanup round, in each partition for which
  /// this node does not know it. Call this when replicas are added or a peer comes up.
  void look_again(Now now);
  /// Makes the next tick ask peers for the cleanup round numbers that this node does not know.
  void note_unknown() {
    has_unknown_ = true;
    look_again_us_ = 0;
  }
  void on_peer_down(NodeId peer, Now now);
  /// Cancels the pauses between scans, because the grace periods may have changed.
  void config_changed();

  void on_call(NodeId from, const RoundCall& call, Now now);
  void on_reply(NodeId from, const RoundReply& reply, Now now);
  void on_loaded(uint64_t id, LoadStatus status, const State& state, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done, Now now);

 private:
  enum class Phase : uint8_t { kIdle, kScanning, kPreparing, kBarring, kCommitting, kAnnouncing };
  struct Item {
    std::string key;
    KeyRef ref;
    Digest digest = 0;
    Stamp highest = 0;  // The highest timestamp in the key's state.
    bool is_drop = false;
    bool is_agreed = true;
  };
  /// The state of the tombstone cleanup round in progress.
  struct ActiveRound {
    Phase phase = Phase::kIdle;
    uint16_t partition = 0;
    Epoch epoch = 0;
    uint64_t document = 0;
    ActorId actor = 0;
    Round base = 0;
    Round round = 0;
    KeyCursor place;
    bool is_last = false;  // Whether the scan has reached the end of the partition.
    std::vector<Item> items;
    std::vector<ActorId> in_use;
    std::vector<NodeId> waiting;  // The nodes that have not replied yet.
    uint64_t request = 0;         // The id of the outstanding request or range read, or 0.
    uint64_t resend_at_us = 0;
    uint64_t ends_us = 0;  // The deadline of the current phase.
  };

  uint64_t next_id();
  void go_on(Now now);
  void begin(uint16_t partition, Now now);
  bool is_due(uint16_t partition, Now now);
  NodeId find_blocking_node(uint16_t partition) const;
  bool still_holds() const;
  uint64_t expired_grace_ms() const;
  void read_page(Now now);
  void take_page(bool ok, std::span<const RangeEntry> entries, bool done, Now now);
  std::optional<Item> reap_candidate(const RangeEntry& entry, Now now);
  void prepare(Now now);
  void take_vote(NodeId from, const RoundReply& reply, Now now);
  void call(Phase phase, std::span<const NodeId> nodes, Now now);
  void send_calls(Now now);
  void resend_commit(Now now);
  void send_call(NodeId to, const RoundCall& message, Now now);
  void phase_done(Now now);
  void give_up(NodeId because_of);
  void finish_round(Now now);
  void answer_own(Now now);

  void maintain_replicas(Now now);
  bool is_unknown(uint16_t partition) const;
  void request_current_round(uint16_t partition);
  void on_current_round(uint16_t partition, const RoundReply& reply);
  void empty_one();
  void erase_page(bool ok, std::span<const RangeEntry> entries, bool done, Now now);
  void emptied();

  ShardCore& core_;
  RoundVoter voter_;
  /// The request id counter. It starts at a different value after each restart, so that replies to
  /// an earlier process match no request.
  uint64_t counter_;
  ActiveRound active_round_;
  std::deque<uint16_t> due_;
  struct Pass {
    KeyCursor place;        // The position at which the next scan resumes.
    bool is_begun = false;  // If false, the next scan starts from the beginning.
    bool is_dense = false;  // Whether the last page scanned had keys to remove.
    /// The earliest time at which a scanned key's grace period ends, so that it can be removed.
    uint64_t next_due_ms = UINT64_MAX;
    uint64_t rests_until_us = 0;  // No scan starts before this time.
    /// No scan starts before this time unless the number of deleted and expired keys changes.
    uint64_t idles_until_us = 0;
    uint64_t dead_left = 0;  // The number of deleted and expired keys at the end of the last scan.
  };
  std::map<uint16_t, Pass> passes_;
  bool is_cycle_ = false;
  uint64_t waiting_ = 0;  // The number of partitions whose cleanup was blocked in this cycle.
  NodeId held_up_by_ = 0;
  Stamp highest_seen_ = 0;

  uint64_t look_again_us_ = 0;
  /// Whether some partition's latest cleanup round number must be fetched from a peer.
  bool has_unknown_ = false;
  std::map<uint64_t, uint16_t> asked_;  // Maps request ids to partitions.
  std::optional<uint16_t> emptying_;
  KeyCursor emptying_place_;
  uint64_t emptying_request_ = 0;
  bool emptying_is_read_ = false;  // Whether the replica being emptied was scanned to its end.
  bool emptying_starts_over_ = false;
  std::set<uint64_t> emptying_stores_;  // The ids of pending deletes.
};

}  // namespace kindred

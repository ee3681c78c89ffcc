#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "replication/colocation/key_layout.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/partition_scanner.h"
#include "replication/eviction/access_table.h"

namespace kindred::eviction {

/// A key that the policy allows to evict, as the local replica holds it.
struct Candidate {
  std::string name;
  uint64_t hash = 0;
  Digest digest = 0;
  uint64_t bytes = 0;           // What the key counts towards `maxmemory`.
  uint64_t expiry_time_ms = 0;  // 0 if the key has no TTL.
  uint64_t written_ms = 0;
  uint16_t slot = 0;
  uint16_t partition = 0;
  bool is_string = true;

  KeyRef key() const { return {.key = name, .hash = hash, .slot = slot, .partition = partition}; }
  bool is_expired(uint64_t now_ms) const { return expiry_time_ms != 0 && expiry_time_ms <= now_ms; }
};

/// An index of a shard's evictable keys, so that choosing a victim needs no disk. Writes update it,
/// and a scan adds the keys that were already stored. If they do not all fit, the scan continues at
/// the pace of the evictions, and its keys replace random entries.
class Candidates {
 public:
  /// The shard must have a cluster configuration. Create a new index when keys have disappeared
  /// without a write, or when the rules for which keys are evictable have changed.
  explicit Candidates(core::ShardCore& core);

  /// Adds, updates or removes the key according to its new state.
  void note(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms);
  void erase(uint64_t key_hash);
  /// Removes a key that is about to be evicted, and lets the scan find some more.
  Candidate take(uint64_t key_hash);
  /// Lets the scan find more keys, because the indexed ones cannot be evicted at present.
  void want_more();

  /// The results of these functions are valid until the index changes.
  const std::deque<Candidate>& all() const { return entries_; }
  const Candidate* find(uint64_t key_hash) const;
  /// Returns true until the index is either complete or full. It is not a fair sample before then.
  bool is_filling() const { return is_filling_; }
  bool is_complete() const { return !has_omitted_ && unscanned_.empty(); }

  /// Continues the scan if more keys are needed.
  void scan(Now now);

 private:
  size_t bytes_max() const { return core_.config.eviction_bytes_max / core_.config.shard_count; }
  bool qualifies(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms) const;
  void put(const KeyRef& key, const core::KeyStats& stats, uint64_t written_ms);
  void begin_pass(Now now);
  void start_partition();
  void on_page(const core::ScannedPage& page, Now now);
  void add_scanned(const core::VisitedKey& key, Now now);

  core::ShardCore& core_;
  RandomSequence random_;
  const colocation::KeyLayout layout_;
  std::deque<Candidate> entries_;
  std::unordered_map<uint64_t, size_t> positions_;  // Maps key hashes to indexes of `entries_`.
  size_t bytes_ = 0;
  bool is_filling_ = true;
  bool has_omitted_ = true;  // True if a key was left out since the scan's current pass began.

  std::vector<uint16_t> unscanned_;  // The pass's remaining partitions. The last is being read.
  core::PartitionScanner scanner_;
  int64_t keys_wanted_ = 0;  // How many keys the scan should still find. It may overshoot.
};

/// Applies the eviction policy. It ranks a sample of the candidates, and queues the coldest ones by
/// partition, so that consecutive evictions share a log entry.
class VictimQueue {
 public:
  /// The arguments must outlive the queue.
  VictimQueue(core::ShardCore& core, const AccessTable& accesses, Candidates& candidates)
      : core_(core), accesses_(accesses), candidates_(candidates), random_(core.ports.random()) {}

  /// Chooses new victims if the queue is empty or old. Returns false if it finds none.
  bool refill(Now now);
  /// Returns the highest rank among the victims that were last chosen, or kNoRank if none is left.
  Rank rank() const { return queue_.empty() ? kNoRank : rank_; }
  /// Removes the next victim from the candidates and returns it. Keys that have been used since
  /// they were chosen are skipped. Returns nullopt if the queue is empty.
  std::optional<Candidate> pop(Now now);

 private:
  struct Victim {
    Rank rank = 0;
    uint64_t key_hash = 0;
    uint16_t partition = 0;
  };

  void sample(size_t count, Now now);
  Rank rank_of(const Candidate& candidate, uint64_t now_ms) const;
  bool is_available(const Candidate& candidate) const;

  core::ShardCore& core_;
  const AccessTable& accesses_;
  Candidates& candidates_;
  RandomSequence random_;
  std::vector<Victim> queue_;  // The next victim is last.
  Rank rank_ = kNoRank;
  uint64_t salt_ = 0;  // Determines the random ranks and the order of partitions.
  uint64_t stale_at_us_ = 0;
  size_t stale_at_size_ = 0;  // Victims are also chosen again if the index outgrows this size.
  uint64_t retry_at_us_ = 0;
};

}  // namespace kindred::eviction

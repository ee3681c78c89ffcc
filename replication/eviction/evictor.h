#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/coordinator/coordinator.h"
#include "replication/eviction/candidates.h"

namespace kindred::eviction {

/// A shard's part in keeping its node within `maxmemory` (docs/design/storage.md). It tracks the
/// use of keys and evicts the coldest. Without a limit or a policy it allocates nothing. Use it
/// only on the shard's thread.
class Evictor final : private core::KeyObserver {
 public:
  /// The longest time that should pass between calls to poll().
  static constexpr uint64_t kPollMs = 10;

  /// The arguments must outlive the object.
  Evictor(core::ShardCore& core, coordinator::Coordinator& coordinator);
  Evictor(const Evictor&) = delete;
  Evictor& operator=(const Evictor&) = delete;

  /// Call this after the ShardConfig or the cluster configuration has changed.
  void reconfigure();
  /// Records that a client of this node has used a key in one of the shard's partitions. The other
  /// replicas are told in batches. Those are not acknowledged, because a lost one only makes the
  /// choice of victims less accurate.
  void note_use(uint16_t partition, const KeyUse& use, Now now);
  /// Sends the recorded uses at once, so that they arrive before a request that asks about them.
  void flush_uses();
  void on_report(const AccessReport& report, Now now);

  /// Starts evictions if the node is over its limit, and returns this shard's status. `others` is
  /// the sum of what the node's other shards last returned. Call it only after the startup's
  /// records have been counted. It takes O(partitions).
  MemoryStatus poll(const MemoryStatus& others, Now now);
  /// Returns by how much a node with this much live data exceeds `maxmemory`.
  uint64_t excess_of(uint64_t node_bytes) const {
    return node_bytes - std::min(node_bytes, core_.config.cache.maxmemory);
  }
  bool needs_polls() const { return accesses_.has_value() || !evictions_.empty(); }

 private:
  /// Everything besides writes that determines which keys are candidates.
  struct Rules {
    bool evicts = false;
    bool is_volatile = false;
    uint32_t partitions = 0;
    Stamp flush_stamp = 0;
    Keyspaces keyspaces;
    membership::KeyMigration migration;
    friend bool operator==(const Rules&, const Rules&) = default;
  };
  /// An eviction that this shard has requested. It lasts until it is answered and the local replica
  /// of its key has changed. If that replica does not change, it is probably outdated, and is
  /// repaired.
  struct Eviction {
    enum class Phase : uint8_t { kEvicting, kAnswered, kRepairing, kRepaired, kLoading };
    Candidate victim;
    Phase phase = Phase::kEvicting;
  };

  void on_key_changed(const KeyRef& key, const core::KeyStats& before, const core::KeyStats& after,
                      uint64_t now_ms) override;
  KeyUsage usage_of(const KeyRef& key, uint64_t written_ms, uint64_t now_ms) const override;
  void note_state(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms);
  bool evict(uint64_t excess_bytes, const MemoryStatus& others, Now now);
  bool is_full() const;
  void start(Candidate victim, Now now);
  void submit(ClientToken token, Operation operation, Now now);
  void on_reply(ClientToken token, const Outcome& outcome);
  void advance(ClientToken token, Eviction& eviction, Now now);

  core::ShardCore& core_;
  coordinator::Coordinator& coordinator_;
  Rules rules_;
  std::optional<AccessTable> accesses_;   // Set while accesses are tracked.
  std::optional<Candidates> candidates_;  // This and `victims_` are set while keys may be evicted.
  std::optional<VictimQueue> victims_;

  std::vector<std::pair<uint16_t, KeyUse>> unreported_;  // The uses, with their partitions.
  uint64_t report_at_us_ = 0;

  std::unordered_map<ClientToken, Eviction> evictions_;
  std::unordered_map<uint64_t, ClientToken> unchanged_;  // Keyed by the victim's hash.
  /// The monotonic times at which answered requests continue, earliest first.
  std::deque<std::pair<uint64_t, ClientToken>> due_;
  ClientToken last_token_ = 0;
  uint64_t freeing_bytes_ = 0;  // The size of the victims that the local replicas still hold.
  uint64_t polled_us_ = 0;
};

}  // namespace kindred::eviction

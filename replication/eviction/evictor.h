#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "replication/eviction/access_reporter.h"
#include "replication/eviction/evictions.h"
#include "replication/eviction/victim_queue.h"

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
  /// Records that a client of this node has used a key in one of the shard's partitions.
  void note_use(uint16_t partition, const KeyUse& use, Now now);
  /// Sends the recorded uses at once, so that they arrive before a request that asks about them.
  void flush_uses() { reporter_.flush(); }
  void on_report(const AccessReport& report, Now now);

  /// Starts evictions if the node is over its limit, and returns this shard's status. `others` is
  /// the sum of what the node's other shards last returned. Call it only after the startup's
  /// records have been counted. It takes O(partitions).
  MemoryStatus poll(const MemoryStatus& others, Now now);
  /// Returns by how much a node with this much live data exceeds `maxmemory`.
  uint64_t excess_of(uint64_t node_bytes) const {
    return node_bytes - std::min(node_bytes, core_.config.cache.maxmemory);
  }
  bool needs_polls() const { return accesses_.has_value() || !evictions_.is_idle(); }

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

  void on_key_changed(const KeyRef& key, const core::KeyStats& before, const core::KeyStats& after,
                      uint64_t now_ms) override;
  KeyUsage usage_of(const KeyRef& key, uint64_t written_ms, uint64_t now_ms) const override;
  void note_candidate(const KeyRef& key, const core::KeyStats& stats, uint64_t now_ms);
  bool evict(uint64_t excess_bytes, const MemoryStatus& others, Now now);

  core::ShardCore& core_;
  AccessReporter reporter_;
  Evictions evictions_;
  Rules rules_;
  std::optional<AccessTable> accesses_;   // Set while accesses are tracked.
  std::optional<Candidates> candidates_;  // This and `victims_` are set while keys may be evicted.
  std::optional<VictimQueue> victims_;
};

}  // namespace kindred::eviction

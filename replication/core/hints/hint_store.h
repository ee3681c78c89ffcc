#pragma once

#include "replication/core/hints/hint_reader.h"
#include "replication/core/hints/hint_tracker.h"
#include "replication/core/shard_config.h"
#include "replication/core/shard_metrics.h"
#include "replication/core/store/storage_health.h"
#include "replication/core/topology.h"

namespace kindred::core {

/// Writes and erases hints (writes held for unreachable replicas), and enforces their size limit.
class HintStore {
 public:
  /// The components that this class uses. They must outlive it.
  struct Parts {
    const ShardConfig& config;
    const Topology& topology;
    const StorageHealth& storage;
    ShardPorts& ports;
    ShardMetrics& metrics;
    HintTracker& hints;
    HintReader& hint_reader;
  };

  explicit HintStore(const Parts& parts) : parts_(parts) {}

  /// Returns the total size of all hints up to which hints for `target` are accepted. Remote sites
  /// get only half of the space, so that a WAN outage leaves room for sloppy quorums in this site.
  uint64_t bytes_max(NodeId target) const {
    return parts_.config.hint_bytes_max / (parts_.topology.sites().is_local(target) ? 1 : 2);
  }
  /// Stores `after` as a hint, replacing the hint that `before` describes. `record` is the encoding
  /// of `after`, or empty if the caller has none. Returns kFailed on a storage error or if hints
  /// would exceed their size limit.
  [[nodiscard]] StoreStatus commit(const KeyRef& hint, const HintMark& before, const State& after,
                                   std::string_view record, Durability durability,
                                   StoreToken token);
  /// Erases a hint and records the reason `why` in the metrics. Returns false if the storage engine
  /// refuses.
  bool erase(const KeyRef& hint, const HintMark& before, HintRemoval why);

 private:
  const Parts parts_;
};

}  // namespace kindred::core

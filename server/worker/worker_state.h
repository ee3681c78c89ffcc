#pragma once

#include <atomic>
#include <memory>

#include "server/io/loop.h"
#include "server/worker/node_shared.h"

namespace kindred::worker {

class ShardDriver;

/// Returns the worker that serves a partition. Keyspaces with their own replica count have extra
/// partitions over the same slots, and all partitions of a slot map to the same worker. So do all
/// partitions of a log group, because they are in one lane (see LogGroups::lanes).
inline uint8_t worker_for_partition(uint16_t partition, const Ring& ring, uint32_t lanes,
                                    uint8_t worker_count) {
  return static_cast<uint8_t>(partition % ring.slot_partitions() % lanes % worker_count);
}

/// The data that all parts of one worker read. Use it only on that worker's thread.
struct WorkerState {
  /// Reads the clocks into `now` and returns the result.
  Now refresh_now();

  uint8_t worker_of(uint16_t partition) const {
    if (worker_count == 1) {
      return 0;
    }
    return driver == nullptr
               ? index
               : worker_for_partition(partition, view->cluster_config->ring, lanes, worker_count);
  }
  /// Returns the number of workers that serve partitions. The others only serve their clients.
  uint8_t shard_count() const {
    return static_cast<uint8_t>(std::min<uint32_t>(lanes, worker_count));
  }

  const uint8_t index;
  const uint8_t worker_count;
  io::Loop& loop;
  NodeShared& shared;
  const NodePorts node;
  std::shared_ptr<const config::Config> config;
  std::shared_ptr<const ClusterView> view = std::make_shared<ClusterView>();
  Now now{};
  uint32_t lanes = 1;                   // The LogGroups::lanes of the first cluster configuration.
  uint32_t busy_clients = 0;            // See BatchDelay.
  ShardDriver* driver = nullptr;        // Null until the node has joined a cluster.
  bool is_startup_scan_done = false;    // True once the worker has read its stored records.
  std::atomic<uint64_t> iterations{0};  // Any thread may read this count of loop iterations.
  /// True if some replica is still copying its data from other nodes. Any thread may read it.
  std::atomic<bool> is_bootstrapping{false};
};

}  // namespace kindred::worker

#pragma once

#include <atomic>
#include <memory>

#include "server/io/loop.h"
#include "server/worker/node_ports.h"
#include "server/worker/node_shared.h"

namespace kindred::worker {

class ShardDriver;

/// Returns the worker that serves a partition. Keyspaces with their own replica count have extra
/// partitions over the same slots, and all partitions of a slot map to the same worker.
inline uint8_t worker_for_partition(uint16_t partition, const Ring& ring, uint8_t worker_count) {
  return static_cast<uint8_t>(partition % ring.slot_partitions() % worker_count);
}

/// The data that all parts of one worker read. Use it only on that worker's thread.
struct WorkerState {
  /// Reads the clocks into `now` and returns the result.
  Now refresh_now();

  uint8_t worker_of(uint16_t partition) const {
    if (worker_count == 1) {
      return 0;
    }
    return view->cluster_config == nullptr
               ? static_cast<uint8_t>(partition % worker_count)
               : worker_for_partition(partition, view->cluster_config->ring, worker_count);
  }

  const uint8_t index;
  const uint8_t worker_count;
  io::Loop& loop;
  NodeShared& shared;
  const NodePorts node;
  std::shared_ptr<const config::Config> config;
  std::shared_ptr<const ClusterView> view = std::make_shared<ClusterView>();
  Now now{};
  ShardDriver* driver = nullptr;        // Null until the node has joined a cluster.
  bool is_startup_scan_done = false;    // True once the worker has read its stored records.
  std::atomic<uint64_t> iterations{0};  // Any thread may read this count of loop iterations.
};

}  // namespace kindred::worker

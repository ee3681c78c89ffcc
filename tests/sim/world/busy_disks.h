#pragma once

#include <cstdint>
#include <map>

#include "replication/core/backlog_detector.h"
#include "replication/ports/ports.h"

namespace kindred::sim {

class SimCluster;
class SimNode;

/// Makes the stores of random nodes wait for compactions that last several request timeouts, and
/// reports those nodes as busy in the way that the server does. Does nothing unless the plan has
/// `busy_disks`.
class BusyDisks {
 public:
  explicit BusyDisks(SimCluster& cluster) : cluster_(cluster) {}

  void schedule();
  /// Counts a store that would take `delay_us`, and returns its delay including any compaction.
  uint64_t delay_store(const SimNode& node, uint64_t delay_us);

 private:
  struct Queue {
    uint64_t compacts_until_us = 0;
    core::QueueCounts counts;
    core::BacklogDetector detector;
  };

  void start_compactions();
  void sample();
  void report(NodeId busy);

  SimCluster& cluster_;
  std::map<uint32_t, Queue> queues_;  // By node number.
};

}  // namespace kindred::sim

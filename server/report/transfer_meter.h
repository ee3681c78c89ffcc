#pragma once

#include <cstdint>
#include <deque>
#include <set>
#include <vector>

#include "replication/membership/cluster.h"
#include "server/report/node_report.h"

namespace kindred::report {

/// Returns true while partitions move or a member is leaving.
bool is_ring_changing(const membership::ClusterConfig& cluster);

/// Returns the nodes that gain a replica through `move`.
std::vector<NodeId> receivers_of(const membership::ClusterConfig& cluster,
                                 const membership::Move& move);

/// Measures the progress of the replicas that this node copies. The cluster configuration forgets
/// finished moves, so the meter remembers them until the whole change has ended. It is not
/// thread-safe.
class TransferMeter {
 public:
  struct Sample {
    std::vector<uint16_t> pending = {};  // The distinct partitions that the node has yet to copy.
    uint64_t received_bytes = 0;         // The total since the node started.
    uint64_t handoff_work = 0;  // A number that changes while the node hands data to other nodes.
  };

  /// Call this about once a second. `now_ms` is a monotonic time.
  void update(const membership::ClusterConfig& cluster, NodeId self, const Sample& sample,
              uint64_t now_ms);
  const TransferProgress& progress() const { return progress_; }

 private:
  struct Point {
    uint64_t time_ms = 0;
    uint32_t done = 0;
    uint64_t bytes = 0;
  };

  void estimate(const Point& now);

  TransferProgress progress_;
  std::set<uint16_t> partitions_;  // The partitions of the current change, finished or not.
  Point start_;                    // The last sample before the current change.
  std::deque<Point> recent_;       // The samples from which the rates are computed, oldest first.
  std::pair<uint64_t, uint64_t> work_;  // Two numbers of which a change means progress.
  uint64_t progress_ms_ = 0;
};

}  // namespace kindred::report

#pragma once

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <span>

#include "replication/core/topology.h"

namespace kindred::core {

/// Remembers when each node last reported that it is busy, which means that it has a backlog and is
/// working through it. Each report restarts the timeouts of the waits for that node. A failed node
/// sends no reports, so waits for it end on time. See docs/design/runtime.md.
class BusyNodes {
 public:
  /// Reports prolong one wait by at most this much, because its message may have been lost.
  static constexpr uint64_t kExtensionUsMax = 60'000'000;

  explicit BusyNodes(const Topology& topology) : topology_(topology) {}

  void note(NodeId node, uint64_t now_us) {
    reported_us_[node] = std::max(reported_us_[node], now_us);
  }
  /// Returns the monotonic time of the node's last report, or 0 if there was none.
  uint64_t reported_us(NodeId node) const;

  /// Returns the monotonic time from which to measure the timeout of a wait for `nodes` that began
  /// at `began_us`.
  uint64_t timeout_start_us(std::span<const NodeId> nodes, uint64_t began_us) const;
  /// Like the other overload, for a wait that this node or any replica of the partition can delay.
  uint64_t timeout_start_us(uint16_t partition, uint64_t began_us) const;

 private:
  const Topology& topology_;
  boost::container::flat_map<NodeId, uint64_t> reported_us_;
};

}  // namespace kindred::core

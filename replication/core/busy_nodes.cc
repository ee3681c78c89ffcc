#include "replication/core/busy_nodes.h"

#include <algorithm>

namespace kindred::core {

uint64_t BusyNodes::reported_us(NodeId node) const {
  const auto found = reported_us_.find(node);
  return found != reported_us_.end() ? found->second : 0;
}

uint64_t BusyNodes::timeout_start_us(std::span<const NodeId> nodes, uint64_t began_us) const {
  uint64_t start_us = began_us;
  for (const NodeId node : nodes) {
    start_us = std::max(start_us, reported_us(node));
  }
  return std::min(start_us, began_us + kExtensionUsMax);
}

uint64_t BusyNodes::timeout_start_us(uint16_t partition, uint64_t began_us) const {
  const NodeId self[] = {topology_.self()};
  return std::max(timeout_start_us(self, began_us),
                  timeout_start_us(topology_.write_targets(partition), began_us));
}

}  // namespace kindred::core

#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/session/service/node_service.h"

namespace kindred::session {

/// Formats a number as 16 hexadecimal digits.
[[nodiscard]] std::string hex(uint64_t number);

/// Formats a node id as a Redis Cluster node name: 40 hexadecimal digits, padded with leading
/// zeros.
[[nodiscard]] std::string node_name_hex(NodeId id);

/// An inclusive range of hash slots and the node that serves it.
struct HeldRange {
  NodeId holder = 0;
  uint16_t first = 0;
  uint16_t last = 0;
};

/// Returns the slot ranges that have a live replica, in ascending order. Adjacent ranges of the
/// same node are merged.
[[nodiscard]] std::vector<HeldRange> held_ranges(const Ring& ring,
                                                 const std::vector<NodeId>& advertised_nodes);

}  // namespace kindred::session

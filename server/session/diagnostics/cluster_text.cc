#include "server/session/diagnostics/cluster_text.h"

#include <cstdio>

namespace kindred::session {

std::string hex(uint64_t number) {
  char digits[17];
  std::snprintf(digits, sizeof(digits), "%016llx", static_cast<unsigned long long>(number));
  return digits;
}

std::string node_name_hex(NodeId id) {
  return std::string(24, '0') + hex(id);
}

std::vector<HeldRange> held_ranges(const Ring& ring, const std::vector<NodeId>& advertised_nodes) {
  std::vector<HeldRange> ranges;
  for (PartitionIndex partition = 0;
       partition < std::min<std::size_t>(advertised_nodes.size(), ring.slot_partitions());
       ++partition) {
    const NodeId holder = advertised_nodes[partition];
    if (holder == 0) {
      continue;
    }
    const SlotRange slots = ring.slots_of(partition);
    if (!ranges.empty() && ranges.back().holder == holder &&
        ranges.back().last + 1 == slots.first) {
      ranges.back().last = slots.last;
    } else {
      ranges.push_back({holder, slots.first, slots.last});
    }
  }
  return ranges;
}

}  // namespace kindred::session

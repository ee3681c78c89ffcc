#pragma once

#include <cstdint>
#include <span>

#include "replication/health/report.h"

namespace kindred::health {

/// What a node knows about a live member, or about itself.
struct EntryCandidate {
  NodeId id = 0;
  Lifecycle lifecycle = Lifecycle::kRunning;
  bool refuses_writes = false;
  bool is_leaving = false;
  bool is_remote = false;  // True if the member is in another data centre.
  bool is_bootstrapping = false;
  uint64_t incarnation = 0;  // The member's SWIM incarnation number.
};

/// Chooses the node for clients that send all their commands to one node. Returns 0 if no candidate
/// accepts commands. The order of the candidates does not matter. See docs/design/tools.md.
[[nodiscard]] NodeId choose_entry_node(std::span<const EntryCandidate> candidates);

}  // namespace kindred::health

#include "replication/health/entry_node.h"

#include <tuple>

namespace kindred::health {
namespace {

/// The lowest rank wins. A member's incarnation rises when it recovers from a failure, so clients
/// are not normally sent back to it.
auto entry_rank(const EntryCandidate& node) {
  const bool is_last_resort =
      node.lifecycle == Lifecycle::kDrained || node.is_leaving || node.refuses_writes;
  return std::tuple(is_last_resort, node.is_remote, node.is_bootstrapping, node.incarnation,
                    node.id);
}

}  // namespace

NodeId choose_entry_node(std::span<const EntryCandidate> candidates) {
  const EntryCandidate* best = nullptr;
  for (const EntryCandidate& node : candidates) {
    const bool accepts_commands =
        node.lifecycle != Lifecycle::kStarting && node.lifecycle != Lifecycle::kStopping;
    if (accepts_commands && (best == nullptr || entry_rank(node) < entry_rank(*best))) {
      best = &node;
    }
  }
  return best != nullptr ? best->id : 0;
}

}  // namespace kindred::health

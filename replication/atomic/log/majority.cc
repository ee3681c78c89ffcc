#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

Majority::Majority(const core::ShardCore& core, uint16_t partition)
    : old_(core.topology.cluster().ring.owners(partition)),
      replicas_(core.topology.cluster().replicas_for_quorum(partition)) {
  if (core.topology.is_moving(partition)) {
    const auto& arriving = core.topology.cluster().find_move(partition)->new_replicas;
    new_ = {arriving.data(), arriving.size()};
  }
}

bool is_majority_up(const core::ShardCore& core, uint16_t partition) {
  if (!core.topology.is_moving(partition) &&
      core.topology.replicas_up(partition) == core.topology.replica_count_of(partition)) {
    return core.topology.replica_count_of(partition) > 0;
  }
  return Majority(core, partition).is_met([&](NodeId node) {
    return support_of(core.topology.is_up(node));
  });
}

}  // namespace kindred::atomic

#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

Majority::Majority(const core::ShardCore& core, uint16_t group)
    : old_(core.topology.cluster().ring.owners(group)),
      replicas_(core.topology.cluster().replicas_for_quorum(group)) {
  if (core.topology.is_moving(group)) {
    const auto& arriving = core.topology.cluster().find_move(group)->new_replicas;
    new_ = {arriving.data(), arriving.size()};
  }
}

bool is_majority_up(const core::ShardCore& core, uint16_t group) {
  if (!core.topology.is_moving(group) &&
      core.topology.replicas_up(group) == core.topology.replica_count_of(group)) {
    return core.topology.replica_count_of(group) > 0;
  }
  return Majority(core, group).is_met([&](NodeId node) {
    return support_of(core.topology.is_up(node));
  });
}

}  // namespace kindred::atomic

#include "replication/core/shard_core.h"

#include <utility>
#include "replication/base/assert.h"

namespace kindred::core {

namespace {

/// The default implementation has no state, so all shards can share one instance.
LargeRecordPorts& default_large_ports() {
  static LargeRecordPorts ports;
  return ports;
}

entropy::BudgetLimits budget_limits(const ShardConfig& config) {
  return {config.background_bytes_per_s / std::max<uint8_t>(1, config.shard_count),
          config.background_p99_target_us};
}

}  // namespace

ShardCore::ShardCore(const ShardConfig& shard_config, NodeId self_id, ShardPorts& shard_ports,
                     LargeRecordPorts* large_ports)
    : config(shard_config),
      self(self_id),
      ports(shard_ports),
      large(large_ports != nullptr ? *large_ports : default_large_ports()),
      topology(self, config),
      budget(budget_limits(config)),
      replicas(config, topology, ports, key_changes),
      round_marks({config, topology, storage, ports, metrics, replicas, now_ms}),
      store({config, topology, storage, ports, large, metrics, replicas, round_marks, key_changes,
             expiries, field_expiries, hints, logs}) {}

void ShardCore::set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster) {
  topology.set_cluster(std::move(cluster));
  hints.set_slot_partitions(topology.partitions().slot_partitions());
  replicas.refresh_tree_level();
}

void ShardCore::set_config(const ShardConfig& fresh) {
  config = fresh;
  budget.set_limits(budget_limits(fresh));
  topology.on_config_changed();
}

Stamp ShardCore::stamp(Now now, uint16_t partition, const State& state, Stamp above) {
  const Stamp floor = std::max({above, state.highest_stamp(), round_marks.stamp_floor(partition)});
  const Stamp next = clock.next(now.cluster_ms, floor);
  KINDRED_ASSERT(next == 0 || next > floor,
                 "A new version is newer than the key's other versions and the last flush.");
  return next;
}

}  // namespace kindred::core

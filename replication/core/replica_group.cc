#include "replication/core/replica_group.h"

#include <algorithm>
#include <map>
#include <string_view>

namespace kindred::core {

uint8_t smallest_quorum(const membership::ClusterConfig& cluster, PartitionIndex partition,
                        uint8_t configured, QuorumScope scope) {
  uint8_t smallest = quorum_size(configured, cluster.replicas_for_quorum(partition));
  if (scope == QuorumScope::kGlobal) {
    return smallest;
  }
  std::map<std::string_view, size_t> replicas_by_site;
  for (const NodeId node : cluster.serving_replicas(partition)) {
    ++replicas_by_site[cluster.find_member(node)->datacenter];
  }
  for (const auto& [site, replicas] : replicas_by_site) {
    smallest = std::min(smallest, quorum_size(configured, replicas));
  }
  return smallest;
}

uint8_t smallest_write_quorum(const membership::ClusterConfig& cluster, PartitionIndex partition,
                              const QuorumDefaults& defaults) {
  uint8_t smallest = smallest_quorum(cluster, partition, defaults.write, defaults.scope);
  for (const Keyspaces* keyspaces : {&cluster.keyspaces, &cluster.key_migration.other}) {
    for (const Keyspace& keyspace : *keyspaces) {
      const QuorumDefaults own = with_keyspace(defaults, &keyspace);
      smallest = std::min(smallest, smallest_quorum(cluster, partition, own.write, own.scope));
    }
  }
  return smallest;
}

}  // namespace kindred::core

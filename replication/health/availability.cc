#include "replication/health/availability.h"

#include <algorithm>

#include "replication/keyspace/key_partitions.h"

namespace kindred::health {
namespace {

/// Returns, for each layer, the distinct quorum settings that apply to its keys.
std::vector<std::vector<core::QuorumDefaults>> quorums_by_layer(
    const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults) {
  std::vector<std::vector<core::QuorumDefaults>> layers = {
      {core::with_keyspace(defaults, nullptr)}};
  std::vector<std::string> patterns;
  for (const membership::Layer& layer : cluster.layers) {
    patterns.push_back(layer.pattern);
    layers.push_back(
        {core::with_keyspace(defaults, covering_keyspace(cluster.keyspaces, layer.pattern))});
  }
  for (const Keyspace& keyspace : cluster.keyspaces) {
    auto& quorums = layers[enclosing_layer(patterns, keyspace.pattern)];
    const core::QuorumDefaults quorum = core::with_keyspace(defaults, &keyspace);
    if (std::ranges::count(quorums, quorum) == 0) {
      quorums.push_back(quorum);
    }
  }
  return layers;
}

}  // namespace

Availability::Availability(const membership::ClusterConfig& cluster,
                           const core::QuorumDefaults& defaults, const Reports& reports)
    : cluster_(cluster),
      defaults_(core::with_keyspace(defaults, nullptr)),
      reports_(reports),
      quorums_(quorums_by_layer(cluster, defaults)) {}

std::vector<PartitionIndex> Availability::unavailable_partitions() const {
  std::vector<PartitionIndex> unavailable;
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    const auto is_met = [&](const auto& quorum) { return has_quorums(partition, quorum); };
    if (!std::ranges::all_of(quorums_of(partition), is_met)) {
      unavailable.push_back(partition);
    }
  }
  return unavailable;
}

std::vector<PartitionIndex> Availability::partitions_that_need(const membership::Member& node,
                                                               const Availability& before) const {
  std::vector<PartitionIndex> needing;
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    const auto is_safe = [&](const core::QuorumDefaults& quorum) {
      const bool is_available = has_quorums(partition, quorum);
      if (!is_local(partition, quorum)) {
        return is_available;
      }
      // During a WAN outage, the majority is lost whether or not this node stops.
      return has_local_quorums(partition, quorum, node.datacenter)
                 ? is_available || !before.has_quorums(partition, quorum)
                 : is_available && may_use_other_sites(partition, quorum, node.datacenter);
    };
    if (cluster_.holds(partition, node.id) &&
        !std::ranges::all_of(quorums_of(partition), is_safe)) {
      needing.push_back(partition);
    }
  }
  return needing;
}

bool Availability::serves_any_key(NodeId node) const {
  const membership::Member* member = cluster_.find_member(node);
  const std::string_view site = member == nullptr ? std::string_view() : member->datacenter;
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    for (const core::QuorumDefaults& quorum : quorums_of(partition)) {
      const bool is_default = partition < cluster_.ring.slot_partitions() && quorum == defaults_;
      if ((is_default || quorum.is_sloppy() || is_local(partition, quorum)) &&
          serves(partition, quorum, site)) {
        return true;
      }
    }
  }
  return false;
}

bool Availability::serves(PartitionIndex partition, const core::QuorumDefaults& quorum,
                          std::string_view site) const {
  const std::span<const NodeId> all = cluster_.serving_replicas(partition);
  const auto local =
      is_local(partition, quorum) ? nodes_in(cluster_, site, all) : std::vector<NodeId>();
  const std::span<const NodeId> in_scope = local.empty() ? all : local;
  const auto is_fallback = [&](const auto& member) {
    return quorum.is_sloppy() && !cluster_.holds(partition, member.first);
  };
  const auto fallbacks = static_cast<size_t>(std::ranges::count_if(reports_, is_fallback));
  const size_t primaries = count_usable(partition, quorum.is_sloppy() ? all : in_scope).readers;
  const size_t needed = std::min(quorum_size(quorum.read, in_scope.size()),
                                 quorum_size(quorum.write, in_scope.size()));
  return primaries > 0 && primaries + fallbacks >= needed;
}

/// Returns whether R and W count the replicas of only one of the partition's data centres.
bool Availability::is_local(PartitionIndex partition, const core::QuorumDefaults& quorum) const {
  const std::span<const NodeId> replicas = cluster_.serving_replicas(partition);
  return quorum.scope == QuorumScope::kLocal && std::ranges::any_of(replicas, [&](NodeId node) {
           return cluster_.find_member(node)->datacenter !=
                  cluster_.find_member(replicas[0])->datacenter;
         });
}

bool Availability::has_local_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum,
                                     std::string_view site) const {
  const auto suffices = [&](std::span<const NodeId> replicas, uint8_t configured,
                            size_t Usable::*kind) {
    const std::vector<NodeId> local = nodes_in(cluster_, site, replicas);
    return count_usable(partition, local).*kind >= quorum_size(configured, local.size());
  };
  const auto accepts_writes = [&](std::span<const NodeId> replicas) {
    return suffices(replicas, quorum.write, &Usable::writers) &&
           suffices(replicas, quorum.durable, &Usable::writers);
  };
  const membership::Move* move = cluster_.find_move(partition);
  return suffices(cluster_.serving_replicas(partition), quorum.read, &Usable::readers) &&
         accepts_writes(cluster_.ring.owners(partition)) &&
         (move == nullptr || accepts_writes(move->new_replicas));
}

/// A site with one or two replicas has none to spare, so its maintenance must rely on other sites.
/// They either stand in for the replica, or receive the clients of a site that has no other node.
bool Availability::may_use_other_sites(PartitionIndex partition, const core::QuorumDefaults& quorum,
                                       std::string_view site) const {
  return std::ranges::count(cluster_.members, site, &membership::Member::datacenter) == 1 ||
         (quorum.is_sloppy() &&
          nodes_in(cluster_, site, cluster_.serving_replicas(partition)).size() <= 2);
}

Availability::Usable Availability::count_usable(PartitionIndex partition,
                                                std::span<const NodeId> replicas) const {
  Usable usable;
  for (const NodeId node : replicas) {
    const auto found = reports_.find(node);
    if (found != reports_.end() && found->second.lifecycle != Lifecycle::kStarting &&
        !std::ranges::binary_search(found->second.bootstrapping,
                                    static_cast<uint16_t>(partition))) {
      ++usable.readers;
      usable.writers += found->second.refuses_writes ? 0 : 1;
    }
  }
  return usable;
}

bool Availability::has_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum) const {
  const auto factor = static_cast<uint8_t>(cluster_.replicas_for_quorum(partition));
  const bool needs_only_majority = is_local(partition, quorum);
  const auto rules_for = [&](std::span<const NodeId> replicas) {
    if (needs_only_majority) {
      return core::ResolvedQuorum{};
    }
    auto rules = core::resolve_quorum({}, quorum, factor, static_cast<uint8_t>(replicas.size()));
    core::keep_overlapping({}, quorum, factor, replicas.size(), cluster_.replicas_of(partition),
                           &rules);
    return rules;
  };
  const auto accepts_writes = [&](std::span<const NodeId> replicas) {
    const core::QuorumRule write = rules_for(replicas).write;
    return count_usable(partition, replicas).writers >=
           std::max<size_t>(
               {write.needed, write.durable, core::log_majority(factor, replicas.size())});
  };
  const std::span<const NodeId> serving = cluster_.serving_replicas(partition);
  const membership::Move* move = cluster_.find_move(partition);
  return count_usable(partition, serving).readers >= rules_for(serving).read.needed &&
         accepts_writes(cluster_.ring.owners(partition)) &&
         (move == nullptr || accepts_writes(move->new_replicas));
}

}  // namespace kindred::health

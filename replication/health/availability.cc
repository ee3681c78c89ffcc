#include "replication/health/availability.h"

#include <algorithm>

#include "replication/keyspace/key_partitions.h"

namespace kindred::health {
namespace {

/// Returns the most specific keyspace that covers all keys of `pattern`, or null.
const Keyspace* covering_keyspace(const Keyspaces& keyspaces, std::string_view pattern) {
  const Keyspace* best = nullptr;
  for (const Keyspace& keyspace : keyspaces) {
    if (is_within(pattern, keyspace.pattern) &&
        (best == nullptr || is_more_specific(keyspace.pattern, best->pattern))) {
      best = &keyspace;
    }
  }
  return best;
}

/// Returns, for each layer, the distinct quorum settings that apply to its keys.
std::vector<std::vector<core::QuorumDefaults>> quorums_by_layer(
    const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults) {
  std::vector<std::vector<core::QuorumDefaults>> layers = {{defaults}};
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
    : cluster_(cluster), defaults_(defaults), reports_(reports) {}

std::vector<PartitionIndex> Availability::unavailable_partitions(NodeId holder) const {
  const auto layers = quorums_by_layer(cluster_, defaults_);
  std::vector<PartitionIndex> unavailable;
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    if (holder != 0 && !cluster_.holds(partition, holder)) {
      continue;
    }
    const auto is_met = [&](const auto& quorum) { return has_quorums(partition, quorum); };
    if (!std::ranges::all_of(layers[partition / cluster_.ring.slot_partitions()], is_met)) {
      unavailable.push_back(partition);
    }
  }
  return unavailable;
}

bool Availability::serves_any_key() const {
  for (PartitionIndex partition = 0; partition < cluster_.ring.slot_partitions(); ++partition) {
    const std::span<const NodeId> replicas = cluster_.serving_replicas(partition);
    const auto is_fallback = [&](const auto& member) {
      return defaults_.is_sloppy && !cluster_.holds(partition, member.first);
    };
    const auto fallbacks = static_cast<size_t>(std::ranges::count_if(reports_, is_fallback));
    const size_t primaries = count_usable(partition, replicas).readers;
    const size_t needed = std::min<size_t>({defaults_.read, defaults_.write, replicas.size()});
    if (primaries > 0 && primaries + fallbacks >= needed) {
      return true;
    }
  }
  return false;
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
  const auto rules_for = [&](std::span<const NodeId> replicas) {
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

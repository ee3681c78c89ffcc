#include "replication/health/availability.h"

#include <algorithm>
#include <string>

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

constexpr size_t kListedRangesMax = 32;

/// Formats sorted partitions as "0-3, 7, 9-12", and abbreviates a long list.
std::string ranges_text(const std::vector<PartitionIndex>& partitions) {
  std::string text;
  size_t next = 0;
  for (size_t ranges = 0; next < partitions.size() && ranges < kListedRangesMax; ++ranges) {
    const size_t first = next++;
    while (next < partitions.size() && partitions[next] == partitions[next - 1] + 1) {
      ++next;
    }
    text.append(first == 0 ? "" : ", ").append(std::to_string(partitions[first]));
    if (next > first + 1) {
      text.append("-").append(std::to_string(partitions[next - 1]));
    }
  }
  return next == partitions.size()
             ? text
             : text + " and " + std::to_string(partitions.size() - next) + " more";
}

/// Returns why none of the member's replicas can be relied on after `stopping` has stopped, or an
/// empty string.
std::string why_absent(const membership::ClusterConfig& cluster, const Reports& reports,
                       NodeId member, NodeId stopping) {
  const auto found = reports.find(member);
  if (found == reports.end()) {
    return "is down or does not answer (start it, or use `kindred-ctl replace` if it is lost)";
  }
  switch (found->second.lifecycle) {
    case Lifecycle::kStarting:
      return "is starting (wait until it is ready)";
    case Lifecycle::kDrainRequested:
    case Lifecycle::kDrained:
      return "is draining (restart it first, or run `kindred-ctl drain --undo` for it)";
    case Lifecycle::kStopping:
      return "is stopping (start it again first)";
    case Lifecycle::kRunning:
      break;
  }
  for (const auto& [id, report] : reports) {
    if (id == stopping || report.lifecycle != Lifecycle::kRunning ||
        !std::ranges::binary_search(report.unreachable, member)) {
      continue;
    }
    if (const membership::Member* observer = cluster.find_member(id)) {
      return "cannot be reached by " + observer->name + " (check the network between them)";
    }
  }
  return "";
}

/// Returns why some replicas of a running member do not count, or an empty string.
std::string why_impaired(const Report& report) {
  if (report.refuses_writes) {
    return "cannot write to its disk (free space or repair the disk)";
  }
  return report.bootstrapping.empty()
             ? ""
             : "is still bootstrapping (wait until its RING TRANSFERS is empty)";
}

std::string causes_text(const membership::ClusterConfig& cluster, const Reports& reports,
                        NodeId stopping, const std::vector<PartitionIndex>& lost) {
  std::string text;
  for (const membership::Member& member : cluster.members) {
    const auto holds = [&](PartitionIndex partition) {
      return cluster.holds(partition, member.id);
    };
    if (member.id == stopping || std::ranges::none_of(lost, holds)) {
      continue;
    }
    std::string cause = why_absent(cluster, reports, member.id, stopping);
    cause = cause.empty() ? why_impaired(reports.at(member.id)) : cause;
    if (!cause.empty()) {
      text.append(text.empty() ? "" : "; ").append(member.name).append(" ").append(cause);
    }
  }
  if (!text.empty()) {
    return text;
  }
  const auto is_moving = [&](PartitionIndex partition) {
    return cluster.find_move(partition) != nullptr;
  };
  return std::ranges::all_of(lost, is_moving)
             ? "they are moving and have no spare replica (wait until RING TRANSFERS is empty)"
             : "their quorums need every replica (add nodes, or review N, R and W in RING STATUS "
               "and KEYSPACE LIST)";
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

size_t Availability::count_quorums() const {
  size_t count = 0;
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    for (const core::QuorumDefaults& quorum : quorums_of(partition)) {
      count += has_quorums(partition, quorum) ? 1 : 0;
      if (!is_local(partition, quorum)) {
        continue;
      }
      for (const NodeId node : cluster_.serving_replicas(partition)) {
        count +=
            has_local_quorums(partition, quorum, cluster_.find_member(node)->datacenter) ? 1 : 0;
      }
    }
  }
  return count;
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

bool Availability::has_all_writes(std::span<const NodeId> lagging) const {
  const auto is_present = [this](NodeId node) { return reports_.contains(node); };
  if (lagging.empty() &&
      std::ranges::all_of(cluster_.members, is_present, &membership::Member::id)) {
    return true;
  }
  for (PartitionIndex partition = 0; partition < cluster_.ring.partition_count(); ++partition) {
    const auto owners = cluster_.ring.owners(partition);
    const auto is_met = [&](const auto& quorum) {
      return meets_write_quorums(partition, quorum, lagging);
    };
    if (2 * std::ranges::count_if(owners, is_present) <= std::ssize(owners) ||
        !std::ranges::all_of(quorums_of(partition), is_met)) {
      return false;
    }
  }
  return true;
}

/// Returns whether every possible write quorum includes a present member that has all its data. A
/// sloppy quorum can consist of any nodes. The old replicas of a moving partition receive all its
/// writes.
bool Availability::meets_write_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum,
                                       std::span<const NodeId> lagging) const {
  struct Scope {
    size_t replicas = 0;
    size_t incomplete = 0;  // The replicas that are absent, or that may lack writes.
    size_t absent = 0;      // The absent members that can accept writes.
  };
  const auto owners = cluster_.ring.owners(partition);
  std::map<std::string_view, Scope> scopes;
  for (const membership::Member& member : cluster_.members) {
    Scope& scope =
        scopes[quorum.scope == QuorumScope::kLocal ? member.datacenter : std::string_view()];
    const bool is_owner = std::ranges::count(owners, member.id) != 0;
    scope.replicas += is_owner ? 1 : 0;
    if (is_owner && (std::ranges::count(lagging, member.id) != 0 ||
                     count_usable(partition, {&member.id, 1}).readers == 0)) {
      ++scope.incomplete;
    }
    if (!reports_.contains(member.id) && (is_owner || quorum.is_sloppy(/*is_versioned=*/true))) {
      ++scope.absent;
    }
  }
  return std::ranges::all_of(scopes, [&quorum](const auto& named) {
    const Scope& scope = named.second;
    return scope.replicas == 0 ||
           std::max(scope.incomplete, scope.absent) < quorum_size(quorum.write, scope.replicas);
  });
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

Result<> check_stop(const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults,
                    const Reports& reports, const membership::Member& node) {
  Reports remaining = reports;
  std::erase_if(remaining, [&](const auto& member) {
    return member.first == node.id || !why_absent(cluster, reports, member.first, node.id).empty();
  });
  const auto lost = Availability(cluster, defaults, remaining)
                        .partitions_that_need(node, Availability(cluster, defaults, reports));
  if (lost.empty()) {
    return {};
  }
  return make_error("UNSAFE without " + node.name + ", " + std::to_string(lost.size()) + " of " +
                    std::to_string(cluster.ring.partition_count()) +
                    " partitions would have no quorum (" + ranges_text(lost) +
                    "): " + causes_text(cluster, reports, node.id, lost) +
                    ". To accept the outage, run RING DRAIN FORCE on " + node.name);
}

}  // namespace kindred::health

#include "replication/membership/changes/site_plan.h"

#include <algorithm>
#include <map>
#include <utility>

#include "replication/ring/claim.h"
#include "replication/ring/share.h"

namespace kindred::membership {
namespace {

/// The smallest replication factor whose majority survives the loss of a node.
constexpr uint32_t kFaultTolerantReplicas = 3;

bool has_datacenter(const ClusterConfig& config, std::string_view name) {
  return std::ranges::count(config.members, name, &Member::datacenter) != 0;
}

}  // namespace

Result<> check_datacenter(const ClusterConfig& config, std::string_view name) {
  if (has_datacenter(config, name)) {
    return {};
  }
  std::string names;
  for (const std::string& each : datacenters_of(config.members)) {
    names.append(names.empty() ? "'" : ", '").append(each).append("'");
  }
  return make_error(
      "ERR no member is in data centre '" + std::string(name) + "'; " +
      (names == "''" ? "set the datacenter directive on the nodes first" : "use one of " + names));
}

void set_datacenter(NodeId node, const std::string& name, ClusterConfig* config) {
  const std::string before = config->find_member(node)->datacenter;
  if (name.empty() || name == before) {
    return;
  }
  const bool names_site = before.empty() && !has_datacenter(*config, name);
  for (Member& member : config->members) {
    if (member.id == node || (names_site && member.datacenter.empty())) {
      member.datacenter = name;
    }
  }
  if (!names_site) {
    // The replicas of a local quorum must agree on which of them are local.
    config->renew_all_epochs();
  }
}

uint32_t matching_replicas(uint32_t replicas, std::span<const Member> before,
                           std::span<const Member> after) {
  const SiteShares old_sites = site_shares(claims_of(before), replicas);
  const SiteShares new_sites = site_shares(claims_of(after), replicas);
  uint32_t largest = 0;
  bool loses_site = false;
  for (const auto& [name, share] : old_sites) {
    largest = std::max(largest, share.least);
    loses_site = loses_site || !new_sites.contains(name);
  }
  if (new_sites.empty() || (!loses_site && new_sites.size() == old_sites.size())) {
    return replicas;
  }
  uint32_t matching = 0;
  uint32_t nodes = 0;
  for (const auto& [name, share] : new_sites) {
    const auto old = old_sites.find(name);
    matching += std::min(share.nodes, old == old_sites.end() ? largest : old->second.least);
    nodes += share.nodes;
  }
  const uint32_t least =
      std::min({replicas, nodes, loses_site ? kFaultTolerantReplicas : replicas});
  return std::clamp(matching, least, kReplicasMax);
}

std::vector<NodeId> led_from(std::string_view leading, const ClusterConfig& config,
                             std::span<const NodeId> candidates, std::size_t wanted) {
  std::map<std::string_view, std::size_t> used;
  std::multimap<std::pair<std::size_t, bool>, NodeId> rounds;
  for (const NodeId node : candidates) {
    const std::string& site = config.find_member(node)->datacenter;
    rounds.emplace(std::pair(used[site]++, site != leading), node);
  }
  std::vector<NodeId> list;
  for (auto next = rounds.begin(); next != rounds.end() && list.size() < wanted; ++next) {
    list.push_back(next->second);
  }
  std::stable_partition(list.begin(), list.end(), [&](NodeId node) {
    return config.find_member(node)->datacenter == leading;
  });
  return list;
}

uint32_t nominal_quorum(const ClusterConfig& config, NodeId node, QuorumScope scope,
                        uint32_t configured) {
  if (configured != kMajorityQuorum) {
    return configured;
  }
  SiteShares sites = site_shares(claims_of(config.members), config.replicas);
  const Member* member = config.find_member(node);
  const bool is_local = scope == QuorumScope::kLocal && sites.size() > 1 && member != nullptr &&
                        sites.contains(member->datacenter);
  return (is_local ? sites[member->datacenter].most : config.replicas) / 2 + 1;
}

std::string placement_warning(const ClusterConfig& config) {
  const SiteShares sites = site_shares(claims_of(config.members), config.replicas);
  uint32_t nodes = 0;
  uint32_t even = 0;
  for (const auto& [name, share] : sites) {
    nodes += share.nodes;
    even += std::min(share.nodes, std::max(share.most, kFaultTolerantReplicas));
  }
  const std::string factor = "N=" + std::to_string(config.replicas);
  if (config.replicas / 2 > nodes / 2 && nodes >= kFaultTolerantReplicas) {
    return factor +
           " exceeds the number of nodes, so quorums tolerate fewer failures; add nodes, " +
           "or run RING REPLICAS " + std::to_string(nodes);
  }
  if (std::ranges::any_of(sites,
                          [](const auto& site) { return site.second.most > site.second.least; })) {
    return factor + " does not divide evenly among " + std::to_string(sites.size()) +
           " data centres, so some keys have fewer local replicas than others; run RING REPLICAS " +
           std::to_string(even);
  }
  return {};
}

}  // namespace kindred::membership

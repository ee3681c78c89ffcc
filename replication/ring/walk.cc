#include "replication/ring/walk.h"

#include <algorithm>
#include <functional>
#include <map>
#include <queue>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <utility>

#include "replication/ring/mix.h"

namespace kindred {
namespace {

struct ZoneQueue {
  std::size_t chosen = 0;
  std::size_t next = 0;
  // The zone's members, as ascending indexes into the result of walk_order().
  std::vector<std::size_t> candidates;
};

using MembersById = std::unordered_map<NodeId, const ClaimMember*>;

// Orders the members in `left` by their first appearance in the partitions after `partition`.
std::vector<const ClaimMember*> walk_order(const Ring& ring, MembersById left,
                                           PartitionIndex partition) {
  std::vector<const ClaimMember*> order;
  const std::uint32_t layer_size = ring.slot_partitions();
  const PartitionIndex layer_begin = partition / layer_size * layer_size;
  for (std::uint32_t hop = 1; hop < layer_size && !left.empty(); ++hop) {
    for (const NodeId node : ring.owners(layer_begin + (partition + hop) % layer_size)) {
      if (const auto found = left.find(node); found != left.end()) {
        order.push_back(found->second);
        left.erase(found);
      }
    }
  }
  const auto listed = std::ssize(order);
  for (const auto& [id, member] : left) {
    order.push_back(member);
  }
  std::ranges::sort(order.begin() + listed, order.end(), {}, [&](const ClaimMember* member) {
    return std::pair(ring_detail::mix(member->id, partition % layer_size), member->id);
  });
  return order;
}

using SiteCounts = std::map<std::string_view, std::size_t>;

// Takes each next node from the data centre used least so far, keeping the order within each.
std::vector<NodeId> alternate_sites(std::span<const ClaimMember* const> nodes, SiteCounts used) {
  std::multimap<std::size_t, NodeId> rounds;
  for (const ClaimMember* node : nodes) {
    rounds.emplace(used[node->datacenter]++, node->id);
  }
  std::vector<NodeId> ordered;
  ordered.reserve(nodes.size());
  for (const auto& [round, node] : rounds) {
    ordered.push_back(node);
  }
  return ordered;
}

}  // namespace

std::vector<NodeId> ring_walk(const Ring& ring, std::span<const ClaimMember> members,
                              PartitionIndex partition) {
  std::map<std::pair<std::string_view, std::string_view>, ZoneQueue> zones;
  SiteCounts replicas;
  MembersById others;
  for (const ClaimMember& member : members) {
    if (ring.owns(partition, member.id)) {
      ++zones[{member.datacenter, member.zone}].chosen;
      ++replicas[member.datacenter];
    } else if (member.weight > 0) {
      others.emplace(member.id, &member);
    }
  }
  const auto order = walk_order(ring, std::move(others), partition);
  for (std::size_t position = 0; position < order.size(); ++position) {
    zones[{order[position]->datacenter, order[position]->zone}].candidates.push_back(position);
  }

  // Entries sort by the number of nodes already chosen from the zone, and then by walk order.
  using Entry = std::tuple<std::size_t, std::size_t, ZoneQueue*>;
  std::priority_queue<Entry, std::vector<Entry>, std::greater<>> nearest;
  const auto offer = [&nearest](ZoneQueue& zone) {
    if (zone.next < zone.candidates.size()) {
      nearest.emplace(zone.chosen, zone.candidates[zone.next], &zone);
    }
  };
  for (auto& [name, zone] : zones) {
    offer(zone);
  }
  std::vector<const ClaimMember*> fallbacks;
  fallbacks.reserve(order.size());
  while (!nearest.empty()) {
    const auto [chosen, position, zone] = nearest.top();
    nearest.pop();
    fallbacks.push_back(order[position]);
    ++zone->chosen;
    ++zone->next;
    offer(*zone);
  }
  return alternate_sites(fallbacks, std::move(replicas));
}

}  // namespace kindred

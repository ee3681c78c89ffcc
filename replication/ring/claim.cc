#include "replication/ring/claim.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <iterator>
#include <limits>
#include <map>
#include <queue>
#include <tuple>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/ring/mix.h"
#include "replication/ring/share.h"

namespace kindred {
namespace {

/// Computes a minimum-cost maximum flow by the primal-dual method, for non-negative integer
/// capacities and costs. The result is deterministic for a given order of arcs. To use it, add the
/// arcs, call run() once and read the flows.
class MinCostFlow {
 public:
  using Vertex = std::int32_t;
  using Arc = std::int32_t;

  explicit MinCostFlow(Vertex vertex_count) : first_(vertex_count, -1), potential_(vertex_count) {}

  /// Adds a vertex and returns its number.
  Vertex add_vertex();
  Arc add_arc(Vertex from, Vertex to, std::int32_t capacity, std::int32_t cost);
  void reserve_arcs(std::size_t count) { half_arcs_.reserve(2 * count); }

  /// Returns the size of the maximum flow.
  std::int64_t run(Vertex source, Vertex sink);
  std::int32_t flow(Arc arc) const { return half_arcs_[arc ^ 1].residual; }

 private:
  // One direction of an arc in the residual graph. In `half_arcs_`, entry 2k is an arc and entry
  // 2k+1 is its reverse.
  struct HalfArc {
    Vertex to;
    Arc next;  // The next half-arc that leaves the same vertex, or -1.
    std::int32_t residual;
    std::int32_t cost;
  };

  std::int64_t reduced_cost(Vertex from, const HalfArc& half) const {
    return half.cost + potential_[from] - potential_[half.to];
  }
  bool lengthen_potentials(Vertex source, Vertex sink);
  bool find_levels(Vertex source, Vertex sink);
  std::int64_t blocking_flow(Vertex source, Vertex sink);
  std::int32_t push_along_path();

  std::vector<HalfArc> half_arcs_;
  std::vector<Arc> first_;
  std::vector<Arc> current_;
  std::vector<std::int32_t> level_;
  std::vector<std::int64_t> potential_;
  std::vector<std::int64_t> distance_;
  std::vector<Arc> path_;
  std::vector<Vertex> queue_;
};

constexpr std::int64_t kUnreached = std::numeric_limits<std::int64_t>::max();

MinCostFlow::Vertex MinCostFlow::add_vertex() {
  first_.push_back(-1);
  potential_.push_back(0);
  return static_cast<Vertex>(first_.size() - 1);
}

MinCostFlow::Arc MinCostFlow::add_arc(Vertex from, Vertex to, std::int32_t capacity,
                                      std::int32_t cost) {
  KINDRED_ASSERT(capacity >= 0 && cost >= 0, "An arc's capacity and cost are not negative.");
  const auto arc = static_cast<Arc>(half_arcs_.size());
  half_arcs_.push_back({to, first_[from], capacity, cost});
  half_arcs_.push_back({from, first_[to], 0, -cost});
  first_[from] = arc;
  first_[to] = arc + 1;
  return arc;
}

std::int64_t MinCostFlow::run(Vertex source, Vertex sink) {
  std::int64_t total = 0;
  do {
    while (find_levels(source, sink)) {
      total += blocking_flow(source, sink);
    }
  } while (lengthen_potentials(source, sink));
  return total;
}

// Updates the potentials by Dijkstra's algorithm on reduced costs. The search stops at the sink,
// and more distant vertices use the sink's distance. Returns false if the sink is unreachable.
bool MinCostFlow::lengthen_potentials(Vertex source, Vertex sink) {
  distance_.assign(first_.size(), kUnreached);
  distance_[source] = 0;
  using Entry = std::pair<std::int64_t, Vertex>;
  std::priority_queue<Entry, std::vector<Entry>, std::greater<>> nearest;
  nearest.push({0, source});
  while (!nearest.empty()) {
    const auto [distance, vertex] = nearest.top();
    if (distance > distance_[sink]) {
      break;
    }
    nearest.pop();
    if (distance > distance_[vertex]) {
      continue;
    }
    for (Arc arc = first_[vertex]; arc >= 0; arc = half_arcs_[arc].next) {
      const HalfArc& half = half_arcs_[arc];
      if (half.residual == 0) {
        continue;
      }
      const std::int64_t through = distance + reduced_cost(vertex, half);
      if (through < distance_[half.to]) {
        distance_[half.to] = through;
        nearest.push({through, half.to});
      }
    }
  }
  if (distance_[sink] == kUnreached) {
    return false;
  }
  for (std::size_t vertex = 0; vertex < first_.size(); ++vertex) {
    potential_[vertex] += std::min(distance_[vertex], distance_[sink]);
  }
  return true;
}

bool MinCostFlow::find_levels(Vertex source, Vertex sink) {
  level_.assign(first_.size(), -1);
  level_[source] = 0;
  queue_.assign(1, source);
  for (std::size_t head = 0; head < queue_.size(); ++head) {
    const Vertex vertex = queue_[head];
    for (Arc arc = first_[vertex]; arc >= 0; arc = half_arcs_[arc].next) {
      const HalfArc& half = half_arcs_[arc];
      if (half.residual > 0 && level_[half.to] < 0 && reduced_cost(vertex, half) == 0) {
        level_[half.to] = level_[vertex] + 1;
        if (half.to == sink) {
          return true;
        }
        queue_.push_back(half.to);
      }
    }
  }
  return false;
}

// The search uses an explicit stack, because a path can include every vertex of the graph.
std::int64_t MinCostFlow::blocking_flow(Vertex source, Vertex sink) {
  current_ = first_;
  path_.clear();
  std::int64_t total = 0;
  Vertex vertex = source;
  while (true) {
    if (vertex == sink) {
      total += push_along_path();
      vertex = path_.empty() ? source : half_arcs_[path_.back()].to;
      continue;
    }
    Arc& arc = current_[vertex];
    while (arc >= 0 &&
           (half_arcs_[arc].residual == 0 || level_[half_arcs_[arc].to] != level_[vertex] + 1 ||
            reduced_cost(vertex, half_arcs_[arc]) != 0)) {
      arc = half_arcs_[arc].next;
    }
    if (arc >= 0) {
      path_.push_back(arc);
      vertex = half_arcs_[arc].to;
    } else if (path_.empty()) {
      return total;
    } else {
      level_[vertex] = -1;
      path_.pop_back();
      vertex = path_.empty() ? source : half_arcs_[path_.back()].to;
    }
  }
}

// Pushes as much flow as possible along the path, and truncates it before the first saturated arc.
std::int32_t MinCostFlow::push_along_path() {
  std::int32_t amount = std::numeric_limits<std::int32_t>::max();
  for (const Arc arc : path_) {
    amount = std::min(amount, half_arcs_[arc].residual);
  }
  std::size_t first_full = path_.size();
  for (std::size_t i = path_.size(); i-- > 0;) {
    half_arcs_[path_[i]].residual -= amount;
    half_arcs_[path_[i] ^ 1].residual += amount;
    if (half_arcs_[path_[i]].residual == 0) {
      first_full = i;
    }
  }
  path_.resize(first_full);
  return amount;
}

// The cost of deviating from the ideal share by one replica. It exceeds the cost of moving every
// replica (2^14 partitions times 2^6 replicas), so balance always takes priority.
constexpr std::int32_t kUnevenness = 1 << 21;

// The flow graph's fixed vertices; zone vertices follow as they are needed.
constexpr MinCostFlow::Vertex kSource = 0;
constexpr MinCostFlow::Vertex kSink = 1;

MinCostFlow::Vertex partition_vertex(PartitionIndex partition) {
  return 2 + static_cast<MinCostFlow::Vertex>(partition);
}

struct Candidate {
  MinCostFlow::Arc arc;
  std::uint32_t member;
};

// Each partition's replicas, as unordered indexes of members.
using Holders = std::vector<std::vector<std::uint32_t>>;

// Chooses `list_length` members for each partition, by zone and weight. It ignores data centres.
class HolderChoice {
 public:
  using HeldBefore = std::function<bool(PartitionIndex partition, std::uint32_t member)>;

  HolderChoice(std::span<const ClaimMember> members, std::uint32_t partition_count,
               std::uint32_t list_length, HeldBefore held_before);
  Holders make() const;

 private:
  std::uint32_t member_count() const { return static_cast<std::uint32_t>(members_.size()); }
  void add_partition_arcs(MinCostFlow& graph, PartitionIndex partition,
                          std::vector<Candidate>& candidates) const;

  const std::span<const ClaimMember> members_;
  const std::uint32_t partition_count_;
  const std::uint32_t list_length_;
  const HeldBefore held_before_;
  std::vector<std::uint32_t> zone_of_;     // The zone index of each member.
  std::vector<std::uint32_t> zone_sizes_;  // The number of members in each zone.
};

HolderChoice::HolderChoice(std::span<const ClaimMember> members, std::uint32_t partition_count,
                           std::uint32_t list_length, HeldBefore held_before)
    : members_(members),
      partition_count_(partition_count),
      list_length_(list_length),
      held_before_(std::move(held_before)) {
  std::map<std::string_view, std::uint32_t> zones;
  for (const ClaimMember& member : members_) {
    const auto [zone, is_new] =
        zones.try_emplace(member.zone, static_cast<std::uint32_t>(zones.size()));
    zone_of_.push_back(zone->second);
    zone_sizes_.resize(zones.size(), 0);
    ++zone_sizes_[zone->second];
  }
}

// Assigns replicas to nodes by solving a min-cost flow problem along source -> partition -> zone ->
// node -> sink. One unit of flow is one replica.
// A solution always exists: spreading each node's ideal share evenly over all partitions is a valid
// fractional flow, and with integer capacities that implies an integer flow.
// The solver has no lower bounds, so a node's minimum share is a zero-cost arc and the remainder is
// an expensive parallel arc. The cheapest flow fills all the zero-cost arcs first.
Holders HolderChoice::make() const {
  const std::uint32_t partitions = partition_count_;
  const auto first_node = partition_vertex(partitions);
  MinCostFlow graph(first_node + static_cast<MinCostFlow::Vertex>(member_count()));
  graph.reserve_arcs(std::size_t{partitions} * (member_count() + zone_sizes_.size()));
  const auto shares = replica_shares(members_, partitions, list_length_);
  for (std::uint32_t m = 0; m < member_count(); ++m) {
    const auto node = first_node + static_cast<MinCostFlow::Vertex>(m);
    graph.add_arc(node, kSink, static_cast<std::int32_t>(shares[m].low), 0);
    graph.add_arc(node, kSink, static_cast<std::int32_t>(shares[m].high - shares[m].low),
                  kUnevenness);
  }
  std::vector<std::vector<Candidate>> candidates(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    graph.add_arc(kSource, partition_vertex(p), static_cast<std::int32_t>(list_length_), 0);
    add_partition_arcs(graph, p, candidates[p]);
  }
  const std::int64_t placed = graph.run(kSource, kSink);
  KINDRED_ASSERT(placed == std::int64_t{partitions} * list_length_, "Every replica has a node.");
  Holders held(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    for (const Candidate& candidate : candidates[p]) {
      if (graph.flow(candidate.arc) > 0) {
        held[p].push_back(candidate.member);
      }
    }
  }
  return held;
}

// Adds the flow graph's arcs from one partition to all nodes. Each partition uses a different
// pseudo-random node order, so that the solver breaks ties differently. A node then shares
// partitions with many other nodes, which spreads its load if it fails.
void HolderChoice::add_partition_arcs(MinCostFlow& graph, PartitionIndex partition,
                                      std::vector<Candidate>& candidates) const {
  const auto zone_count = static_cast<std::uint32_t>(zone_sizes_.size());
  const auto first_node = partition_vertex(partition_count_);
  std::vector<std::pair<std::uint64_t, std::uint32_t>> order;
  for (std::uint32_t m = 0; m < member_count(); ++m) {
    order.emplace_back(ring_detail::mix(members_[m].id, partition), m);
  }
  std::sort(order.begin(), order.end());
  std::vector<MinCostFlow::Vertex> zone_vertices(zone_count, -1);
  for (const auto& [unused, m] : order) {
    const std::uint32_t zone = zone_of_[m];
    MinCostFlow::Vertex from = partition_vertex(partition);
    // No zone vertex is needed if there is only one zone, or the zone has only one node.
    if (zone_count > 1 && zone_sizes_[zone] > 1) {
      if (zone_vertices[zone] < 0) {
        zone_vertices[zone] = graph.add_vertex();
        const ZoneBounds bounds = zone_bounds(zone_sizes_[zone], zone_count, list_length_);
        graph.add_arc(from, zone_vertices[zone], 1, 0);
        graph.add_arc(from, zone_vertices[zone], static_cast<std::int32_t>(bounds.most - 1),
                      kUnevenness);
      }
      from = zone_vertices[zone];
    }
    const auto node = first_node + static_cast<MinCostFlow::Vertex>(m);
    const std::int32_t cost = held_before_(partition, m) ? 0 : 1;
    candidates.push_back({graph.add_arc(from, node, 1, cost), m});
  }
}

class BalancedPlan {
 public:
  BalancedPlan(const Ring* previous, std::span<const ClaimMember> members, PlacementParams params);
  Ring make();

 private:
  std::uint32_t member_count() const { return static_cast<std::uint32_t>(members_.size()); }
  std::span<const NodeId> previous_owners(PartitionIndex partition) const;
  bool held_before(PartitionIndex partition, std::uint32_t member) const;
  std::uint64_t rank(PartitionIndex partition, std::uint32_t member) const {
    return ring_detail::mix(members_[member].id, partition);
  }

  void choose_holders();
  std::vector<std::vector<std::string_view>> assign_remainder() const;
  void place_in_site(std::span<const std::uint32_t> site,
                     std::span<const PartitionIndex> partitions, std::uint32_t replicas);
  void choose_first_places();
  std::vector<std::uint32_t> preference_list(PartitionIndex partition) const;

  const Ring* previous_;
  const PlacementParams params_;
  std::vector<ClaimMember> members_;  // Sorted by id.
  SiteShares sites_;
  std::map<std::string_view, std::vector<std::uint32_t>> site_members_;
  std::uint32_t list_length_ = 0;
  Holders held_;
  std::vector<std::uint32_t> first_;  // The first member of each partition's preference list.
};

BalancedPlan::BalancedPlan(const Ring* previous, std::span<const ClaimMember> members,
                           PlacementParams params)
    : previous_(previous), params_(params) {
  KINDRED_ASSERT(params.partition_count >= 1 && params.partition_count <= kSlotCount,
                 "A ring has between 1 and 16384 partitions.");
  KINDRED_ASSERT(params.replicas >= 1 && params.replicas <= kReplicasMax,
                 "The replication factor is in range.");
  KINDRED_ASSERT(previous == nullptr || previous->partition_count() == params.partition_count,
                 "The partition count never changes.");
  std::ranges::copy_if(members, std::back_inserter(members_),
                       [](const ClaimMember& member) { return member.weight > 0; });
  std::ranges::sort(members_, {}, &ClaimMember::id);
  for (std::uint32_t i = 0; i < member_count(); ++i) {
    KINDRED_ASSERT(i == 0 || members_[i - 1].id != members_[i].id, "Member ids are unique.");
    site_members_[members_[i].datacenter].push_back(i);
  }
  sites_ = site_shares(members_, params.replicas);
  list_length_ = std::min(params.replicas, member_count());
}

std::span<const NodeId> BalancedPlan::previous_owners(PartitionIndex partition) const {
  return previous_ == nullptr ? std::span<const NodeId>{} : previous_->owners(partition);
}

bool BalancedPlan::held_before(PartitionIndex partition, std::uint32_t member) const {
  return previous_ != nullptr && previous_->owns(partition, members_[member].id);
}

Ring BalancedPlan::make() {
  std::vector<NodeId> owners;
  if (list_length_ > 0) {
    choose_holders();
    choose_first_places();
    owners.reserve(std::size_t{params_.partition_count} * list_length_);
    for (PartitionIndex p = 0; p < params_.partition_count; ++p) {
      for (const std::uint32_t member : preference_list(p)) {
        owners.push_back(members_[member].id);
      }
    }
  }
  auto ring =
      Ring::make(params_.partition_count, params_.replicas, list_length_, std::move(owners));
  KINDRED_ASSERT(ring.has_value(), "Partition placement produces a valid ring.");
  return *std::move(ring);
}

// Returns the data centres that take the replicas left over when N does not divide evenly. Such
// sites are treated as nodes that claim those replicas, so they take turns by weight.
std::vector<std::vector<std::string_view>> BalancedPlan::assign_remainder() const {
  std::vector<ClaimMember> takers;
  std::vector<SiteShares::const_iterator> shares;
  std::uint32_t remainder = list_length_;
  for (auto site = sites_.begin(); site != sites_.end(); ++site) {
    remainder -= site->second.least;
    if (site->second.most > site->second.least) {
      std::uint32_t weight = 0;
      for (const std::uint32_t m : site_members_.at(site->first)) {
        weight = std::min(weight + members_[m].weight, kWeightMax);
      }
      takers.push_back({takers.size() + 1, weight, ""});
      shares.push_back(site);
    }
  }
  std::vector<std::vector<std::string_view>> names(params_.partition_count);
  if (remainder == 0) {
    return names;
  }
  const auto took_before = [&](PartitionIndex partition, std::uint32_t taker) {
    const auto held = [&](std::uint32_t m) { return held_before(partition, m); };
    return std::ranges::count_if(site_members_.at(shares[taker]->first), held) >
           shares[taker]->second.least;
  };
  const Holders chosen =
      HolderChoice(takers, params_.partition_count, remainder, took_before).make();
  for (PartitionIndex p = 0; p < params_.partition_count; ++p) {
    for (const std::uint32_t taker : chosen[p]) {
      names[p].push_back(shares[taker]->first);
    }
  }
  return names;
}

// Each data centre places its share independently, so a change in one moves no data in another.
void BalancedPlan::choose_holders() {
  held_.resize(params_.partition_count);
  const auto remainder = assign_remainder();
  for (const auto& [name, share] : sites_) {
    std::vector<PartitionIndex> with_least;
    std::vector<PartitionIndex> with_most;
    for (PartitionIndex p = 0; p < params_.partition_count; ++p) {
      (std::ranges::count(remainder[p], name) == 0 ? with_least : with_most).push_back(p);
    }
    place_in_site(site_members_.at(name), with_least, share.least);
    place_in_site(site_members_.at(name), with_most, share.most);
  }
}

void BalancedPlan::place_in_site(std::span<const std::uint32_t> site,
                                 std::span<const PartitionIndex> partitions,
                                 std::uint32_t replicas) {
  if (partitions.empty() || replicas == 0) {
    return;
  }
  std::vector<ClaimMember> nodes;
  for (const std::uint32_t m : site) {
    nodes.push_back(members_[m]);
  }
  const auto held = [&](PartitionIndex i, std::uint32_t node) {
    return held_before(partitions[i], site[node]);
  };
  const Holders chosen =
      HolderChoice(nodes, static_cast<std::uint32_t>(partitions.size()), replicas, held).make();
  for (std::size_t i = 0; i < partitions.size(); ++i) {
    for (const std::uint32_t node : chosen[i]) {
      held_[partitions[i]].push_back(site[node]);
    }
  }
}

// Chooses which replica comes first in each partition's preference list, by solving a second
// min-cost flow problem. Because of rounding, it may be impossible to give every node its ideal
// share of first places. Deviations are therefore allowed, at a cost that rises with their size.
void BalancedPlan::choose_first_places() {
  const std::uint32_t partitions = params_.partition_count;
  const auto first_node = partition_vertex(partitions);
  MinCostFlow graph(first_node + static_cast<MinCostFlow::Vertex>(member_count()));
  const auto shares = first_place_shares(members_, partitions);
  for (std::uint32_t m = 0; m < member_count(); ++m) {
    const auto node = first_node + static_cast<MinCostFlow::Vertex>(m);
    const auto low = static_cast<std::int32_t>(shares[m].low);
    const auto high = static_cast<std::int32_t>(shares[m].high);
    graph.add_arc(node, kSink, std::max(low - 1, 0), 0);
    graph.add_arc(node, kSink, std::min(low, 1), kUnevenness);
    graph.add_arc(node, kSink, high - low, 2 * kUnevenness);
    graph.add_arc(node, kSink, 1, 3 * kUnevenness);
    graph.add_arc(node, kSink, static_cast<std::int32_t>(partitions), 4 * kUnevenness);
  }
  std::vector<std::vector<Candidate>> candidates(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    graph.add_arc(kSource, partition_vertex(p), 1, 0);
    const auto before = previous_owners(p);
    for (const std::uint32_t m : held_[p]) {
      const bool was_first = !before.empty() && before.front() == members_[m].id;
      const std::int32_t cost = was_first ? 0 : held_before(p, m) ? 1 : 2;
      const auto node = first_node + static_cast<MinCostFlow::Vertex>(m);
      candidates[p].push_back({graph.add_arc(partition_vertex(p), node, 1, cost), m});
    }
  }
  const std::int64_t placed = graph.run(kSource, kSink);
  KINDRED_ASSERT(placed == std::int64_t{partitions}, "Every preference list has a first node.");
  first_.resize(partitions);
  for (PartitionIndex p = 0; p < partitions; ++p) {
    for (const Candidate& candidate : candidates[p]) {
      if (graph.flow(candidate.arc) > 0) {
        first_[p] = candidate.member;
      }
    }
  }
}

// Orders a partition's replicas: the chosen first node, the remaining old replicas in their
// previous order, and then the new ones. Each position prefers the data centre, and then the zone,
// used least so far. Every prefix of the list is therefore spread evenly too.
std::vector<std::uint32_t> BalancedPlan::preference_list(PartitionIndex partition) const {
  const auto before = previous_owners(partition);
  const auto sort_key = [&](std::uint32_t m) {
    const auto old = std::ranges::find(before, members_[m].id) - before.begin();
    return std::tuple(m != first_[partition], old, rank(partition, m));
  };
  std::vector<std::uint32_t> list = held_[partition];
  std::ranges::sort(list, {}, sort_key);
  for (auto next = list.begin(); next != list.end(); ++next) {
    const auto crowding = [&](std::uint32_t m) {
      std::pair<int, int> in_site_and_zone;
      for (const std::uint32_t placed : std::span(list.begin(), next)) {
        if (members_[placed].datacenter == members_[m].datacenter) {
          ++in_site_and_zone.first;
          in_site_and_zone.second += members_[placed].zone == members_[m].zone ? 1 : 0;
        }
      }
      return in_site_and_zone;
    };
    const auto best = std::ranges::min_element(next, list.end(), {}, crowding);
    std::rotate(next, best, best + 1);
  }
  return list;
}

}  // namespace

Ring BalancedClaim::place(const Ring* previous, std::span<const ClaimMember> members,
                          PlacementParams params) const {
  return BalancedPlan(previous, members, params).make();
}

}  // namespace kindred

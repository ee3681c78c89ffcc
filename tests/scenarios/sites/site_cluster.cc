#include "tests/scenarios/sites/site_cluster.h"

#include <algorithm>
#include <array>

namespace kindred::site_test {

void SiteCluster::start(const Shape& shape) {
  add_members(shape);
  assign_replicas(shape);
  connect();
  config_.quorum.scope = shape.scope;
  world_.install(world_.cluster_config.flush_stamp);
  configure(config_);
  set_round_trip_ms(shape.round_trip_ms);
  for (const uint16_t partition : {kPartition, kPartition, kPartition, kWestPartition}) {
    add_key(partition);
  }
  // GETDEL needs the leader in every scope, and writes nothing if the key is absent.
  for (const size_t key : {kOther, kWestKey}) {
    const Operation probe = modify(StringCall::kGetDelete, {}, key);
    run(world_.cluster_config.ring.owners(probe.key.partition).front(), probe);
    for (NodeId node = 1; node <= node_count(); ++node) {
      run(node, probe);
    }
  }
  pass_ms(5000);
  wan_messages_ = 0;
}

void SiteCluster::add_members(const Shape& shape) {
  constexpr std::array kNames = {"east", "west", "north"};
  world_.peers.clear();
  world_.events.clear();
  world_.cluster_config.members.clear();
  for (size_t site = 0; site < shape.nodes.size(); ++site) {
    for (uint32_t i = 0; i < shape.nodes[site]; ++i) {
      membership::Member& member = world_.cluster_config.members.emplace_back();
      member.id = node_count() + 1;
      member.name = std::to_string(member.id);
      member.datacenter = kNames.at(site);
      sites_.push_back(site);
      world_.peers.push_back(std::make_unique<exchange_test::Peer>(world_, member.id));
    }
  }
}

void SiteCluster::assign_replicas(const Shape& shape) {
  const std::vector<uint32_t>& counts = shape.replicas.empty() ? shape.nodes : shape.replicas;
  std::vector<NodeId> flat;
  for (uint32_t partition = 0; partition < kPartitions; ++partition) {
    const size_t first_site = partition == kWestPartition ? kWest : kEast;
    for (size_t i = 0; i < counts.size(); ++i) {
      const size_t site = (first_site + i) % counts.size();
      std::copy_n(nodes_of(site).begin(), counts[site], std::back_inserter(flat));
    }
  }
  const auto replicas = static_cast<uint32_t>(flat.size() / kPartitions);
  world_.cluster_config.replicas = replicas;
  world_.cluster_config.ring = Ring::make(kPartitions, replicas, replicas, flat).value();
}

void SiteCluster::connect() {
  world_.drops = [this](NodeId from, NodeId to, const Message& message) {
    if (killed_.contains(from)) {
      return true;
    }
    wan_messages_ += site_of(from) != site_of(to) ? 1 : 0;
    delays_next_ = is_delayed_ && is_delayed_(from, to, message);
    return drops_ && drops_(from, to, message);
  };
  world_.carry = [this](NodeId from, NodeId to, std::function<void()> arrival) {
    if (delays_next_) {
      delayed_.emplace_back(Link{from, to}, std::move(arrival));
    } else {
      carry(from, to, std::move(arrival));
    }
  };
  world_.is_cut = [this](NodeId from, NodeId to) { return is_cut(from, to); };
}

void SiteCluster::carry(NodeId from, NodeId to, std::function<void()> arrival) {
  const uint64_t delay_us = site_of(from) == site_of(to) ? kLanDelayUs : round_trip_us_ / 2;
  uint64_t& arrival_us = last_arrival_us_[{from, to}];
  arrival_us = std::max(arrival_us, world_.now.mono_us + delay_us);
  in_flight_.emplace(arrival_us, std::move(arrival));
}

bool SiteCluster::is_cut(NodeId from, NodeId to) const {
  return killed_.contains(from) || killed_.contains(to) || broken_.contains({from, to});
}

bool SiteCluster::deliver_due() {
  world_.deliver_all();
  bool has_delivered = false;
  while (!in_flight_.empty() && in_flight_.begin()->first <= world_.now.mono_us) {
    in_flight_.extract(in_flight_.begin()).mapped()();
    has_delivered = true;
  }
  if (has_delivered) {
    world_.deliver_all();
  }
  return has_delivered;
}

void SiteCluster::advance_time() {
  constexpr uint64_t kTickUs = shard::Shard::kTickMs * 1000;
  const uint64_t tick_us = (world_.now.mono_us / kTickUs + 1) * kTickUs;
  const uint64_t next_us =
      in_flight_.empty() ? tick_us : std::min(tick_us, in_flight_.begin()->first);
  world_.now.cluster_ms += next_us / 1000 - now_ms();
  world_.now.mono_us = next_us;
  for (NodeId node = 1; node <= node_count(); ++node) {
    if (next_us == tick_us && !killed_.contains(node) && shard(node).needs_tick()) {
      shard(node).tick(world_.now);
    }
  }
}

std::vector<NodeId> SiteCluster::nodes_of(size_t site) const {
  std::vector<NodeId> nodes;
  for (NodeId node = 1; node <= node_count(); ++node) {
    if (site_of(node) == site) {
      nodes.push_back(node);
    }
  }
  return nodes;
}

NodeId SiteCluster::leader(uint16_t partition) {
  for (NodeId node = 1; node <= node_count(); ++node) {
    if (!killed_.contains(node) && shard(node).leads(partition)) {
      return node;
    }
  }
  return 0;
}

void SiteCluster::install_cluster_config() {
  ++world_.cluster_config.epoch;
  for (auto& peer : world_.peers) {
    world_.install_config(*peer);
  }
}

Outcome SiteCluster::run(NodeId node, const Operation& operation,
                         coordinator::ConnectionId connection) {
  Outcome outcome = await(submit(node, operation, connection));
  EXPECT_EQ(outcome.code, OutcomeCode::kOk) << "request " << world_.tokens;
  return outcome;
}

uint64_t SiteCluster::elapsed_ms(NodeId node, const Operation& operation,
                                 coordinator::ConnectionId connection) {
  const uint64_t start_us = world_.now.mono_us;
  run(node, operation, connection);
  return (world_.now.mono_us - start_us) / 1000;
}

bool SiteCluster::replicas_agree(size_t key) {
  std::vector<State> states;
  for (const NodeId node : world_.cluster_config.ring.owners(get(key).key.partition)) {
    if (!killed_.contains(node)) {
      states.push_back(stored(node, key));
    }
  }
  return std::ranges::all_of(
      states, [&](const State& state) { return digest(state) == digest(states.front()); });
}

void SiteCluster::start_anti_entropy() {
  for (NodeId node = 1; node <= node_count(); ++node) {
    if (!killed_.contains(node)) {
      shard(node).start_anti_entropy(world_.now);
    }
  }
}

void SiteCluster::for_each_link(const std::function<void(NodeId, NodeId)>& visit) const {
  for (NodeId from = 1; from <= node_count(); ++from) {
    for (NodeId to = 1; to <= node_count(); ++to) {
      if (from != to) {
        visit(from, to);
      }
    }
  }
}

void SiteCluster::set_round_trip_ms(uint64_t round_trip_ms) {
  round_trip_us_ = round_trip_ms * 1000;
  for (NodeId node = 1; node <= node_count(); ++node) {
    report_distances(node);
  }
}

void SiteCluster::report_distances(NodeId node) {
  for (NodeId other = 1; other <= node_count(); ++other) {
    if (site_of(other) != site_of(node)) {
      shard(node).set_distance(other, round_trip_us_);
    }
  }
}

void SiteCluster::black_hole(size_t site) {
  for_each_link([&](NodeId from, NodeId to) {
    if ((site_of(from) == site) != (site_of(to) == site)) {
      black_hole_link(from, to);
    }
  });
}

void SiteCluster::cut_off(size_t site) {
  black_hole(site);
  for_each_link([&](NodeId from, NodeId to) {
    if ((site_of(from) == site) != (site_of(to) == site)) {
      shard(to).set_alive(from, false, world_.now);
    }
  });
}

void SiteCluster::heal() {
  broken_.clear();
  drops_ = nullptr;
  is_delayed_ = nullptr;
  for (auto& [link, arrival] : std::exchange(delayed_, {})) {
    carry(link.first, link.second, std::move(arrival));
  }
  for_each_link([&](NodeId from, NodeId to) {
    if (!is_cut(from, to)) {
      shard(to).set_alive(from, true, world_.now);
    }
  });
}

void SiteCluster::mark_down(NodeId node) {
  for_each_link([&](NodeId from, NodeId to) {
    if (from == node) {
      shard(to).set_alive(from, false, world_.now);
    }
  });
}

void SiteCluster::restart(NodeId node) {
  killed_.erase(node);
  world_.restart(node);
  world_.peer(node).configure(config_);
  report_distances(node);
  for_each_link([&](NodeId from, NodeId to) {
    if (from == node || to == node) {
      shard(to).set_alive(from, !is_cut(from, to), world_.now);
    }
  });
}

void SiteCluster::restart_with_empty_disk(NodeId node) {
  world_.peer(node).engine().clear();
  world_.initial_replica_state = core::ReplicaState::kBootstrapping;
  restart(node);
  world_.initial_replica_state = core::ReplicaState::kBootstrapped;
}

}  // namespace kindred::site_test

#pragma once

#include <deque>
#include <functional>
#include <set>
#include <utility>

#include "tests/scenarios/shard_cluster.h"

namespace kindred::leader_test {

/// Nodes 1 to 3 are the replicas of all keys, and nodes 4 and 5 hold none. Node 1 is the leader,
/// and every node knows that. Messages advance one hop at a time.
class LeaderCluster : public ShardCluster {
 protected:
  static constexpr NodeId kNodes = 5;
  static constexpr size_t kOther = 1;  // the second key; operations use key 0 by default

  /// `owners` may list three other replicas for each partition.
  explicit LeaderCluster(const std::vector<NodeId>& owners = {}) : ShardCluster(kNodes, 3) {
    if (!owners.empty()) {
      world_.cluster_config.ring = Ring::make(exchange_test::kPartitions, 3, 3, owners).value();
      for (NodeId node = 1; node <= kNodes; ++node) {
        world_.restart(node);
      }
    }
    for (uint64_t number = 0; number < 3; ++number) {
      add_key(kPartition);
    }
    world_.settle();
    world_.carry = [this](NodeId, NodeId, std::function<void()> arrival) {
      (is_delayed_ ? delayed_ : in_flight_).push_back(std::move(arrival));
    };
    world_.is_cut = [this](NodeId from, NodeId to) { return broken_.contains({from, to}); };
    for (NodeId node = 1; node <= kNodes; ++node) {
      run(node, increment(2));
    }
    pass_ms(1000);
  }

  void resume_procedure() {
    procedure_ending_ = Procedure::Status::kCommit;
    shard(1).wake_procedure(kPartition);
  }

  /// Delivers the messages that are in flight. Returns false if there were none.
  bool hop() {
    world_.deliver_all();
    const auto arrivals = std::exchange(in_flight_, {});
    for (const auto& arrival : arrivals) {
      arrival();
    }
    world_.deliver_all();
    return !arrivals.empty();
  }

  /// Holds back the matching messages until heal().
  void delay(const std::function<bool(const Message&)>& matches) {
    world_.observe = [this, matches](NodeId, const Message& message) {
      is_delayed_ = matches(message);
    };
  }
  void break_link(NodeId a, NodeId b) { broken_.insert({{a, b}, {b, a}}); }
  /// Drops all messages to and from the node. The failure detector does not notice.
  void isolate(NodeId node) {
    for (NodeId other = 1; other <= kNodes; ++other) {
      break_link(node, other);
    }
  }
  /// Isolates the node and reports that to all nodes.
  void take_down(NodeId node) {
    isolate(node);
    report(node, /*is_alive=*/false);
  }
  void heal() {
    world_.observe = nullptr;
    is_delayed_ = false;
    std::ranges::move(std::exchange(delayed_, {}), std::back_inserter(in_flight_));
    broken_.clear();
    world_.drops = nullptr;
    for (NodeId node = 1; node <= kNodes; ++node) {
      report(node, /*is_alive=*/true);
    }
  }
  void restart_with_empty_disk(NodeId node) {
    world_.peer(node).engine().clear();
    world_.initial_replica_state = core::ReplicaState::kBootstrapping;
    world_.restart(node);
  }
  void configure_quorum(const core::QuorumDefaults& quorum) {
    core::ShardConfig config;
    config.quorum = quorum;
    configure(config);
  }

 private:
  /// Time passes only while no message is in flight.
  bool deliver_due() override { return hop(); }
  void advance_time() override {
    world_.now.mono_us += shard::Shard::kTickMs * 1000;
    world_.now.cluster_ms += shard::Shard::kTickMs;
    for (NodeId node = 1; node <= kNodes; ++node) {
      if (shard(node).needs_tick() || shard(node).needs_slow_tick()) {
        shard(node).tick(world_.now);
      }
    }
  }
  void report(NodeId node, bool is_alive) {
    for (NodeId other = 1; other <= kNodes; ++other) {
      if (other != node) {
        shard(other).set_alive(node, is_alive, world_.now);
        shard(node).set_alive(other, is_alive, world_.now);
      }
    }
  }

  std::deque<std::function<void()>> in_flight_;
  std::deque<std::function<void()>> delayed_;
  bool is_delayed_ = false;  // True if the message being sent must be held back.
  std::set<std::pair<NodeId, NodeId>> broken_;
};

}  // namespace kindred::leader_test

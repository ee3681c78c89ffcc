#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <set>
#include <vector>

#include "replication/membership/consensus/paxos.h"
#include "tests/sim/world/network.h"

namespace kindred::sim {

class SimCluster;

/// Checks three membership invariants. Configurations with the same generation and epoch are equal.
/// Nodes are marked down no more often than faults explain. Every partition always has a serving
/// replica that holds all its data.
class MembershipChecker {
 public:
  explicit MembershipChecker(SimCluster& cluster) : cluster_(cluster) {}

  /// Records that a node installed a configuration. `before` is its previous one, or null after a
  /// start.
  void installed(Number number, const membership::ClusterConfig* before,
                 const membership::ClusterConfig& cluster_config);
  /// Returns the number of new epochs that have been installed since `at_us`.
  uint64_t epochs_since(uint64_t at_us) const;
  /// Returns how many of those epochs moved partitions to other log groups.
  uint64_t regroupings_since(uint64_t at_us) const;
  /// Records a process start. A new process considers all other nodes down.
  void started(Number number) { believed_up_[number].clear(); }
  void alive_changed(Number observer, Number subject, NodeId id, bool is_up);

  /// Records a fault that allows each of two nodes to mark the other down once.
  void fault(Number one, Number other);
  /// Records a fault between one node and each of the others.
  void fault_of(Number number);
  /// Records that a membership message was late or lost.
  void lost(Number from, Number to);

  /// Checks the replicas of all partitions, now and then once a second.
  void watch_replicas();

  /// Compares the failure detections with the faults at the end of the run.
  void check();
  bool believes_up(Number observer, NodeId id) const { return believed_up_[observer].contains(id); }

 private:
  struct Pair {
    uint64_t downs = 0;
    uint64_t faults = 0;
    uint64_t lost = 0;
  };
  using Row = std::array<Pair, kNodesMax + 1>;

  void check_addresses();
  bool may_hold(const membership::ClusterConfig& cluster_config, uint16_t partition);

  SimCluster& cluster_;
  membership::ConfigNumber newest_;
  std::vector<uint64_t> newer_at_us_;
  std::vector<uint64_t> regrouped_at_us_;
  std::array<Row, kNodesMax + 1> pairs_{};  // [observer][subject]
  std::array<std::set<NodeId>, kNodesMax + 1> believed_up_;
  std::map<NodeId, std::set<Number>> marked_down_by_;
};

}  // namespace kindred::sim

#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/scenarios/shard_cluster.h"

namespace kindred::site_test {

using exchange_test::carries_entries;
using exchange_test::kPartition;
using exchange_test::kPartitions;
using exchange_test::leader_body;

/// The sites' indexes. Their names are "east", "west" and "north".
inline constexpr size_t kEast = 0;
inline constexpr size_t kWest = 1;
inline constexpr size_t kNorth = 2;

/// Nodes are numbered from 1, site by site. By default, nodes 1 to 3 are in the east and nodes 4 to
/// 6 are in the west.
struct Shape {
  std::vector<uint32_t> nodes = {3, 3};  // The number of nodes in each site.
  /// How many nodes of each site, starting with its first, replicate all partitions. If this is
  /// empty, all nodes do.
  std::vector<uint32_t> replicas = {};
  QuorumScope scope = QuorumScope::kLocal;
  uint64_t round_trip_ms = 60;
};

/// A cluster of real shards in several sites. Messages take simulated time and stay in order on
/// each link. A test begins by calling start().
class SiteCluster : public leader_test::ShardCluster {
 protected:
  /// Keys 0 to 2 are in kPartition, which node 1 leads. Operations use key 0 by default.
  static constexpr size_t kOther = 1;
  /// This key is in kWestPartition, which the first replica in the west leads.
  static constexpr size_t kWestKey = 3;
  static constexpr uint16_t kWestPartition = 2;
  static constexpr uint64_t kLanDelayUs = 100;

  SiteCluster() : ShardCluster(1, 1) {}

  /// Forms the cluster with `config_` and any keyspaces in `world_.cluster_config`. Afterwards all
  /// nodes know their distances and both leaders, and no key exists.
  void start(const Shape& shape = {});

  size_t site_of(NodeId node) const { return sites_.at(node - 1); }
  std::vector<NodeId> nodes_of(size_t site) const;
  /// Returns a running node that considers itself the leader, or 0.
  NodeId leader(uint16_t partition = kPartition);
  /// Installs `world_.cluster_config` on all nodes, without changing the partitions' epochs.
  void install_cluster_config();

  using ShardCluster::run;
  /// Executes an operation that must succeed on a client connection.
  Outcome run(NodeId node, const Operation& operation, coordinator::ConnectionId connection);
  /// Executes an operation that must succeed, and returns how long it took.
  uint64_t elapsed_ms(NodeId node, const Operation& operation,
                      coordinator::ConnectionId connection = coordinator::kNoConnection);
  uint64_t now_ms() const { return world_.now.mono_us / 1000; }
  /// Returns true if all running replicas store the same state for the key.
  bool replicas_agree(size_t key = 0);
  /// Starts an anti-entropy cycle on all running nodes.
  void start_anti_entropy();

  /// Changes the WAN's delay and reports the new distances.
  void set_round_trip_ms(uint64_t round_trip_ms);
  /// Drops the messages that arrive over a link in one direction. No node is marked down.
  void black_hole_link(NodeId from, NodeId to) { broken_.insert({from, to}); }
  /// Drops all messages between a site and the others. No node is marked down.
  void black_hole(size_t site = kWest);
  /// Like black_hole(), but the two sides also mark each other down.
  void cut_off(size_t site = kWest);
  /// Holds back the matching messages until heal(). Other messages overtake them.
  void delay(std::function<bool(NodeId from, NodeId to, const Message&)> matches) {
    is_delayed_ = std::move(matches);
  }
  /// Repairs all links, ends delay() and `drops_`, and marks all running nodes up.
  void heal();

  /// Stops a node without telling the others.
  void kill(NodeId node) { killed_.insert(node); }
  /// Makes all other nodes mark the node down.
  void mark_down(NodeId node);
  /// Restarts a node from its disk. It is marked up by the nodes that can reach it.
  void restart(NodeId node);
  void restart_with_empty_disk(NodeId node);

  /// The settings that nodes start with. R and W are majorities, and start() sets the scope.
  core::ShardConfig config_ = {.quorum = {.read = kMajorityQuorum, .write = kMajorityQuorum},
                               .cache = {},
                               .paging = {},
                               .difference_limits = {}};
  /// Sees each message as it is sent, and returns whether to drop it. It replaces `world_.drops`,
  /// which the fixture uses.
  std::function<bool(NodeId from, NodeId to, const Message&)> drops_;
  uint64_t wan_messages_ = 0;  // The messages sent between sites since start().

 private:
  bool deliver_due() override;
  void advance_time() override;

  void add_members(const Shape& shape);
  void assign_replicas(const Shape& shape);
  void connect();
  void carry(NodeId from, NodeId to, std::function<void()> arrival);
  void report_distances(NodeId node);
  bool is_cut(NodeId from, NodeId to) const;
  /// Calls `visit` for both directions of every link.
  void for_each_link(const std::function<void(NodeId from, NodeId to)>& visit) const;

  using Link = std::pair<NodeId, NodeId>;
  std::vector<size_t> sites_;
  uint64_t round_trip_us_ = 0;
  std::multimap<uint64_t, std::function<void()>> in_flight_;  // The key is the arrival time.
  std::map<Link, uint64_t> last_arrival_us_;
  std::function<bool(NodeId, NodeId, const Message&)> is_delayed_;
  bool delays_next_ = false;  // True if the message being sent must be held back.
  std::vector<std::pair<Link, std::function<void()>>> delayed_;
  std::set<Link> broken_;
  std::set<NodeId> killed_;
};

}  // namespace kindred::site_test

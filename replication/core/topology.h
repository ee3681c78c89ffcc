#pragma once

#include <boost/container/flat_map.hpp>
#include <memory>
#include <span>
#include <unordered_map>
#include <vector>
#include "replication/base/small_vector.h"
#include "replication/core/dead_records.h"
#include "replication/core/replica_group.h"
#include "replication/core/shard_config.h"
#include "replication/core/sites.h"
#include "replication/membership/cluster.h"
#include "replication/membership/gossip/response_times.h"

namespace kindred::core {

/// A shard's view of the cluster: the configuration, which nodes are up, and from those the
/// replicas, fallback nodes and quorum settings of each partition. It performs no I/O.
class Topology {
 public:
  Topology(NodeId self, const ShardConfig& config) : self_(self), config_(config) {}

  void set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster);
  /// Call this after the ShardConfig has changed.
  void on_config_changed();

  NodeId self() const { return self_; }
  const membership::ClusterConfig& cluster() const { return *cluster_; }
  bool has_cluster() const { return cluster_ != nullptr; }
  const KeyPartitions& partitions() const { return partitions_; }
  /// Returns `key` with its partition recomputed from this shard's cluster configuration.
  KeyRef with_partition(const KeyRef& key) const;
  /// Returns true if some keyspace has its own replication factor and therefore its own set of
  /// partitions (a layer). The hash slot alone then does not determine a key's partition.
  bool has_layers() const { return partitions_.layers() > 1; }
  /// Returns true if this node is handing off its data in order to leave the cluster.
  bool is_leaving() const { return is_leaving_; }
  /// Returns a counter that increases whenever a configuration change invalidates cached quorums.
  uint64_t quorum_version() const { return quorum_version_; }
  /// Returns the keyspace whose settings apply to the key, or null. The pointer is valid until the
  /// cluster configuration changes.
  const Keyspace* keyspace_of(std::string_view key) const {
    return cluster_->keyspaces.empty() ? nullptr : find_keyspace(cluster_->keyspaces, key);
  }
  /// Returns the configured quorum settings with the overrides of `keyspace`, which may be null.
  QuorumDefaults quorum_of(const Keyspace* keyspace) const;
  /// Returns whether Redis commands may write the keys of `keyspace`, which may be null, without
  /// the leader's knowledge, because their quorums are sloppy or local.
  bool merges_writes(const Keyspace* keyspace) const;
  /// Returns whether the leader records the key's expiry before any command relies on it. That
  /// requires that every TTL change goes through the leader, and that no import is running.
  bool records_expiry(const KeyRef& key) const;
  /// Returns the quorum settings to assume for an arbitrary key, which use the lowest W and the
  /// sloppiest quorum of any keyspace.
  const QuorumDefaults& quorum_of_any() const { return quorum_of_any_; }
  /// Returns the preference list: the replicas that serve reads and coordinate requests.
  std::span<const NodeId> owners(uint16_t partition) const {
    return reach_[partition].is_moving ? cluster_->serving_replicas(partition)
                                       : cluster_->ring.owners(partition);
  }
  /// Returns all nodes with a replica of the partition, including both the old and new ones during
  /// a move.
  std::vector<NodeId> holders(uint16_t partition) const;
  /// Returns the number of replicas in the partition's preference list.
  uint8_t replica_count_of(uint16_t partition) const { return reach_[partition].all.serving.size; }
  /// Returns the length of the longest preference list for keys with the default replication
  /// factor.
  uint8_t default_replica_count() const { return default_replica_count_; }
  Epoch epoch(uint16_t partition) const { return reach_[partition].epoch; }
  bool is_moving(uint16_t partition) const { return reach_[partition].is_moving; }
  /// Returns true if the partition is moving and its old replicas still serve reads.
  bool reads_old(uint16_t partition) const {
    return is_moving(partition) &&
           cluster_->find_move(partition)->phase == membership::MovePhase::kReadOld;
  }
  /// Returns true if this shard, rather than another on the same node, handles the partition.
  bool is_mine(uint16_t partition) const {
    return partitions_.first_layer(partition) % config_.lanes % config_.shard_count ==
           config_.shard_index;
  }

  const membership::LogGroups& log_groups() const { return cluster_->log_groups; }
  /// Returns the log group of a partition. That number can be passed to any method that takes a
  /// partition, because the partitions of a group have the same replicas, move and epoch.
  uint16_t log_group(uint16_t partition) const { return reach_[partition].log_group; }
  uint16_t log_group_of(const KeyRef& key) const {
    return log_group(with_partition(key).partition);
  }
  /// Returns the partitions of a log group. A log that is only the source of a transfer has none.
  std::span<const uint16_t> partitions_of(uint16_t group) const { return group_partitions_[group]; }
  /// Returns the ClusterConfig::epoch that a partition's epoch stands for.
  static uint64_t number_of(Epoch epoch);
  const Sites& sites() const { return sites_; }
  /// Returns true if the partition has replicas in other sites, and this node's site both serves it
  /// and will keep a replica after any current move.
  bool may_be_local(uint16_t partition) const { return reach_[partition].may_be_local; }
  bool is_in_scope(NodeId node, QuorumScope scope) const {
    return scope == QuorumScope::kGlobal || sites_.is_local(node);
  }
  /// Returns the replicas that count towards a quorum. The reference is valid until the cluster
  /// configuration, the liveness of a node or a distance changes.
  const ReplicaGroup& group(uint16_t partition, QuorumScope scope) const {
    return scope == QuorumScope::kLocal && may_be_local(partition) ? local_groups_[partition]
                                                                   : reach_[partition].all;
  }
  /// Returns the scope of the key's quorums for a client of this node. It is kLocal only if that is
  /// configured and may_be_local() is true.
  QuorumScope scope_of(const KeyRef& key) const {
    return reach_[key.partition].may_be_local ? quorum_of(keyspace_of(key.key)).scope
                                              : QuorumScope::kGlobal;
  }
  /// Returns the network's round-trip time to a node, which must be added to any time spent waiting
  /// for it. The result is 0 for a node on the same LAN.
  uint64_t distance_us(NodeId node) const {
    const auto found = distances_us_.find(node);
    return found == distances_us_.end() ? 0 : found->second;
  }
  /// Returns the largest distance_us() of the partition's replicas, including those that are down.
  uint64_t partition_distance_us(uint16_t partition) const { return reach_[partition].distance_us; }
  /// Returns the largest distance_us() of any member.
  uint64_t farthest_us() const { return farthest_us_; }
  /// Returns the configured request timeout plus the time that a request may spend on the network.
  uint64_t request_timeout_us() const {
    return uint64_t{config_.request_timeout_ms} * 1000 +
           membership::kRoundTripsPerRequest * farthest_us_;
  }
  void set_distance(NodeId node, uint64_t distance_us);

  bool is_up(NodeId node) const;
  void set_up(NodeId node, bool up);
  size_t members_down() const { return members_down_; }
  /// Returns a counter that increases whenever a node comes up.
  uint64_t returns() const { return returns_; }
  /// Returns true if the member is about to stop, so that requests should not be forwarded to it.
  bool is_departing(NodeId node) const { return std::ranges::count(departing_, node) != 0; }
  void set_departing(std::vector<NodeId> members) { departing_ = std::move(members); }
  /// Returns true if the member, which may be this node, has reported that its disk takes no
  /// writes.
  bool refuses_writes(NodeId node) const { return std::ranges::count(refusing_, node) != 0; }
  void set_refusing(std::vector<NodeId> members) { refusing_ = std::move(members); }
  /// Returns how many replicas in the preference list are believed to be up, including this node.
  uint8_t replicas_up(uint16_t partition) const { return reach_[partition].all.serving.up; }
  /// These functions count the live old and new replicas of a moving partition. Without a move,
  /// both equal replicas_up().
  uint8_t old_replicas_up(uint16_t partition) const { return reach_[partition].all.of_old.up; }
  uint8_t new_replicas_up(uint16_t partition) const { return reach_[partition].all.of_new.up; }
  /// Returns the other replicas that are believed to be up, nearest first.
  std::span<const NodeId> others_up(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    return {reach.all.others.data(), reach.all.others.size()};
  }
  /// Returns the other live nodes that receive writes. During a move, this includes both old and
  /// new replicas.
  std::span<const NodeId> write_targets(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    const auto& nodes = reach.is_moving ? reach.written : reach.all.others;
    return {nodes.data(), nodes.size()};
  }
  /// Builds an acknowledgement from `node`, recording whether it is an old or new replica of the
  /// partition.
  Ack ack_of(NodeId node, uint16_t partition, Durability durability) const;
  /// Returns the partition's fallback nodes in preference order, including those that are down.
  /// Those in this node's site come first. The result is valid until the configuration changes.
  std::span<const NodeId> fallbacks(uint16_t partition, QuorumScope scope = QuorumScope::kGlobal);
  uint8_t fallbacks_up(uint16_t partition, QuorumScope scope = QuorumScope::kGlobal) {
    return count(fallbacks(partition), scope).up;
  }
  /// Removes the versions that a flush or key migration has made obsolete. Returns true if the
  /// state changed.
  bool drop_flushed(const KeyRef& key, State& state) const {
    const Stamp dead_up_to = dead_.up_to(key);
    return dead_up_to != 0 && apply_flush(state, dead_up_to);
  }
  const DeadRecords& dead() const { return dead_; }
  /// Returns the version of the cluster configuration as one number. RING REMOVE ... FORCE raises
  /// the high bits (the generation), and every change raises the low bits (the epoch).
  uint64_t cluster_config_version() const;
  /// Returns true if this node is in the partition's preference list.
  bool is_served_here(uint16_t partition) const { return reach_[partition].is_served_here; }
  void prefetch(uint16_t partition) const { __builtin_prefetch(&reach_[partition]); }

 private:
  /// A partition's epoch and live replicas, cached because every request reads them and they rarely
  /// change.
  struct Reachability {
    Epoch epoch = 0;
    uint16_t log_group = 0;
    bool is_moving = false;
    bool is_served_here = false;
    bool may_be_local = false;
    uint64_t distance_us = 0;
    ReplicaGroup all;
    /// The other live old and new replicas, set only while the partition moves.
    boost::container::small_vector<NodeId, 3> written;
  };

  void refresh_reachability();
  void refresh_quorum();
  ReplicaGroup make_group(uint16_t partition, QuorumScope scope) const;
  ReplicaGroup::Count count(std::span<const NodeId> nodes, QuorumScope scope) const;
  uint64_t distance_rank(NodeId node, std::span<const NodeId> replicas) const;

  const NodeId self_;
  const ShardConfig& config_;
  std::shared_ptr<const membership::ClusterConfig> cluster_;
  bool is_leaving_ = false;
  KeyPartitions partitions_;
  DeadRecords dead_;
  Sites sites_;
  boost::container::flat_map<NodeId, uint64_t> distances_us_;
  uint64_t farthest_us_ = 0;
  uint8_t default_replica_count_ = 0;
  uint64_t quorum_version_ = 1;
  uint64_t returns_ = 1;
  size_t members_down_ = 0;
  QuorumDefaults quorum_of_any_;
  boost::container::flat_map<NodeId, bool> peers_;  // Whether each node is believed to be up.
  std::vector<Reachability> reach_;
  std::vector<std::vector<uint16_t>> group_partitions_;
  std::vector<ReplicaGroup> local_groups_;  // By partition. It is empty if there is only one site.
  std::vector<NodeId> departing_;
  std::vector<NodeId> refusing_;
  std::vector<ClaimMember> claim_members_;
  /// The fallback nodes of each partition, computed on first use.
  std::unordered_map<uint16_t, std::vector<NodeId>> fallbacks_;
};

}  // namespace kindred::core

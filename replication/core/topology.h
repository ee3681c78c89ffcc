#pragma once

#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>
#include <memory>
#include <span>
#include <unordered_map>
#include <vector>
#include "replication/core/dead_records.h"
#include "replication/core/shard_config.h"
#include "replication/membership/cluster.h"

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
  /// Returns the quorum settings to assume for an arbitrary key, which use the lowest W of any
  /// keyspace.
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
  uint8_t replica_count_of(uint16_t partition) const { return reach_[partition].list_length; }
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
    return partitions_.first_layer(partition) % config_.shard_count == config_.shard_index;
  }

  bool is_up(NodeId node) const;
  void set_up(NodeId node, bool up);
  /// Returns true if the member is about to stop, so that requests should not be forwarded to it.
  bool is_departing(NodeId node) const { return std::ranges::count(departing_, node) != 0; }
  void set_departing(std::vector<NodeId> members) { departing_ = std::move(members); }
  /// Returns how many replicas in the preference list are believed to be up, including this node.
  uint8_t replicas_up(uint16_t partition) const { return reach_[partition].up; }
  /// These functions count the live old and new replicas of a moving partition. Without a move,
  /// both equal replicas_up().
  uint8_t old_replicas_up(uint16_t partition) const { return reach_[partition].old_up; }
  uint8_t new_replicas_up(uint16_t partition) const { return reach_[partition].new_up; }
  /// Returns the other replicas that are believed to be up, in preference order.
  std::span<const NodeId> others_up(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    return {reach.others.data(), reach.others.size()};
  }
  /// Returns the other live nodes that receive writes. During a move, this includes both old and
  /// new replicas.
  std::span<const NodeId> write_targets(uint16_t partition) const {
    const Reachability& reach = reach_[partition];
    const auto& nodes = reach.is_moving ? reach.written : reach.others;
    return {nodes.data(), nodes.size()};
  }
  /// Builds an acknowledgement from `node`, recording whether it is an old or new replica of the
  /// partition.
  Ack ack_of(NodeId node, uint16_t partition, Durability durability) const;
  /// Returns the partition's fallback nodes in preference order, including those that are down. The
  /// result is valid until the cluster configuration changes.
  std::span<const NodeId> fallbacks(uint16_t partition);
  uint8_t fallbacks_up(uint16_t partition) { return count_up(fallbacks(partition)); }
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
    uint8_t list_length = 0;
    uint8_t up = 0;
    uint8_t old_up = 0;
    uint8_t new_up = 0;
    bool is_moving = false;
    bool is_served_here = false;
    boost::container::small_vector<NodeId, 3> others;
    /// The other live old and new replicas, set only while the partition moves.
    boost::container::small_vector<NodeId, 3> written;
  };

  void refresh_reachability();
  void refresh_quorum();
  uint8_t count_up(std::span<const NodeId> nodes) const;

  const NodeId self_;
  const ShardConfig& config_;
  std::shared_ptr<const membership::ClusterConfig> cluster_;
  bool is_leaving_ = false;
  KeyPartitions partitions_;
  DeadRecords dead_;
  uint8_t default_replica_count_ = 0;
  uint64_t quorum_version_ = 1;
  QuorumDefaults quorum_of_any_;
  boost::container::flat_map<NodeId, bool> peers_;  // Whether each node is believed to be up.
  std::vector<Reachability> reach_;
  std::vector<NodeId> departing_;
  std::vector<ClaimMember> claim_members_;
  /// The fallback nodes of each partition, computed on first use.
  std::unordered_map<uint16_t, std::vector<NodeId>> fallbacks_;
};

}  // namespace kindred::core

#pragma once

#include <optional>
#include <span>
#include <vector>

#include "replication/membership/cluster.h"

namespace kindred::membership::ring_plan_detail {

using Owners = std::vector<NodeId>;

bool contains(std::span<const NodeId> list, NodeId node);

/// An editable copy of each partition's replica list and pending move. Editing a partition also
/// marks it as changed in this version of the configuration (see ClusterConfig::epochs). The
/// configuration must outlive this object.
class RingEditor {
 public:
  explicit RingEditor(ClusterConfig* config);

  PartitionIndex count() const { return static_cast<PartitionIndex>(old_.size()); }
  const Owners& owners(PartitionIndex partition) const { return old_[partition]; }
  const std::optional<Move>& move(PartitionIndex partition) const { return new_[partition]; }
  /// Returns whether the node appears in any current or future preference list.
  bool names(NodeId node) const;

  void set_owners(PartitionIndex partition, Owners owners);
  void set_move(PartitionIndex partition, std::optional<Move> move);
  /// Adds a layer, which is a separate set of partitions for one key pattern. The new partitions
  /// copy the replicas and moves of layer `parent_layer`, which has held those keys so far. The
  /// partitions of both layers are marked as changed.
  void add_layer(uint32_t parent_layer);
  /// Writes the ring and moves back to the configuration. This must be the last call.
  void assemble();

 private:
  ClusterConfig* config_;
  uint32_t slot_partitions_;
  std::vector<Owners> old_;
  std::vector<std::optional<Move>> new_;
};

}  // namespace kindred::membership::ring_plan_detail

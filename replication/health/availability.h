#pragma once

#include <map>
#include <span>
#include <vector>

#include "replication/core/quorum.h"
#include "replication/health/report.h"
#include "replication/membership/cluster.h"

namespace kindred::health {

/// The reports of the members that count towards quorums. An absent member counts as stopped.
using Reports = std::map<NodeId, Report>;

/// Computes which partitions have their quorums (docs/design/health.md). It has no side effects.
class Availability {
 public:
  /// `cluster` and `reports` must outlive this object.
  Availability(const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults,
               const Reports& reports);

  /// Returns, in ascending order, the partitions in which the primaries cannot serve a read, a
  /// write or an atomic command with the configured quorums. If `holder` is not 0, only that node's
  /// partitions are examined.
  std::vector<PartitionIndex> unavailable_partitions(NodeId holder = 0) const;
  /// Returns true if some key with the default settings can be read or written, possibly with the
  /// help of fallback nodes.
  bool serves_any_key() const;

 private:
  struct Usable {
    size_t readers = 0;
    size_t writers = 0;
  };

  Usable count_usable(PartitionIndex partition, std::span<const NodeId> replicas) const;
  bool has_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum) const;

  const membership::ClusterConfig& cluster_;
  const core::QuorumDefaults defaults_;
  const Reports& reports_;
};

}  // namespace kindred::health

#pragma once

#include <map>
#include <span>
#include <vector>

#include "replication/base/result.h"
#include "replication/core/quorum.h"
#include "replication/health/report.h"
#include "replication/membership/cluster.h"

namespace kindred::health {

/// The reports of the members that count towards quorums. An absent member counts as stopped.
using Reports = std::map<NodeId, Report>;

/// Computes which partitions have their quorums (docs/design/tools.md). It has no side effects.
class Availability {
 public:
  /// `cluster` and `reports` must outlive this object.
  Availability(const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults,
               const Reports& reports);

  /// Returns, in ascending order, the partitions in which the primaries cannot serve an atomic
  /// command, or a read or write with the configured global quorums.
  std::vector<PartitionIndex> unavailable_partitions() const;
  /// Counts the global and local quorums that can be met, for comparison with another situation.
  size_t count_quorums() const;
  /// Returns the partitions that cannot do without `node`, in ascending order. The node must be
  /// absent from this object's reports. `before` describes the cluster while it still runs.
  std::vector<PartitionIndex> partitions_that_need(const membership::Member& node,
                                                   const Availability& before) const;
  /// Returns true if a client of `node` can read or write some key that has the default settings or
  /// local quorums, possibly with the help of fallback nodes.
  bool serves_any_key(NodeId node) const;
  /// Returns true if every acknowledged write is on a member that reads consult, so that a backup
  /// or an export misses none. The `lagging` members count as if they had lost their data.
  bool has_all_writes(std::span<const NodeId> lagging = {}) const;

 private:
  struct Usable {
    size_t readers = 0;
    size_t writers = 0;
  };

  Usable count_usable(PartitionIndex partition, std::span<const NodeId> replicas) const;
  bool has_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum) const;
  bool meets_write_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum,
                           std::span<const NodeId> lagging) const;
  bool has_local_quorums(PartitionIndex partition, const core::QuorumDefaults& quorum,
                         std::string_view site) const;
  bool is_local(PartitionIndex partition, const core::QuorumDefaults& quorum) const;
  bool may_use_other_sites(PartitionIndex partition, const core::QuorumDefaults& quorum,
                           std::string_view site) const;
  bool serves(PartitionIndex partition, const core::QuorumDefaults& quorum,
              std::string_view site) const;
  std::span<const core::QuorumDefaults> quorums_of(PartitionIndex partition) const {
    return quorums_[partition / cluster_.ring.slot_partitions()];
  }

  const membership::ClusterConfig& cluster_;
  const core::QuorumDefaults defaults_;
  const Reports& reports_;
  const std::vector<std::vector<core::QuorumDefaults>> quorums_;  // The settings in each layer.
};

/// Decides whether all partitions of `node` keep their quorums without it. `reports` holds the
/// current report of each member that answered. If not, it returns an UNSAFE error that
/// names the partitions, the causes and the next step.
Result<> check_stop(const membership::ClusterConfig& cluster, const core::QuorumDefaults& defaults,
                    const Reports& reports, const membership::Member& node);

}  // namespace kindred::health

#pragma once

#include <map>
#include <set>
#include <string>

#include "replication/core/quorum.h"
#include "replication/snapshot/ports.h"

namespace kindred::snapshot {

/// Returns true if `participants` are not a majority of some partition's replicas. The other
/// replicas may then have acknowledged writes that the backup lacks.
bool is_partial(const membership::ClusterConfig& cluster, std::span<const NodeId> participants);

/// Leads the members that are up through the steps of one backup (docs/design/tools.md). Times
/// are monotonic. This class is not thread-safe.
class BackupCoordinator {
 public:
  /// Starts the backup, and fills in the participants and configuration version of `plan`.
  /// `ports` must outlive this object.
  BackupCoordinator(ClusterPorts& ports, Plan plan, const core::QuorumDefaults& quorum,
                    uint64_t now_ms);

  void receive(NodeId from, const Reply& reply, uint64_t now_ms);
  /// Repeats requests and detects timeouts. Call it every few milliseconds until has_ended().
  void tick(uint64_t now_ms);

  bool has_ended() const { return has_ended_; }
  /// Returns why the backup failed, or an empty string.
  const std::string& error() const { return error_; }
  const Plan& plan() const { return plan_; }
  /// Returns where a member stored its part, or an empty string if it has none.
  std::string directory_of(NodeId member) const;

 private:
  struct Progress {
    uint64_t heard_ms = 0;
    bool is_done = false;
    bool is_bootstrapping = false;
    std::string directory = {};
  };

  void begin_step(Step step, uint64_t now_ms);
  void end_step(uint64_t now_ms);
  void broadcast(Step step);
  std::string check_coverage() const;
  bool covers(PartitionIndex partition) const;
  bool covers_writes(PartitionIndex partition, const core::QuorumDefaults& quorum) const;
  size_t count_missing(std::span<const NodeId> replicas) const;
  std::string check_progress(NodeId node, const Progress& progress, uint64_t now_ms) const;
  void fail_at(NodeId node, const std::string& error);
  void fail(std::string error);

  ClusterPorts& ports_;
  const std::shared_ptr<const membership::ClusterConfig> cluster_;
  const core::QuorumDefaults quorum_;
  Plan plan_;
  std::map<NodeId, Progress> nodes_;
  std::set<std::string> sites_;  // The data centres that have a participant.
  Step step_ = Step::kPrepare;
  uint64_t step_began_ms_ = 0;
  uint64_t sent_ms_ = 0;
  bool has_ended_ = false;
  std::string error_;
};

}  // namespace kindred::snapshot

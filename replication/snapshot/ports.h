#pragma once

#include <functional>
#include <memory>

#include "replication/membership/cluster.h"
#include "replication/snapshot/messages.h"

namespace kindred::snapshot {

/// The interface through which the backup protocol reaches the cluster.
class ClusterPorts {
 public:
  virtual ~ClusterPorts() = default;

  virtual std::shared_ptr<const membership::ClusterConfig> cluster_config() = 0;
  /// Returns the failure detector's opinion. A node considers itself up.
  virtual bool is_up(NodeId node) = 0;
  /// Sends a message, possibly to this node. It must not be delivered within this call.
  virtual void send(NodeId to, const BackupMessage& message) = 0;
};

/// Carries out the steps of one backup on one node.
class LocalSteps {
 public:
  using Done = std::function<void(const StepResult&)>;

  virtual ~LocalSteps() = default;

  /// Calls `done` once, now or later. A step that reports kUnfinished is performed again.
  virtual void perform(Step step, const Plan& plan, const Done& done) = 0;
  /// Ends the pause and cancels the work in progress. The node's part of the backup is removed
  /// unless `keeps_part` is true.
  virtual void abandon(bool keeps_part) = 0;
};

}  // namespace kindred::snapshot

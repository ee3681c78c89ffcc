#pragma once

#include <string>

#include "replication/snapshot/ports.h"

namespace kindred::snapshot {

/// A node's side of the backup protocol (docs/design/tools.md). It takes part in one backup at a
/// time, performs each step once, and gives up if the coordinator falls silent. Times are
/// monotonic. This class is not thread-safe.
class BackupParticipant {
 public:
  /// Both arguments must outlive this object.
  BackupParticipant(ClusterPorts& ports, LocalSteps& steps) : ports_(ports), steps_(steps) {}

  void receive(NodeId from, const Request& request, uint64_t now_ms);
  /// Call this every few milliseconds while is_active().
  void tick(uint64_t now_ms);

  bool is_active() const { return is_active_; }

 private:
  void begin_step(Step step);
  void perform();
  void take_result(const StepResult& result);
  void give_up(const std::string& error, bool keeps_part = false);
  void reply() { ports_.send(coordinator_, Reply{plan_.id, step_, result_}); }

  ClusterPorts& ports_;
  LocalSteps& steps_;
  // These describe the current backup or, if there is none, the previous one.
  NodeId coordinator_ = 0;
  Plan plan_;
  Step step_ = Step::kPrepare;
  StepResult result_;
  uint64_t heard_ms_ = 0;
  bool is_active_ = false;
  bool is_performing_ = false;
};

}  // namespace kindred::snapshot

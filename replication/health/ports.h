#pragma once

#include <functional>
#include <vector>

#include "replication/health/report.h"

namespace kindred::health {

/// The work that a drained node has yet to pass to other nodes.
struct Handover {
  uint64_t leaderships = 0;
  uint64_t hints = 0;
};

/// The services that this module needs from its node. No method may invoke its callback, or call
/// into this module, before it returns.
class HealthPorts {
 public:
  virtual ~HealthPorts() = default;

  /// Sends a message, which may be lost, duplicated or delayed.
  virtual void send(NodeId to, const HealthMessage& message) = 0;
  /// Calls Shard::yield() on every shard.
  virtual void yield(bool yields) = 0;
  /// Calls Shard::set_departing() on every shard.
  virtual void set_departing(const std::vector<NodeId>& members) = 0;
  /// Calls Shard::catch_up() on every shard, and `done` when all have finished.
  virtual void catch_up(std::function<void()> done) = 0;
};

}  // namespace kindred::health

#pragma once

#include <cstdint>

#include "replication/atomic/leader_locator.h"
#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// Finds or elects the leaders of groups with distant replicas before any request needs them,
/// because an election takes several round trips (docs/design/datacenters.md). This only saves
/// time. A request still starts an election if there is no leader.
class EarlyElections {
 public:
  /// The arguments must outlive the object.
  EarlyElections(core::ShardCore& core, LeaderLocator& locator) : core_(core), locator_(locator) {}

  /// Schedules a check of all groups. Call it after an event that may have changed leaders.
  void schedule();
  void tick(Now now);
  bool needs_tick() const { return passes_left_ > 0; }

 private:
  bool is_electable(uint16_t group) const;
  bool has_preferred_leader(uint16_t group) const;

  core::ShardCore& core_;
  LeaderLocator& locator_;
  uint32_t passes_left_ = 0;
  uint64_t pass_at_us_ = 0;  // The time of the next pass, or 0 if the next tick must choose it.
};

}  // namespace kindred::atomic

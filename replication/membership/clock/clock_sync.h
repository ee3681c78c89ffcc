#pragma once

#include <cstdint>

#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Keeps the cluster clock in step with the other members' clocks. It also logs large differences
/// and decides when to save the clock offset.
class ClockSync {
 public:
  explicit ClockSync(LocalMember& self) : self_(self) {}

  /// Call this after LocalMember::open().
  void start() { stored_offset_ms_ = self_.clock.offset_ms(); }
  /// Sets the time at which await_time() falls back to the saved offset.
  void set_startup_deadline(uint64_t deadline_us) { time_awaited_until_us_ = deadline_us; }
  void await_time(LocalTime now);
  /// Recomputes the offset from the members' clocks. Call this on every heartbeat.
  void update_cluster_clock(LocalTime now);
  /// Compensates for a jump of this machine's wall clock.
  void follow_wall_clock(LocalTime now);

  /// Returns whether the cluster clock is ready for use. Once true, it stays true.
  bool knows_time() const { return knows_time_; }
  uint64_t next_deadline_us() const {
    return knows_time_ ? Liveness::kNever : time_awaited_until_us_;
  }

 private:
  void note_offset(LocalTime now);

  LocalMember& self_;
  int64_t stored_offset_ms_ = 0;
  uint64_t offset_stored_us_ = 0;
  bool is_offset_large_ = false;
  bool is_error_large_ = false;
  bool knows_time_ = false;
  uint64_t time_awaited_until_us_ = 0;
};

}  // namespace kindred::membership

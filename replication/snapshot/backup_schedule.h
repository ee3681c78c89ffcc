#pragma once

#include <cstddef>
#include <cstdint>

#include "replication/snapshot/messages.h"

namespace kindred::snapshot {

/// Decides when this node starts a scheduled backup. Time is divided into intervals that count from
/// the Unix epoch, and each interval needs one backup. All times are cluster times.
class BackupSchedule {
 public:
  const History& history() const { return history_; }
  /// Adopts the later times. Times in the future come from a wrong clock, and are forgotten.
  void merge(const History& other, uint64_t now_ms);
  /// Records that a backup is running. If it fails, the next one is delayed.
  void note_attempt(uint64_t now_ms) {
    attempt_ms_ = now_ms;
    due_since_ms_ = 0;
  }

  /// Returns whether to start a backup now. Call it about once a second while no backup is running.
  /// `rank` is the number of live members with a lower ID, which get the chance to start it first.
  /// An `interval_ms` of 0 disables the schedule.
  bool should_start(uint64_t interval_ms, size_t rank, uint64_t now_ms);

  /// Records that the latest attempt succeeded.
  void note_success(const Plan& plan, uint64_t now_ms);

 private:
  History history_;
  uint64_t attempt_ms_ = 0;    // When an unsuccessful backup was last running, or 0.
  uint64_t due_since_ms_ = 0;  // When this node noticed that a backup is due, or 0.
};

}  // namespace kindred::snapshot

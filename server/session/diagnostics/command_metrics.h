#pragma once

#include <cstdint>
#include <vector>

#include "server/session/diagnostics/stats.h"

namespace kindred::session {

/// Owns the client statistics of one worker, and computes their rates and per-command times.
class CommandMetrics {
 public:
  SessionStats& stats() { return stats_; }
  const SessionStats& stats() const { return stats_; }
  void count_call(commands::CommandId id);
  /// Divides the execution time of a batch evenly among its commands, for INFO commandstats. The
  /// batch consists of the commands passed to count_call() since this method last ran.
  void distribute_time(uint64_t nanoseconds);
  /// Updates the per-second rates. `now_ms` is a monotonic time.
  void sample_rates(uint64_t now_ms);

 private:
  SessionStats stats_;
  RecentRate commands_rate_;
  RecentRate received_rate_;
  RecentRate sent_rate_;
  std::vector<commands::CommandId> untimed_calls_;
};

}  // namespace kindred::session

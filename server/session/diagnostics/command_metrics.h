#pragma once

#include <cstdint>
#include <vector>

#include "protocol/command/command_spec.h"
#include "server/report/traffic.h"
#include "server/session/diagnostics/stats.h"

namespace kindred::session {

/// Returns whether a command counts towards RING HISTORY. Commands that only inspect the server do
/// not, so that monitoring does not show up in its own charts.
inline bool is_client_traffic(const commands::CommandSpec& spec) {
  return spec.keys.first != 0 || spec.id == commands::CommandId::kExec ||
         spec.has(commands::CommandFlag::kReadonly) || spec.has(commands::CommandFlag::kWrite) ||
         spec.has(commands::CommandFlag::kPubsub);
}

/// Owns the client statistics of one worker, and computes their rates and per-command times.
class CommandMetrics {
 public:
  SessionStats& stats() { return stats_; }
  const SessionStats& stats() const { return stats_; }
  /// Returns the requests since the node last collected them, which it does every second.
  report::Traffic& traffic() { return traffic_; }
  void count_call(commands::CommandId id);
  /// Divides the execution time of a batch evenly among its commands, for INFO commandstats. The
  /// batch consists of the commands passed to count_call() since this method last ran.
  void distribute_time(uint64_t nanoseconds);
  /// Updates the per-second rates. `now_ms` is a monotonic time.
  void sample_rates(uint64_t now_ms);

 private:
  SessionStats stats_;
  report::Traffic traffic_;
  RecentRate commands_rate_;
  RecentRate received_rate_;
  RecentRate sent_rate_;
  std::vector<commands::CommandId> untimed_calls_;
};

}  // namespace kindred::session

#include "server/session/diagnostics/command_metrics.h"

namespace kindred::session {

void CommandMetrics::sample_rates(uint64_t now_ms) {
  commands_rate_.sample(stats_.commands_processed, now_ms);
  received_rate_.sample(stats_.bytes_received, now_ms);
  sent_rate_.sample(stats_.bytes_sent, now_ms);
  stats_.commands_per_s = commands_rate_.per_s();
  stats_.received_bytes_per_s = received_rate_.per_s();
  stats_.sent_bytes_per_s = sent_rate_.per_s();
}

void CommandMetrics::count_call(commands::CommandId id) {
  ++stats_.of(id).calls;
  ++stats_.commands_processed;
  untimed_calls_.push_back(id);
}

void CommandMetrics::distribute_time(uint64_t nanoseconds) {
  if (untimed_calls_.empty()) {
    return;
  }
  const uint64_t share = nanoseconds / untimed_calls_.size();
  for (const commands::CommandId id : untimed_calls_) {
    stats_.of(id).nanoseconds += share;
  }
  untimed_calls_.clear();
}

}  // namespace kindred::session

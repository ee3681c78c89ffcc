#include "server/session/diagnostics/command_metrics.h"

#include <utility>

namespace kindred::session {

namespace {

/// Reading the clock for every command would be too expensive, so a simple one that finishes
/// without waiting is first counted with a latency of zero. Its reply is sent when its batch has
/// ended, which makes the duration of the batch its real latency.
void time_immediate_requests(report::Traffic& traffic, uint64_t batch_us) {
  const uint64_t requests = std::exchange(traffic.latencies[0], 0);
  traffic.requests -= requests;
  for (uint64_t i = 0; i < requests; ++i) {
    traffic.count_request(batch_us);
  }
}

}  // namespace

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
  time_immediate_requests(traffic_, nanoseconds / 1000 + 1);
}

}  // namespace kindred::session

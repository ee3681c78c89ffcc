#include "server/session/diagnostics/stats.h"

#include <numeric>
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

uint64_t LatencyHistogram::count() const {
  return std::accumulate(counts_.begin(), counts_.end(), uint64_t{0});
}

uint64_t LatencyHistogram::bound_of(uint64_t per_mille) const {
  const uint64_t all = count();
  uint64_t found = 0;
  for_each_bound([&](uint64_t bound_us, uint64_t up_to) {
    if (found == 0 && all > 0 && up_to * 1000 >= all * per_mille) {
      found = bound_us;
    }
  });
  return found;
}

void SessionStats::count_error(std::string_view text, uint64_t count) {
  error_replies += count;
  // A script can return any text as an error, and the prefix becomes a name in INFO and /metrics.
  constexpr size_t kPrefixBytesMax = 48;
  text = text.empty() || text[0] == ' ' ? "ERR" : text.substr(0, kPrefixBytesMax);
  std::string prefix(text.substr(0, text.find(' ')));
  std::ranges::replace_if(
      prefix,
      [](char byte) {
        return byte < '!' || byte > '~' ||
               std::string_view("#:,=\"\\").find(byte) != std::string_view::npos;
      },
      '_');
  if (const auto known = std::ranges::find(errors, prefix, &Error::prefix); known != errors.end()) {
    known->count += count;
  } else if (errors.size() < kErrorPrefixesMax) {
    errors.push_back({std::move(prefix), count});
  }
}

void CommandStats::add(const CommandStats& other) {
  for (size_t i = 0; i < commands.size(); ++i) {
    commands[i].calls += other.commands[i].calls;
    commands[i].nanoseconds += other.commands[i].nanoseconds;
    commands[i].rejected += other.commands[i].rejected;
    commands[i].failed += other.commands[i].failed;
    commands[i].latency.add(other.commands[i].latency);
  }
  for (const Error& theirs : other.errors) {
    const auto ours = std::ranges::find(errors, theirs.prefix, &Error::prefix);
    if (ours != errors.end()) {
      ours->count += theirs.count;
    } else {
      errors.push_back(theirs);
    }
  }
}

void SessionStats::count_nested(commands::CommandId id, std::string_view error, uint64_t count) {
  commands_processed += count;
  of(id).calls += count;
  if (!error.empty()) {
    of(id).failed += count;
    count_error(error, count);
  }
}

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

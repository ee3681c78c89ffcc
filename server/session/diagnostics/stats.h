#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "server/report/traffic.h"

namespace kindred::session {

/// A latency histogram whose bucket bounds are powers of two, in microseconds.
class LatencyHistogram {
  static constexpr size_t kBuckets = 25;

 public:
  /// The bound of the last bucket, which also counts all longer latencies.
  static constexpr uint64_t kLastBoundUs = uint64_t{1} << (kBuckets - 1);

  void note(uint64_t us) {
    ++counts_[bucket_of(us)];
    sum_us_ += us;
  }
  void add(const LatencyHistogram& other) {
    sum_us_ += other.sum_us_;
    for (size_t i = 0; i < counts_.size(); ++i) {
      counts_[i] += other.counts_[i];
    }
  }
  uint64_t count() const;
  uint64_t sum_us() const { return sum_us_; }
  /// Calls `visit(bound, cumulative_count)` for the bounds of 1, 2, 4, ... microseconds.
  template <typename Visit>
  void for_each_bound(Visit visit) const {
    uint64_t sum = 0;
    for (size_t i = 0; i < counts_.size(); ++i) {
      sum += counts_[i];
      visit(uint64_t{1} << i, sum);
    }
  }
  /// Returns the smallest bucket bound that covers `per_mille` thousandths of the calls, or 0 if
  /// there were no calls.
  uint64_t bound_of(uint64_t per_mille) const;

 private:
  static size_t bucket_of(uint64_t us) {
    const auto bits = us <= 1 ? size_t{0} : static_cast<size_t>(std::bit_width(us - 1));
    return std::min(bits, kBuckets - 1);
  }

  std::array<uint64_t, kBuckets> counts_{};
  uint64_t sum_us_ = 0;
};

/// The per-second rate of a counter, measured over the last interval of at least `span_ms`.
class RecentRate {
 public:
  explicit RecentRate(uint64_t span_ms = 1000) : span_ms_(span_ms) {}

  /// Samples the counter. Call this frequently. A decrease is treated as a reset.
  void sample(uint64_t count, uint64_t now_ms) {
    const uint64_t passed_ms = now_ms - sampled_ms_;
    if (sampled_ms_ != 0 && passed_ms < span_ms_) {
      return;
    }
    per_s_ = sampled_ms_ == 0 || count < count_ ? 0 : (count - count_) * 1000 / passed_ms;
    count_ = count;
    sampled_ms_ = now_ms;
  }
  uint64_t per_s() const { return per_s_; }

 private:
  uint64_t span_ms_;
  uint64_t count_ = 0;
  uint64_t sampled_ms_ = 0;
  uint64_t per_s_ = 0;
};

/// The counters for each command and for each kind of error.
struct CommandStats {
  struct Command {
    uint64_t calls = 0;
    /// Execution time. A batch's time is divided evenly among its commands.
    uint64_t nanoseconds = 0;
    uint64_t rejected = 0;  // Calls that were rejected before execution.
    uint64_t failed = 0;    // Calls that returned an error during execution.
    /// The time from start to reply, measured with the event loop's cached clock. A command that
    /// completes within one iteration counts as zero.
    LatencyHistogram latency;
  };
  struct Error {
    std::string prefix;
    uint64_t count = 0;
  };
  static constexpr size_t kErrorPrefixesMax = 128;

  std::array<Command, commands::kCommandIdsMax> commands{};  // Indexed by CommandId.
  std::vector<Error> errors;

  Command& of(commands::CommandId id) { return commands[static_cast<size_t>(id)]; }
  void add(const CommandStats& other);
};

/// One worker's counters of its clients' activity. The node reports their sums over all workers.
struct SessionStats : CommandStats {
  uint64_t commands_processed = 0;
  uint64_t connections_received = 0;
  /// The number of transactions that ran non-atomically, key by key, because a majority of replicas
  /// was unreachable.
  uint64_t exec_not_isolated = 0;
  /// The number of scripts and transactions that used a whole-database command such as KEYS or
  /// FLUSHDB, which is not isolated from other clients.
  uint64_t whole_store_not_isolated = 0;
  uint64_t evicted_clients = 0;  // Clients disconnected because of maxmemory-clients.
  uint64_t bytes_received = 0;
  uint64_t bytes_sent = 0;
  uint64_t reads = 0;  // The number of socket reads.
  uint64_t writes = 0;
  uint64_t error_replies = 0;
  uint64_t protocol_errors = 0;
  uint64_t denied_logins = 0;
  uint64_t denied_commands = 0;
  uint64_t denied_keys = 0;
  uint64_t denied_channels = 0;
  uint64_t rejected_contexts = 0;
  uint64_t keyspace_hits = 0;  // Key lookups by read commands that found the key.
  uint64_t keyspace_misses = 0;
  // Per-second rates, as last computed by CommandMetrics::sample_rates().
  uint64_t commands_per_s = 0;
  uint64_t received_bytes_per_s = 0;
  uint64_t sent_bytes_per_s = 0;

  /// Counts an error reply by its prefix. `text` must not include the leading '-'.
  void count_error(std::string_view text, uint64_t count = 1);
  /// Counts calls that ran inside a script or transaction. `error` is empty if they succeeded.
  void count_nested(commands::CommandId id, std::string_view error, uint64_t count = 1);
  /// Clears all counters, for CONFIG RESETSTAT.
  void reset() { *this = SessionStats(); }
};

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

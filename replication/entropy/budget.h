#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace kindred::entropy {

/// A histogram of durations with logarithmic buckets, accurate to 12.5 %. Durations above about an
/// hour fall into the last bucket.
class Latencies {
 public:
  void add(uint64_t us) {
    ++counts_[bucket_of(us)];
    ++count_;
  }
  uint64_t count() const { return count_; }
  /// Returns the upper bound of the bucket that holds the given quantile, such as 990 for p99.
  uint64_t percentile_us(uint64_t per_mille) const;
  void clear() { *this = Latencies(); }

 private:
  static constexpr unsigned kOctaveBits = 3;  // Each power of two has 8 buckets.
  static constexpr uint64_t kBucketsPerOctave = uint64_t{1} << kOctaveBits;
  static constexpr size_t kBuckets = 30 * kBucketsPerOctave;

  static size_t bucket_of(uint64_t us) {
    if (us < kBucketsPerOctave) {
      return us;
    }
    const auto shift = static_cast<unsigned>(std::bit_width(us)) - 1 - kOctaveBits;
    const size_t bucket =
        (size_t{shift} + 1) * kBucketsPerOctave + ((us >> shift) & (kBucketsPerOctave - 1));
    return bucket < kBuckets ? bucket : kBuckets - 1;
  }
  static uint64_t end_of(size_t bucket) {
    if (bucket < kBucketsPerOctave) {
      return bucket;
    }
    const auto shift = static_cast<unsigned>(bucket / kBucketsPerOctave - 1);
    return ((kBucketsPerOctave + bucket % kBucketsPerOctave + 1) << shift) - 1;
  }

  std::array<uint32_t, kBuckets> counts_{};
  uint64_t count_ = 0;
};

/// The kinds of background work, which is work that no client waits for.
enum class BackgroundWork : uint8_t {
  kTransfers,  // Bootstraps and ownership handoffs.
  kHints,      // Hint delivery.
  kExchanges,  // Anti-entropy exchanges.
  kReadRepair,
  kRebuilds,  // Merkle tree rebuilds.
  kSweeps,    // Removal of flushed records.
  kReaping,   // Tombstone removal.
  kScrubs,    // The search for damaged data, and its repair.
};
inline constexpr size_t kBackgroundWorks = 8;

struct BudgetLimits {
  uint64_t bytes_per_s_max = 64ULL << 20;
  /// The target p99 latency of client requests. With 0, the target is 1.5 times the latency
  /// measured without background work.
  uint64_t p99_target_us = 0;
};

/// The current rate and the counters of a BackgroundBudget.
struct BudgetMetrics {
  uint64_t bytes_per_s = 0;      // The current rate limit.
  uint64_t bytes_per_s_max = 0;  // The configured ceiling for the rate limit.
  uint64_t p99_us = 0;           // The p99 client latency in the last evaluated window.
  uint64_t target_us = 0;        // The latency target in that window, or 0 if there was none.
  uint64_t slowdowns = 0;        // The number of times that the rate limit was lowered.
  uint64_t speedups = 0;
  std::array<uint64_t, kBackgroundWorks> spent_bytes{};
};

/// An adaptive rate limit for all background work of a shard (Dynamo paper, section 6.5).
///
/// After each time window, the p99 latency of client requests is compared with a target. The rate
/// is halved if latency is above the target. It grows by an eighth if latency is just below the
/// target and by half if it is far below, and it doubles if there are almost no requests. All kinds
/// of work that are waiting share the rate equally. A minimum rate ensures that repair finishes
/// under any load.
///
/// The target is learned from windows with little or no background work. The class does no I/O and
/// is not thread-safe.
class BackgroundBudget {
 public:
  static constexpr uint64_t kWindowUs = 500'000;
  /// A window with fewer requests than this is extended, up to kWindowsMax times its normal length.
  static constexpr uint64_t kRequestsMin = 20;
  static constexpr uint64_t kWindowsMax = 4;
  static constexpr uint64_t kTargetMinUs = 250;
  static constexpr uint64_t kFloorBytesPerS = 1ULL << 20;
  /// The fixed cost of scanning a key, in addition to its size.
  static constexpr uint64_t kBytesPerKey = 128;
  /// The cost charged for removing one tombstone. It covers two small reads, two small writes and a
  /// share of the six progress records that are written per batch of tombstones.
  static constexpr uint64_t kBytesPerReapedKey = 1024;

  explicit BackgroundBudget(const BudgetLimits& limits);
  void set_limits(const BudgetLimits& limits);
  /// Lowers the rate to its minimum before a burst of work. A rate that grew while there was no
  /// work would delay clients for several windows.
  void start_slowly() { set_rate(floor()); }

  /// Records the latency of a client request.
  void note_request(uint64_t took_us) { latencies_.add(took_us); }
  /// Adjusts the rate. Call it several times a second while there are requests or background work.
  void tick(uint64_t now_us);

  /// Returns whether a unit of this work may start. If not, the caller should retry at the next
  /// tick. Work is charged afterwards, so one unit may overdraw the budget.
  [[nodiscard]] bool may_begin(BackgroundWork work, uint64_t now_us);
  void spend(BackgroundWork work, uint64_t bytes);
  /// Charges work that a peer requested under its own budget. The resulting debt is capped at one
  /// second of the minimum rate, so that peers cannot starve local work.
  void spend_for_peer(BackgroundWork work, uint64_t bytes);

  const BudgetMetrics& metrics_snapshot() const { return metrics_; }

 private:
  void refill(uint64_t now_us);
  void evaluate_window();
  void set_rate(uint64_t bytes_per_s);
  void change_rate(uint64_t bytes_per_s);
  uint64_t floor() const;

  BudgetLimits limits_;
  BudgetMetrics metrics_;
  std::array<int64_t, kBackgroundWorks> tokens_{};
  /// The kinds of work that have asked for tokens since the last refill.
  std::array<bool, kBackgroundWorks> is_wanted_{};
  uint64_t refilled_us_ = 0;
  Latencies latencies_;  // Client latencies in the current window.
  uint64_t window_began_us_ = 0;
  uint64_t windows_joined_ = 0;  // How often the current window has been extended.
  uint64_t spent_in_window_ = 0;
  double baseline_p99_us_ = 0;  // The p99 latency without background work, or 0 if unknown.
};

}  // namespace kindred::entropy

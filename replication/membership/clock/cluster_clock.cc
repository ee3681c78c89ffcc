#include "replication/membership/clock/cluster_clock.h"

#include <vector>

namespace kindred::membership {
namespace {

/// Returns the median of `values`, which must not be empty. For an even count, that is the mean of
/// the two middle values.
int64_t median(std::vector<int64_t> values) {
  std::ranges::sort(values);
  const std::size_t middle = values.size() / 2;
  if (values.size() % 2 == 1) {
    return values[middle];
  }
  return values[middle - 1] + (values[middle] - values[middle - 1]) / 2;
}

}  // namespace

bool ClusterClock::end_heartbeat(std::span<const ClockReading> readings, std::size_t member_count) {
  const int64_t before_ms = setting_.offset_ms;
  const bool was_in_use = is_set_ || error_ms_ != 0;
  const bool is_heard = move_offset(readings, member_count);
  const int64_t moved_ms = std::abs(setting_.offset_ms - before_ms);
  if (is_heard || member_count < kClocksMin) {
    // If our offset has just jumped, other members may not have made the same correction yet, so
    // the estimated error must be at least the size of the jump. The estimate then shrinks by at
    // most kSlewMsMax per heartbeat, the rate at which members adjust their offsets.
    const int64_t jumped_ms = was_in_use && moved_ms > kSlewMsMax ? moved_ms : 0;
    error_ms_ = std::min(kErrorMsMax, std::max({farthest_median_ms(readings, member_count),
                                                jumped_ms, error_ms_ - kSlewMsMax}));
  }
  return moved_ms != 0;
}

/// Returns how far another member's cluster time may be from ours. Each member uses the median of
/// whichever majority it can reach, or its own clock in a two-member cluster.
int64_t ClusterClock::farthest_median_ms(std::span<const ClockReading> readings,
                                         std::size_t member_count) const {
  std::vector<int64_t> off_ms = {-setting_.offset_ms};
  for (const ClockReading& reading : readings) {
    const int64_t read_ms = reading.difference_ms - setting_.offset_ms;
    // Ignore the part of the difference that network delay could explain. Otherwise slow replies
    // would inflate the clock error, which delays the expiry of clients' SET NX locks.
    off_ms.push_back(read_ms -
                     std::clamp(read_ms, -reading.uncertainty_ms, reading.uncertainty_ms));
  }
  // In a two-member cluster each node uses its own clock, so the error is the full difference
  // between the two.
  if (member_count < kClocksMin) {
    return readings.empty() ? 0 : std::abs(off_ms.back());
  }
  std::ranges::sort(off_ms);
  const std::size_t fewest = std::max(kClocksMin, member_count / 2 + 1);
  const std::size_t outvoted = (std::min(fewest, off_ms.size()) - 1) / 2;
  return std::max(std::abs(off_ms[outvoted]), std::abs(off_ms[off_ms.size() - 1 - outvoted]));
}

/// Moves the offset towards the median. Returns false if there are too few readings.
bool ClusterClock::move_offset(std::span<const ClockReading> readings, std::size_t member_count) {
  const std::size_t heard = readings.size() + 1;
  // If two of three clocks agree, the third cannot change the median much.
  const bool two_agree = heard == 2 && member_count == kClocksMin &&
                         std::abs(readings.front().difference_ms) <= ClockSetting::kJumpThresholdMs;
  if ((heard < kClocksMin && !two_agree) || heard <= member_count / 2) {
    return false;
  }
  std::vector<int64_t> clocks = {0};
  for (const ClockReading& reading : readings) {
    clocks.push_back(reading.difference_ms);
  }
  const int64_t off_ms = median(std::move(clocks)) - setting_.offset_ms;
  const bool jumps = !is_set_ || std::abs(off_ms) > kJumpMs;
  const int64_t moved_ms = jumps ? off_ms : std::clamp(off_ms, -kSlewMsMax, kSlewMsMax);
  setting_.offset_ms += moved_ms;
  setting_.base_ms += setting_.base_ms != 0 ? moved_ms : 0;
  is_set_ = true;
  return true;
}

int64_t ClusterClock::follow(LocalTime now, std::size_t member_count) {
  if (!is_set_ || member_count < kClocksMin) {
    setting_.base_ms = 0;
    return 0;
  }
  const int64_t jump_ms = setting_.jump_ms(now);
  setting_.base_ms = static_cast<int64_t>(setting_.cluster_ms(now) - now.mono_us / 1000);
  setting_.offset_ms -= jump_ms;
  return jump_ms;
}

}  // namespace kindred::membership

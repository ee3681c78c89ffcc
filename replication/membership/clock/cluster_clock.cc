#include "replication/membership/clock/cluster_clock.h"

#include <optional>
#include <utility>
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

/// Returns the median wall clock, unless a single wrong clock could have determined it.
std::optional<int64_t> median_clock(std::span<const ClockReading> all, std::size_t member_count) {
  const bool two_agree = all.size() == 2 && std::abs(all[0].difference_ms - all[1].difference_ms) <=
                                                ClockSetting::kJumpThresholdMs;
  if ((all.size() < ClusterClock::kClocksMin && !two_agree) || all.size() <= member_count / 2) {
    return std::nullopt;
  }
  std::vector<int64_t> clocks(all.size());
  std::ranges::transform(all, clocks.begin(), &ClockReading::difference_ms);
  return median(std::move(clocks));
}

/// Returns the member with the median of the cluster times that are set, or null if none is. Of two
/// in the middle, it is the one with the earlier time.
const ClockReading* keeper_of_time(std::span<const ClockReading> all) {
  std::vector<const ClockReading*> set;
  for (const ClockReading& one : all) {
    if (one.claim.is_set) {
      set.push_back(&one);
    }
  }
  std::ranges::sort(set, {}, &ClockReading::claimed_ms);
  return set.empty() ? nullptr : set[(set.size() - 1) / 2];
}

/// Returns the wall clock that overrules the running cluster time, if any. The median does if it is
/// near. A jump would end TTLs early, so it needs all clocks to be far off in the same direction,
/// and goes forward only to the earliest of them.
std::optional<int64_t> overruling_clock(std::span<const ClockReading> all, int64_t median_ms,
                                        int64_t running_ms) {
  const auto [earliest, latest] = std::ranges::minmax(all, {}, &ClockReading::difference_ms);
  if (earliest.difference_ms > running_ms + ClusterClock::kJumpMs) {
    return earliest.difference_ms;
  }
  if (latest.difference_ms < running_ms - ClusterClock::kJumpMs ||
      std::abs(median_ms - running_ms) <= ClusterClock::kJumpMs) {
    return median_ms;
  }
  return std::nullopt;
}

}  // namespace

bool ClusterClock::end_heartbeat(std::span<const ClockReading> readings, std::size_t member_count) {
  if (readings.empty()) {
    error_ms_ = member_count < 2 ? 0 : error_ms_;
    return false;
  }
  std::vector<ClockReading> all(readings.begin(), readings.end());
  all.push_back({.claim = claim()});
  const ClockReading* const keeper = keeper_of_time(all);
  std::optional<int64_t> wall_ms = median_clock(all, member_count);
  if (wall_ms && keeper != nullptr) {
    wall_ms = overruling_clock(all, *wall_ms, keeper->claimed_ms());
  }
  const auto [earliest, latest] = std::ranges::minmax(all, {}, &ClockReading::claimed_ms);
  const int64_t before_ms = setting_.offset_ms;
  const bool was_set = std::exchange(is_set_, true);

  int64_t target_ms = earliest.claimed_ms();
  if (wall_ms) {
    target_ms = *wall_ms;
  } else if (keeper != nullptr) {
    // Two members that followed each other's measuring errors would drift.
    const bool is_equal =
        std::abs(keeper->claimed_ms() - before_ms) <= keeper->uncertainty_ms + kToleranceMs;
    target_ms = is_equal ? before_ms : keeper->claimed_ms();
  } else {
    is_set_ = all.size() > member_count / 2 &&
              latest.claimed_ms() - target_ms <= ClockSetting::kJumpThresholdMs;
  }
  const int64_t off_ms = target_ms - before_ms;
  const bool jumps = !was_set || std::abs(off_ms) > kJumpMs;
  const int64_t moved_ms = jumps ? off_ms : std::clamp(off_ms, -kSlewMsMax, kSlewMsMax);
  setting_.offset_ms += moved_ms;
  setting_.base_ms += setting_.base_ms != 0 ? moved_ms : 0;
  is_measured_ = true;

  int64_t ahead_ms = is_set_ ? setting_.offset_ms : latest.claimed_ms();
  for (const ClockReading& reading : readings) {
    if (reading.claim.is_set) {
      ahead_ms = std::max(ahead_ms, reading.claimed_ms() - reading.uncertainty_ms);
    }
  }
  error_ms_ = ahead_ms - setting_.offset_ms > kToleranceMs ? ahead_ms - setting_.offset_ms : 0;
  return moved_ms != 0;
}

int64_t ClusterClock::follow(LocalTime now, std::size_t member_count) {
  if (member_count < 2) {
    setting_.base_ms = 0;
    return 0;
  }
  const int64_t jump_ms = setting_.jump_ms(now);
  // Before the first measurement, the wall clock is all that this node knows. The jump is still
  // returned, because it outdates the readings that have arrived so far.
  setting_ = {.offset_ms = setting_.offset_ms - (is_measured_ ? jump_ms : 0)};
  setting_.base_ms = static_cast<int64_t>(setting_.cluster_ms(now) - now.mono_us / 1000);
  return jump_ms;
}

}  // namespace kindred::membership

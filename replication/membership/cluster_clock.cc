#include "replication/membership/cluster_clock.h"

#include <algorithm>
#include <vector>

#include "replication/causal/bug_bank.h"

namespace kindred {
namespace {

/// The mean of the two in the middle where their number is even. `values` is not empty.
int64_t median(std::vector<int64_t> values) {
  std::ranges::sort(values);
  const std::size_t middle = values.size() / 2;
  if (values.size() % 2 == 1) {
    return values[middle];
  }
  return values[middle - 1] + (values[middle] - values[middle - 1]) / 2;
}

}  // namespace

bool ClusterClock::end_beat(std::span<const ClockReading> readings, std::size_t member_count) {
  const int64_t before_ms = setting_.offset_ms;
  const bool was_in_use = is_set_ || error_ms_ != 0;
  const bool is_heard = move_offset(readings, member_count);
  const int64_t moved_ms = std::abs(setting_.offset_ms - before_ms);
  if (is_heard || member_count < kHeardMin) {
    // Others may not have jumped yet, and they work off what was found before no faster.
    const int64_t jumped_ms = was_in_use && moved_ms > kSlewMsMax ? moved_ms : 0;
    error_ms_ = std::min(kErrorMsMax, std::max({farthest_median_ms(readings, member_count),
                                                jumped_ms, error_ms_ - kSlewMsMax}));
  }
  return moved_ms != 0;
}

/// Each member goes by the median of the majority that it hears, and one of two by itself.
int64_t ClusterClock::farthest_median_ms(std::span<const ClockReading> readings,
                                         std::size_t member_count) const {
  std::vector<int64_t> off_ms = {-setting_.offset_ms};
  for (const ClockReading& reading : readings) {
    const int64_t read_ms = reading.difference_ms - setting_.offset_ms;
    // Only what is sure counts: slow answers must not keep locks.
    off_ms.push_back(read_ms - std::clamp(read_ms, -reading.unsure_ms, reading.unsure_ms));
  }
  if (member_count < kHeardMin) {  // which may have kept an offset, as this one has
    return readings.empty() ? 0 : std::abs(off_ms.back());
  }
  std::ranges::sort(off_ms);
  const std::size_t fewest = std::max(kHeardMin, member_count / 2 + 1);
  const std::size_t outvoted = (std::min(fewest, off_ms.size()) - 1) / 2;
  return std::max(std::abs(off_ms[outvoted]), std::abs(off_ms[off_ms.size() - 1 - outvoted]));
}

/// False where too few were heard.
bool ClusterClock::move_offset(std::span<const ClockReading> readings, std::size_t member_count) {
  const std::size_t heard = readings.size() + 1;
  // Two of three that agree are the median, whatever the third says.
  const bool two_agree = heard == 2 && member_count == kHeardMin &&
                         std::abs(readings.front().difference_ms) <= ClockSetting::kSetMs;
  if ((heard < kHeardMin && !two_agree) || heard <= member_count / 2) {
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
  if (!is_set_ || member_count < kHeardMin || KINDRED_BUG(clock_follows_a_step)) {
    setting_.base_ms = 0;
    return 0;
  }
  const int64_t jump_ms = setting_.jump_ms(now);
  setting_.base_ms = static_cast<int64_t>(setting_.cluster_ms(now) - now.mono_us / 1000);
  setting_.offset_ms -= jump_ms;
  return jump_ms;
}

}  // namespace kindred

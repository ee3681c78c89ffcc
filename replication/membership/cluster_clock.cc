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

bool ClusterClock::end_round(std::span<const int64_t> differences_ms, std::size_t member_count) {
  const std::size_t heard = differences_ms.size() + 1;
  // Two of three that agree are the median, whatever the third says.
  const bool two_agree = heard == 2 && member_count == kHeardMin &&
                         std::abs(differences_ms.front()) <= ClockSetting::kSetMs;
  if ((heard < kHeardMin && !two_agree) || heard <= member_count / 2) {
    return false;
  }
  std::vector<int64_t> clocks(differences_ms.begin(), differences_ms.end());
  clocks.push_back(0);
  const int64_t off_ms = median(std::move(clocks)) - setting_.offset_ms;
  const bool jumps = !is_set_ || std::abs(off_ms) > kJumpMs;
  const int64_t moved_ms = jumps ? off_ms : std::clamp(off_ms, -kSlewMsMax, kSlewMsMax);
  setting_.offset_ms += moved_ms;
  setting_.base_ms += setting_.base_ms != 0 ? moved_ms : 0;
  is_set_ = true;
  return moved_ms != 0;
}

int64_t ClusterClock::follow(LocalTime now, std::size_t member_count) {
  if (!is_set_ || member_count < kHeardMin || KINDRED_BUG(clock_follows_a_step)) {
    setting_.base_ms = 0;
    return 0;
  }
  const int64_t step_ms = setting_.step_ms(now);
  setting_.base_ms = static_cast<int64_t>(setting_.cluster_ms(now) - now.mono_us / 1000);
  setting_.offset_ms -= step_ms;
  return step_ms;
}

}  // namespace kindred

#include "replication/membership/gossip/distance.h"

#include <algorithm>
#include <span>

namespace kindred::membership {
namespace {

// Shorter round trips count as no distance. The fixed parts of all timeouts cover them.
constexpr uint32_t kLocalDistanceUsMin = 10'000;
constexpr uint32_t kRemoteDistanceUsMin = 2'000;
constexpr uint64_t kDistanceUsMax = 1'000'000;
constexpr std::size_t kInitialSamples = 5;
constexpr std::size_t kRemoteWindow = 8;

bool are_similar_times(uint32_t one_us, uint32_t other_us) {
  return std::max(one_us, other_us) <= std::min(one_us, other_us) * 9 / 8;
}

}  // namespace

bool DistanceEstimator::add(uint64_t response_us) {
  std::copy_backward(samples_us_.begin(), samples_us_.end() - 1, samples_us_.end());
  samples_us_[0] = static_cast<uint32_t>(std::clamp<uint64_t>(response_us, 1, kDistanceUsMax));
  count_ = std::min(count_ + 1, kWindow);

  if (is_remote_) {
    round_trip_us_ = fastest_of_last(kRemoteWindow);
  } else if (count_ < kWindow || is_steady()) {
    round_trip_us_ = fastest_of_last(kWindow);
  } else {
    round_trip_us_ = std::min(round_trip_us_, samples_us_[0]);
  }

  const bool is_credible = is_remote_ || distance_us_ != 0 || count_ == kWindow || is_steady();
  const uint32_t measured_us = is_credible && seems_distant() ? round_trip_us_ : 0;
  if (are_similar_times(measured_us, distance_us_)) {
    return false;
  }
  distance_us_ = measured_us;
  return true;
}

bool DistanceEstimator::needs_samples() const {
  return count_ < kInitialSamples && seems_distant();
}

uint32_t DistanceEstimator::fastest_of_last(std::size_t count) const {
  return std::ranges::min(std::span(samples_us_).first(std::min(count, count_)));
}

/// Returns true if three quarters of the samples are close to the fastest. Distance delays every
/// response by the same time, whereas the delays of a busy node vary widely.
bool DistanceEstimator::is_steady() const {
  const auto is_close = [fastest_us = fastest_of_last(kWindow)](uint32_t sample_us) {
    return are_similar_times(sample_us, fastest_us);
  };
  const auto close = static_cast<std::size_t>(std::ranges::count_if(samples_us_, is_close));
  return count_ >= kInitialSamples && 4 * close >= 3 * count_;
}

bool DistanceEstimator::seems_distant() const {
  return round_trip_us_ >= (is_remote_ ? kRemoteDistanceUsMin : kLocalDistanceUsMin);
}

}  // namespace kindred::membership

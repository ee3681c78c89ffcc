#include "replication/membership/gossip/response_times.h"

#include <algorithm>
#include <cmath>
#include <span>

namespace kindred::membership {
namespace {

constexpr float kMeanGain = 0.125F;
constexpr float kDeviationGain = 0.25F;
// The ratio of standard deviation to mean absolute deviation in a normal distribution.
constexpr double kStandardOverMeanDeviation = 1.2533;
// The cap on standard deviations when computing phi. Far above it, the probability would underflow
// a double.
constexpr double kDeviationsMax = 35;
constexpr double kStandardDeviationUsMin = 1;

double phi_at_deviations(double deviations) {
  const double chance = 0.5 * std::erfc(std::min(deviations, kDeviationsMax) / std::sqrt(2.0));
  return -std::log10(chance);
}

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

void AccrualEstimator::add(uint64_t answer_us) {
  const auto answer = static_cast<float>(answer_us);
  if (!has_answers_) {
    has_answers_ = true;
    mean_us_ = answer;
    mean_deviation_us_ = answer / 2;
    return;
  }
  mean_deviation_us_ += kDeviationGain * (std::abs(answer - mean_us_) - mean_deviation_us_);
  mean_us_ += kMeanGain * (answer - mean_us_);
}

double AccrualEstimator::phi(uint64_t elapsed_us) const {
  if (!has_answers_) {
    return 0;
  }
  const double standard =
      std::max(mean_deviation_us_ * kStandardOverMeanDeviation, kStandardDeviationUsMin);
  return phi_at_deviations((static_cast<double>(elapsed_us) - mean_us_) / standard);
}

uint64_t AccrualEstimator::elapsed_us_at(double deviations) const {
  return static_cast<uint64_t>(mean_us_ +
                               deviations * kStandardOverMeanDeviation * mean_deviation_us_);
}

double deviations_at_phi(double phi) {
  double low = 0;
  double high = kDeviationsMax;
  for (int i = 0; i < 50; ++i) {
    const double middle = (low + high) / 2;
    (phi_at_deviations(middle) < phi ? low : high) = middle;
  }
  return high;
}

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

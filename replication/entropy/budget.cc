#include "replication/entropy/budget.h"

#include <algorithm>

#include "replication/base/timing.h"

namespace kindred::entropy {

namespace {

constexpr uint64_t kSecondUs = 1'000'000;
// The interval between token refills. Waiting work asks for tokens on every timer tick, and the
// interval spans two ticks, so each refill knows all the work that needs a share.
constexpr uint64_t kRefillUs = timing::kTickUs * 2;
constexpr uint64_t kRefillMaxUs = 200'000;  // One refill credits at most this much time.
// Each kind of work may save up this much time's worth of tokens.
constexpr uint64_t kSavedUs = 50'000;
constexpr double kSampleWeight = 0.25;  // The weight of a new sample in the baseline latency.
// The weight of a latency sample taken while background work ran at its minimum rate. It is lower
// because that work may have inflated the sample.
constexpr double kSampleWeightAtFloor = 0.05;
// A sample is capped at this multiple of the baseline, because it may include a stall.
constexpr double kSampleRatioMax = 2;
constexpr double kTargetFactor = 1.5;
constexpr uint64_t kInitialRateDivisor = 4;  // The initial rate is the maximum divided by this.

}  // namespace

uint64_t Latencies::percentile_us(uint64_t per_mille) const {
  const uint64_t above_at_most = count_ * (1000 - per_mille) / 1000;
  uint64_t above = 0;
  for (size_t bucket = kBuckets; bucket-- > 0;) {
    above += counts_[bucket];
    if (above > above_at_most) {
      return end_of(bucket);
    }
  }
  return 0;
}

BackgroundBudget::BackgroundBudget(const BudgetLimits& limits) {
  set_limits(limits);
  set_rate(limits.bytes_per_s_max / kInitialRateDivisor);
  tokens_.fill(1);
}

void BackgroundBudget::set_limits(const BudgetLimits& limits) {
  limits_ = limits;
  metrics_.bytes_per_s_max = limits.bytes_per_s_max;
  set_rate(metrics_.bytes_per_s);
}

uint64_t BackgroundBudget::floor() const {
  return std::min(kFloorBytesPerS, limits_.bytes_per_s_max);
}

void BackgroundBudget::set_rate(uint64_t bytes_per_s) {
  metrics_.bytes_per_s = std::clamp(bytes_per_s, floor(), limits_.bytes_per_s_max);
}

void BackgroundBudget::change_rate(uint64_t bytes_per_s) {
  const uint64_t before = metrics_.bytes_per_s;
  set_rate(bytes_per_s);
  metrics_.slowdowns += metrics_.bytes_per_s < before ? 1 : 0;
  metrics_.speedups += metrics_.bytes_per_s > before ? 1 : 0;
}

void BackgroundBudget::tick(uint64_t now_us) {
  const uint64_t passed_us = now_us - std::min(now_us, window_began_us_);
  if (passed_us < kWindowUs * (windows_joined_ + 1)) {
    return;
  }
  if (latencies_.count() >= kRequestsMin) {
    evaluate_window();
  } else {
    change_rate(2 * metrics_.bytes_per_s);
    if (latencies_.count() > 0 && ++windows_joined_ < kWindowsMax) {
      return;
    }
  }
  latencies_.clear();
  spent_in_window_ = 0;
  windows_joined_ = 0;
  window_began_us_ = now_us;
}

void BackgroundBudget::evaluate_window() {
  const uint64_t p99_us = latencies_.percentile_us(990);
  const auto sample = static_cast<double>(p99_us);
  const bool is_quiet = spent_in_window_ == 0 || metrics_.bytes_per_s <= floor();
  if (baseline_p99_us_ == 0 && is_quiet) {
    baseline_p99_us_ = std::max(sample, 1.0);
  } else if (is_quiet || sample < baseline_p99_us_) {
    const bool may_be_own = spent_in_window_ > 0 && sample > baseline_p99_us_;
    const double capped = std::min(sample, kSampleRatioMax * baseline_p99_us_);
    baseline_p99_us_ +=
        (may_be_own ? kSampleWeightAtFloor : kSampleWeight) * (capped - baseline_p99_us_);
  }
  metrics_.p99_us = p99_us;
  metrics_.target_us = limits_.p99_target_us;
  if (limits_.p99_target_us == 0) {
    metrics_.target_us =
        std::max(kTargetMinUs, static_cast<uint64_t>(kTargetFactor * baseline_p99_us_));
  }
  const uint64_t rate = metrics_.bytes_per_s;
  const bool is_slow = p99_us > metrics_.target_us;
  const bool has_headroom = p99_us < metrics_.target_us * 3 / 4;
  // Back off only if background work ran, because otherwise it did not cause the latency.
  if (is_slow && spent_in_window_ > 0) {
    change_rate(rate / 2);
  } else if (!is_slow) {
    change_rate(rate + rate / (has_headroom ? 2 : 8));
  }
}

bool BackgroundBudget::may_begin(BackgroundWork work, uint64_t now_us) {
  const auto index = static_cast<size_t>(work);
  is_wanted_[index] = true;
  refill(now_us);
  return tokens_[index] > 0;
}

void BackgroundBudget::refill(uint64_t now_us) {
  const uint64_t passed_us = now_us - std::min(now_us, refilled_us_);
  if (passed_us < kRefillUs) {
    return;
  }
  refilled_us_ = now_us;
  const auto wanting = static_cast<uint64_t>(std::ranges::count(is_wanted_, true));
  const uint64_t added =
      metrics_.bytes_per_s * std::min(passed_us, kRefillMaxUs) / kSecondUs / wanting;
  const auto saved_max =
      std::max<int64_t>(1, static_cast<int64_t>(metrics_.bytes_per_s * kSavedUs / kSecondUs));
  for (size_t work = 0; work < kBackgroundWorks; ++work) {
    if (is_wanted_[work] && tokens_[work] < saved_max) {
      tokens_[work] = std::min(saved_max, tokens_[work] + static_cast<int64_t>(added));
    }
  }
  is_wanted_.fill(false);
}

void BackgroundBudget::spend(BackgroundWork work, uint64_t bytes) {
  const auto index = static_cast<size_t>(work);
  tokens_[index] -= static_cast<int64_t>(bytes);
  metrics_.spent_bytes[index] += bytes;
  spent_in_window_ += bytes;
}

void BackgroundBudget::spend_for_peer(BackgroundWork work, uint64_t bytes) {
  int64_t& tokens = tokens_[static_cast<size_t>(work)];
  const int64_t kept = std::min(tokens, -static_cast<int64_t>(floor()));
  spend(work, bytes);
  tokens = std::max(tokens, kept);
}

}  // namespace kindred::entropy

#pragma once

#include <cstdint>

namespace kindred::membership {

/// A phi accrual failure detector for one peer link (Hayashibara et al. 2004). Phi is -log10 of the
/// probability that an outstanding reply will still arrive. It models response times instead of
/// heartbeat intervals, so it does not depend on the probe rate. Response times are assumed to be
/// normally distributed, with mean and deviation estimated as in TCP (RFC 6298).
class AccrualEstimator {
 public:
  void add(uint64_t answer_us);
  /// Returns the suspicion level (phi) for a reply that has been outstanding for `elapsed_us`, or 0
  /// if no response time has been recorded yet.
  double phi(uint64_t elapsed_us) const;
  /// Returns the response time that lies `deviations` standard deviations above the mean.
  uint64_t elapsed_us_at(double deviations) const;

 private:
  bool has_answers_ = false;
  float mean_us_ = 0;
  float mean_deviation_us_ = 0;
};

/// Returns how many standard deviations later than the mean a reply must be for the suspicion level
/// to reach `phi`. `phi` must exceed 0.31, which is roughly its value at the mean.
double deviations_at_phi(double phi);

}  // namespace kindred::membership

#pragma once

#include <array>
#include <cstddef>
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

/// A request's timeout is extended by this many round trips to the farthest member. They allow for
/// an election followed by the request itself.
inline constexpr uint64_t kRoundTripsPerRequest = 8;

/// Estimates the network's round-trip time to one peer from the response times of probes. Load and
/// pauses can only delay a response, so the estimate follows the fastest ones
/// (docs/design/datacenters.md).
class DistanceEstimator {
 public:
  /// Sets whether the peer is configured to be in another data centre. It takes less evidence to
  /// consider such a peer distant.
  void set_remote(bool is_remote) { is_remote_ = is_remote; }
  bool is_remote() const { return is_remote_; }

  /// Records a response time. Returns true if distance_us() has changed.
  bool add(uint64_t response_us);
  /// Returns true if the peer seems distant, but there are too few samples for a good estimate.
  bool needs_samples() const;

  /// Returns the estimate, or 0 before the first sample.
  uint64_t round_trip_us() const { return round_trip_us_; }
  /// Returns the time to allow for a round trip, which is 0 on a LAN. Unlike round_trip_us(), it
  /// ignores small changes.
  uint64_t distance_us() const { return distance_us_; }

 private:
  static constexpr std::size_t kWindow = 16;

  uint32_t fastest_of_last(std::size_t count) const;
  bool is_steady() const;
  bool seems_distant() const;

  std::array<uint32_t, kWindow> samples_us_{};  // The newest sample comes first.
  std::size_t count_ = 0;
  uint32_t round_trip_us_ = 0;
  uint32_t distance_us_ = 0;
  bool is_remote_ = false;
};

}  // namespace kindred::membership

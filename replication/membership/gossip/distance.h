#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace kindred::membership {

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

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "protocol/peer/framing/batches.h"

namespace kindred::peers {

/// Decides when a link between data centres may send. TCP alone would fill the buffers along a slow
/// path, and a liveness probe would then wait there for seconds. The window grows until credits
/// return late, so it settles a little above the bandwidth-delay product, as in LEDBAT (RFC 6817).
class SendWindow {
 public:
  static constexpr size_t kBytesMin = size_t{32} << 10;
  static constexpr size_t kInitialBytes = size_t{128} << 10;
  static constexpr size_t kBytesMax = size_t{64} << 20;

  void set_distance(uint64_t distance_us) { distance_us_ = distance_us; }

  bool is_full() const { return in_flight_bytes() >= window_bytes_; }
  bool awaits_credit() const { return !sent_us_.empty(); }
  /// Returns for how long the link has been waiting for its next credit.
  uint64_t stalled_us(uint64_t now_us) const {
    return awaits_credit() ? now_us - std::max(sent_us_.front(), credited_us_) : 0;
  }
  /// Returns whether the last credit showed a queue along the path.
  bool is_congested() const { return is_congested_; }

  /// Returns how long to collect frames before sending a batch that is not full. A link with little
  /// traffic does not wait.
  uint64_t batch_delay_us(uint64_t now_us) const {
    return paced_us_ - std::min(paced_us_, now_us + (kBurstBatches - 1) * batch_interval_us());
  }

  void note_sent(size_t bytes, uint64_t now_us) {
    const uint64_t interval_us = batch_interval_us();
    paced_us_ =
        std::min(std::max(paced_us_, now_us) + interval_us, now_us + kBurstBatches * interval_us);
    odd_bytes_ += bytes;
    sent_us_.insert(sent_us_.end(), odd_bytes_ / peer::kCreditBytes, now_us);
    odd_bytes_ %= peer::kCreditBytes;
  }

  /// Requires awaits_credit(). Within one round trip, the window can double or lose a quarter.
  void note_credit(uint64_t now_us) {
    const uint64_t delay_us = now_us - sent_us_.front();
    const uint64_t tolerated_us = std::max(kQueueUs, distance_us_ / 2);
    is_congested_ = delay_us > distance_us_ + tolerated_us;
    if (is_congested_) {
      window_bytes_ = std::max(window_bytes_ - peer::kCreditBytes / 4, kBytesMin);
    } else if (delay_us < distance_us_ + tolerated_us / 2 &&
               in_flight_bytes() > window_bytes_ / 2) {
      window_bytes_ = std::min(window_bytes_ + peer::kCreditBytes, kBytesMax);
    }
    sent_us_.pop_front();
    credited_us_ = now_us;
  }

 private:
  static constexpr uint64_t kQueueUs = 50'000;  // The queueing delay that is always tolerated.
  static constexpr uint64_t kBurstBatches = 4;

  size_t in_flight_bytes() const { return sent_us_.size() * peer::kCreditBytes; }
  uint64_t batch_interval_us() const {
    return std::clamp<uint64_t>(distance_us_ / 12, 500, 10'000);
  }

  uint64_t distance_us_ = 0;
  size_t window_bytes_ = kInitialBytes;
  std::deque<uint64_t> sent_us_;  // When the bytes of each outstanding credit were sent.
  size_t odd_bytes_ = 0;          // The sent bytes that do not yet add up to a credit.
  uint64_t credited_us_ = 0;
  bool is_congested_ = false;
  /// The time by which the recent batches would have been sent at one per interval.
  uint64_t paced_us_ = 0;
};

}  // namespace kindred::peers

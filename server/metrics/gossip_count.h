#pragma once

#include <cstdint>

namespace kindred::metrics {

/// Counts the gossip messages and bytes, including frame headers, that a node sends and receives,
/// and tracks the recent send rate. This class is not thread-safe.
class GossipCount {
 public:
  struct Sum {
    uint64_t messages = 0;
    uint64_t bytes = 0;
  };
  /// The window over which the send rate is averaged. Gossip messages are infrequent, so the rate
  /// would fluctuate too much with a shorter window.
  static constexpr uint64_t kSpanUs = 5'000'000;

  void sent(uint64_t bytes) {
    ++sent_.messages;
    sent_.bytes += bytes;
  }
  void received(uint64_t bytes) {
    ++received_.messages;
    received_.bytes += bytes;
  }
  /// Updates the send rate. Call this a few times per second.
  void sample(uint64_t now_us) {
    const uint64_t passed_us = now_us - sampled_us_;
    if (sampled_us_ != 0 && passed_us < kSpanUs) {
      return;
    }
    if (sampled_us_ != 0) {
      sent_per_second_.messages = (sent_.messages - sampled_.messages) * 1'000'000 / passed_us;
      sent_per_second_.bytes = (sent_.bytes - sampled_.bytes) * 1'000'000 / passed_us;
    }
    sampled_ = sent_;
    sampled_us_ = now_us;
  }

  const Sum& all_sent() const { return sent_; }
  const Sum& all_received() const { return received_; }
  const Sum& sent_per_second() const { return sent_per_second_; }

 private:
  Sum sent_;
  Sum received_;
  Sum sent_per_second_;
  Sum sampled_;
  uint64_t sampled_us_ = 0;
};

}  // namespace kindred::metrics

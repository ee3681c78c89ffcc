#pragma once

#include <cstdint>

#include "server/session/diagnostics/stats.h"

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
    messages_.sample(sent_.messages, now_us / 1000);
    bytes_.sample(sent_.bytes, now_us / 1000);
  }

  const Sum& all_sent() const { return sent_; }
  const Sum& all_received() const { return received_; }
  Sum sent_per_second() const { return {messages_.per_s(), bytes_.per_s()}; }

 private:
  Sum sent_;
  Sum received_;
  session::RecentRate messages_{kSpanUs / 1000};
  session::RecentRate bytes_{kSpanUs / 1000};
};

}  // namespace kindred::metrics

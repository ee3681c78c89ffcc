#pragma once

#include <cstdint>

namespace kindred::types {

/// The time of a command, in Unix milliseconds on the cluster clock.
struct MutationTime {
  MutationTime(uint64_t now, uint64_t margin = 0)  // NOLINT(google-explicit-constructor)
      : now_ms(now), ttl_margin_ms(margin) {}

  uint64_t now_ms;  // Expiry times are compared with this.
  /// How far another node's time may be ahead. A new TTL is longer by this much, so that it does
  /// not end early when that time prevails. It is 0 while the clocks agree.
  uint64_t ttl_margin_ms;
};

}  // namespace kindred::types

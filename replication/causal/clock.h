#pragma once

#include <cstdint>

#include "replication/causal/dot.h"

namespace kindred {

/// The current time. The server or simulator passes it into every call, because replication code
/// never reads a clock.
struct Now {
  uint64_t mono_us = 0;  // Monotonic time in microseconds, used for timeouts and latencies.
  /// Unix milliseconds on the cluster clock, used for write timestamps and expiry.
  uint64_t cluster_ms = 0;
};

/// A hybrid logical clock (Kulkarni et al., 2014), which issues increasing timestamps for writes.
/// Each shard has its own clock. The class is not thread-safe.
class HybridClock {
 public:
  /// The furthest that another node's timestamp may push this clock ahead of the cluster clock.
  static constexpr uint64_t kJumpMsMax = 60'000;

  /// Returns a new timestamp that is greater than `above` and not earlier than `now_ms`, or 0 on
  /// overflow. Successive results increase, with one exception: a result more than kJumpMsMax in
  /// the future does not advance the clock, so the next result may be lower.
  [[nodiscard]] Stamp next(uint64_t now_ms, Stamp above);
  /// Advances the clock to a timestamp received from a peer, unless that timestamp is more than
  /// kJumpMsMax in the future.
  void observe(uint64_t now_ms, Stamp seen);
  /// Returns the clock's current value. All future timestamps will be greater.
  Stamp highest() const { return last_; }

 private:
  Stamp last_ = 0;
};

}  // namespace kindred

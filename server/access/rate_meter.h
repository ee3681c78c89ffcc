#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

namespace kindred::access {

/// A user's limits per second on one node. A limit of 0 means unlimited.
struct RateLimits {
  uint64_t requests = 0;
  uint64_t bytes = 0;  // Counts the bytes of both requests and replies.

  bool none() const { return requests == 0 && bytes == 0; }
  bool operator==(const RateLimits&) const = default;
};

/// Tracks a user's consumption of its rate limits over all connections to one node. Bursts of up to
/// one second's allowance are permitted. Any excess, such as a long reply, is charged against later
/// requests. This class is thread-safe. All times must come from the same monotonic clock.
class RateMeter {
 public:
  enum class Over : uint8_t { kNothing, kRequests, kBytes };

  /// Counts one request of size `bytes` against the limits and returns `kNothing`. If the user has
  /// already reached a limit, counts nothing and returns which limit it is.
  [[nodiscard]] Over take(const RateLimits& limits, uint64_t bytes, uint64_t now_us);
  /// Charges a reply against the byte limit.
  void add_reply(const RateLimits& limits, uint64_t bytes, uint64_t now_us);

 private:
  /// The time at which each token bucket will be full again. Every request or byte moves this time
  /// forward by 1/limit seconds.
  std::atomic<uint64_t> requests_paid_ns_ = 0;
  std::atomic<uint64_t> bytes_paid_ns_ = 0;
};

/// Holds a meter that survives changes to the user's rules and is ignored when comparing users.
struct SharedMeter {
  std::shared_ptr<RateMeter> meter = std::make_shared<RateMeter>();
  bool operator==(const SharedMeter&) const { return true; }
};

}  // namespace kindred::access

#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <span>

namespace kindred::membership {

/// A reading of this machine's clocks, which the caller passes to each state machine call.
struct LocalTime {
  uint64_t mono_us = 0;
  uint64_t unix_ms = 0;  // The wall clock in Unix milliseconds, not adjusted to cluster time.
};

/// The offsets that convert local clock readings to cluster time. Any thread may use a copy.
struct ClockSetting {
  /// If the wall clock shifts by more than this against the monotonic clock, we assume that an
  /// operator or NTP has reset it.
  static constexpr int64_t kJumpThresholdMs = 100;
  /// Wall clock readings are capped at this value, because timestamps have 48 bits for
  /// milliseconds.
  static constexpr uint64_t kUnixMsMax = (uint64_t{1} << 48) - 1;

  int64_t offset_ms = 0;  // Cluster time minus wall clock time.
  int64_t base_ms = 0;    // Cluster time minus monotonic time, or 0 to follow the wall clock.

  /// Returns how far the wall clock has jumped since these offsets were computed, or 0.
  int64_t jump_ms(LocalTime now) const {
    const int64_t moved_ms = static_cast<int64_t>(std::min(now.unix_ms, kUnixMsMax)) + offset_ms -
                             static_cast<int64_t>(now.mono_us / 1000) - base_ms;
    return base_ms != 0 && std::abs(moved_ms) > kJumpThresholdMs ? moved_ms : 0;
  }
  uint64_t cluster_ms(LocalTime now) const {
    const auto wall_ms = static_cast<int64_t>(std::min(now.unix_ms, kUnixMsMax));
    return static_cast<uint64_t>(
        std::clamp<int64_t>(wall_ms + offset_ms - jump_ms(now), 0, kUnixMsMax));
  }
};

/// What a member takes to be the cluster time.
struct ClockClaim {
  int64_t offset_ms = 0;  // Cluster time minus the member's wall clock time.
  bool is_set = false;    // If false, the offset is only the one saved before a restart.
  friend bool operator==(const ClockClaim&, const ClockClaim&) = default;
};

/// Another member's wall clock time minus this machine's.
struct ClockReading {
  int64_t difference_ms = 0;
  int64_t uncertainty_ms = 0;  // The uncertainty in either direction: half the round-trip time.
  ClockClaim claim = {};

  /// Returns the offset with which this node would have the member's cluster time.
  int64_t claimed_ms() const { return difference_ms + claim.offset_ms; }
};

/// This node's estimate of cluster time: its wall clock plus an offset that converges on the median
/// clock of the reachable members, including itself. While the clocks disagree, the members keep
/// the time that they had (docs/design/membership.md). Not thread-safe.
class ClusterClock {
 public:
  /// The largest gradual adjustment of the offset per heartbeat.
  static constexpr int64_t kSlewMsMax = 5;
  /// If the offset is wrong by more than this, it is corrected at once instead of gradually,
  /// because network delay cannot explain so large a difference.
  static constexpr int64_t kJumpMs = 1'000;
  /// The minimum number of clocks for which the median is unaffected by one wrong clock.
  static constexpr std::size_t kClocksMin = 3;
  /// Cluster times that differ by no more than this count as equal.
  static constexpr int64_t kToleranceMs = 10;
  static constexpr uint64_t kUnixMsMax = ClockSetting::kUnixMsMax;

  /// Restores the clock offset that was saved before the last shutdown. It is used until the other
  /// members' clocks have been measured.
  void restore(int64_t offset_ms) {
    setting_ = {.offset_ms = offset_ms};
    saved_offset_ms_ = offset_ms;
  }

  /// Absorbs a jump of the wall clock into the offset, so that cluster time does not jump, and
  /// returns the size of the jump. Call it before using `now`. It has no effect before the first
  /// measurement or in a cluster of one.
  int64_t follow(LocalTime now, std::size_t member_count);

  /// Moves the clock offset towards the members' clocks, and returns whether it changed. Call this
  /// once per heartbeat interval, or at any time until is_set(). `readings` has one entry for each
  /// peer that replied recently, and `member_count` includes this node.
  bool end_heartbeat(std::span<const ClockReading> readings, std::size_t member_count);

  /// Whether the members have agreed on the time since this node started.
  bool is_set() const { return is_set_; }
  const ClockSetting& setting() const { return setting_; }
  int64_t offset_ms() const { return setting_.offset_ms; }
  /// Returns what to tell the other members, and to save.
  ClockClaim claim() const { return {is_set_ ? setting_.offset_ms : saved_offset_ms_, is_set_}; }
  /// Returns how far the time that prevails may be ahead of this node's, as of the last heartbeat.
  uint64_t error_ms() const { return static_cast<uint64_t>(error_ms_); }

 private:
  ClockSetting setting_;
  int64_t saved_offset_ms_ = 0;
  int64_t error_ms_ = 0;
  bool is_measured_ = false;
  bool is_set_ = false;
};

}  // namespace kindred::membership

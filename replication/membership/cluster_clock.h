#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <span>

namespace kindred {

/// This machine's clocks at a step, read by the driver.
struct LocalTime {
  uint64_t mono_us = 0;
  uint64_t unix_ms = 0;  // wall clock, uncorrected
};

/// What makes a machine's clocks tell the cluster's time. Any thread may use a copy.
struct ClockSetting {
  /// A wall clock that moves by more against the monotonic one was set.
  static constexpr int64_t kSetMs = 100;
  /// No wall clock is believed beyond this (the bits a stamp has for milliseconds).
  static constexpr uint64_t kUnixMsMax = (uint64_t{1} << 48) - 1;

  int64_t offset_ms = 0;  // the cluster clock less the wall clock
  int64_t base_ms = 0;    // the same less the monotonic clock; 0: the wall clock alone counts

  /// By how much the wall clock was set since this was made; 0: it was not.
  int64_t jump_ms(LocalTime now) const {
    const int64_t moved_ms = static_cast<int64_t>(std::min(now.unix_ms, kUnixMsMax)) + offset_ms -
                             static_cast<int64_t>(now.mono_us / 1000) - base_ms;
    return base_ms != 0 && std::abs(moved_ms) > kSetMs ? moved_ms : 0;
  }
  uint64_t cluster_ms(LocalTime now) const {
    const auto wall_ms = static_cast<int64_t>(std::min(now.unix_ms, kUnixMsMax));
    return static_cast<uint64_t>(
        std::clamp<int64_t>(wall_ms + offset_ms - jump_ms(now), 0, kUnixMsMax));
  }
};

/// Another member's wall clock less this machine's.
struct ClockReading {
  int64_t difference_ms = 0;
  int64_t unsure_ms = 0;  // it may be so much more or less: half the round trip
};

/// This node's reading of the cluster clock: its own wall clock plus an offset towards the median
/// of the members it hears, itself included. Not thread-safe.
class ClusterClock {
 public:
  /// How far the offset moves in one beat, once it was set at all.
  static constexpr int64_t kSlewMsMax = 5;
  /// An offset that is farther off jumps. No slow answer makes a reading as wrong as that.
  static constexpr int64_t kJumpMs = 1'000;
  /// Fewer clocks than this can't outvote a wrong one.
  static constexpr std::size_t kHeardMin = 3;
  /// Clocks that are farther off are broken, and locks don't wait for them.
  static constexpr int64_t kErrorMsMax = 5'000;
  static constexpr uint64_t kUnixMsMax = ClockSetting::kUnixMsMax;

  /// `offset_ms` as kept from the last run. The first beat that may set it still jumps.
  void restore(int64_t offset_ms) { setting_ = {.offset_ms = offset_ms}; }

  /// Call it before anything is done with `now`. Where others tell the time, setting this machine's
  /// clock does not move the cluster's: the offset takes it up. Returns by how much it was set.
  int64_t follow(LocalTime now, std::size_t member_count);

  /// Ends a beat of probes. `readings`: of each other member heard lately.
  /// `member_count` includes this node. True where the offset changed. Nothing changes
  /// while fewer than a majority, or fewer than three clocks, are heard; but two of three that
  /// agree are enough.
  bool end_beat(std::span<const ClockReading> readings, std::size_t member_count);

  /// Whether a beat has set the offset since the start.
  bool is_set() const { return is_set_; }
  const ClockSetting& setting() const { return setting_; }
  int64_t offset_ms() const { return setting_.offset_ms; }
  /// How far the cluster clock of some member may be from this node's, as of the last beat; 0
  /// where a majority of the machines' clocks and one more agree (docs/design/founding.md).
  uint32_t error_ms() const { return static_cast<uint32_t>(error_ms_); }

 private:
  bool move_offset(std::span<const ClockReading> readings, std::size_t member_count);
  int64_t farthest_median_ms(std::span<const ClockReading> readings,
                             std::size_t member_count) const;

  ClockSetting setting_;
  int64_t error_ms_ = 0;
  bool is_set_ = false;
};

}  // namespace kindred

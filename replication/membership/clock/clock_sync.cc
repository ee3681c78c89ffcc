#include "replication/membership/clock/clock_sync.h"

#include <cstdlib>
#include <string>

namespace kindred::membership {
namespace {

constexpr uint64_t kOffsetStoreUs = 60'000'000;
constexpr int64_t kOffsetStoreMs = 10;
constexpr int64_t kOffsetLargeMs = 500;
constexpr uint64_t kErrorLargeMs = 250;

}  // namespace

// Checks whether the cluster clock is ready for use after startup (see knows_time()). Until the
// clock is set, this computes its offset without waiting for the next heartbeat.
void ClockSync::await_time(LocalTime now) {
  if (knows_time_ && self_.clock.is_set()) {
    return;
  }
  const bool has_heard_all = self_.liveness.has_heard_clocks();
  if (!self_.clock.is_set() && (has_heard_all || knows_time_)) {
    update_cluster_clock(now);
  }
  // In a cluster of one or two, a node need not hear anyone. It then reaches no majority anyway.
  const std::size_t members = self_.config().members.size();
  knows_time_ = knows_time_ || self_.clock.is_set() || time_awaited_until_us_ <= now.mono_us ||
                (has_heard_all && (members < ClusterClock::kClocksMin ||
                                   self_.liveness.clock_readings().size() >= members / 2));
}

void ClockSync::update_cluster_clock(LocalTime now) {
  follow_wall_clock(now);
  if (self_.clock.end_heartbeat(self_.liveness.clock_readings(), self_.config().members.size())) {
    note_offset(now);
  }
  if (const bool is_large = self_.clock.error_ms() > kErrorLargeMs; is_large != is_error_large_) {
    is_error_large_ = is_large;
    self_.ports.log(
        is_large ? LogLevel::kWarning : LogLevel::kNotice,
        is_large
            ? "The members' clocks disagree by up to " + std::to_string(self_.clock.error_ms()) +
                  " ms. New TTLs are longer by that time, so that no key expires early. Run NTP on "
                  "all machines"
            : "The members' clocks agree again");
  }
}

void ClockSync::follow_wall_clock(LocalTime now) {
  if (const int64_t jump_ms = self_.clock.follow(now, self_.config().members.size());
      jump_ms != 0) {
    self_.liveness.note_clock_jump(jump_ms);
    note_offset(now);
  }
}

void ClockSync::note_offset(LocalTime now) {
  const int64_t offset_ms = self_.clock.offset_ms();
  const bool is_large = std::abs(offset_ms) > kOffsetLargeMs;
  if (is_large != is_offset_large_) {
    self_.ports.log(
        is_large ? LogLevel::kWarning : LogLevel::kNotice,
        "This machine's clock is " + std::to_string(-offset_ms) + " ms off the cluster's time");
    is_offset_large_ = is_large;
  }
  const int64_t claimed_ms = self_.clock.claim().offset_ms;
  const int64_t unstored_ms = std::abs(claimed_ms - stored_offset_ms_);
  const bool is_due = offset_stored_us_ == 0 || offset_stored_us_ + kOffsetStoreUs <= now.mono_us;
  if (unstored_ms > ClusterClock::kJumpMs || (unstored_ms >= kOffsetStoreMs && is_due)) {
    stored_offset_ms_ = claimed_ms;
    offset_stored_us_ = now.mono_us;
    self_.persist();
  }
}

}  // namespace kindred::membership

#pragma once

#include <algorithm>
#include <cstdint>

namespace kindred {

/// Lets a worker with many busy clients wait a moment for more of their requests, before it sends
/// frames and hands writes to the disk. These cost the same for three requests as for thirty
/// (docs/design/runtime.md). A few clients are never delayed. One thread, the worker's.
class BatchDelay {
 public:
  /// Kept with each client.
  struct Client {
    uint64_t busy_in = 0;  // the period in which it counts as busy; 0: none
  };

  static constexpr uint32_t kBusyClientsMin = 12;
  /// A larger batch would save little more.
  static constexpr uint32_t kReadsMax = 32;
  /// Busy clients are counted anew so often, so those that wait for a key don't count for long.
  static constexpr uint64_t kPeriodUs = 10'000;

  /// Bytes have come from the client. It is busy until it is answered.
  void note_read(Client& client, uint64_t now_us) {
    if (const uint64_t period = now_us / kPeriodUs + 1; period != period_) {
      most_busy_before_ = period == period_ + 1 ? most_busy_ : 0;
      most_busy_ = busy_ = 0;
      period_ = period;
    }
    if (client.busy_in != period_) {
      client.busy_in = period_;
      most_busy_ = std::max(most_busy_, ++busy_);
    }
    first_read_us_ = reads_++ == 0 ? now_us : first_read_us_;
  }
  void note_answered(Client& client) {
    busy_ -= client.busy_in != 0 && client.busy_in == period_ ? 1 : 0;
    client.busy_in = 0;
  }

  bool has_many_clients() const { return most_busy_before_ >= kBusyClientsMin; }

  /// At a turn's end. True as long as each turn brings more, until half of the busy clients have
  /// spoken, so that the other half is being served meanwhile; or until the first has waited for
  /// `delay_us_max`. After false the next batch begins.
  bool waits_for_more(uint64_t now_us, uint64_t delay_us_max) {
    const bool waits = reads_ > reads_before_ && has_many_clients() &&
                       reads_ < std::min(most_busy_before_ / 2, kReadsMax) &&
                       now_us < first_read_us_ + delay_us_max;
    reads_before_ = reads_ = waits ? reads_ : 0;
    return waits;
  }

 private:
  uint64_t period_ = 0;
  uint32_t busy_ = 0;
  uint32_t most_busy_ = 0;         // at once, in this period
  uint32_t most_busy_before_ = 0;  // in the one before
  uint32_t reads_ = 0;             // of this batch
  uint32_t reads_before_ = 0;      // at the last turn's end
  uint64_t first_read_us_ = 0;
};

}  // namespace kindred

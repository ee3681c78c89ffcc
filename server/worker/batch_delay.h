#pragma once

#include <algorithm>
#include <bitset>
#include <cstdint>

namespace kindred::worker {

/// Lets a worker with many busy clients wait briefly for more requests before it sends frames and
/// submits disk writes, which cost about the same for 3 requests as for 30
/// (docs/design/runtime.md). There is no delay if only a few clients are busy. Use this class only
/// on the worker's thread.
class BatchDelay {
 public:
  /// The state stored with each client connection.
  struct Client {
    /// The number of the counting period (of length kPeriodUs) in which this client was counted as
    /// busy, or 0 if it has been answered since.
    uint64_t busy_in = 0;
  };

  static constexpr uint32_t kBusyClientsMin = 12;
  /// A batch stops waiting after this many socket reads, because larger batches are hardly more
  /// efficient.
  static constexpr uint32_t kReadsMax = 32;
  /// The count of busy clients (those waiting for a reply) is reset at this interval, so that
  /// clients blocked in commands such as BLPOP do not inflate it.
  static constexpr uint64_t kPeriodUs = 10'000;

  /// Records input from a client. The client counts as busy until it is answered.
  void note_read(Client& client, uint64_t now_us) {
    note_input(now_us);
    if (client.busy_in != period_) {
      client.busy_in = period_;
      most_busy_ = std::max(most_busy_, ++busy_);
    }
  }
  /// Records a frame that another worker, with that many busy clients, wants this one to send.
  void note_frame(uint8_t worker, uint32_t busy_clients, uint64_t now_us) {
    note_input(now_us);
    if (!reported_.test(worker)) {
      reported_.set(worker);
      busy_elsewhere_ += busy_clients;
    }
  }
  uint32_t busy_clients(uint64_t now_us) const {
    return now_us / kPeriodUs <= period_ ? most_busy_before_ : 0;
  }
  void note_answered(Client& client) {
    busy_ -= client.busy_in != 0 && client.busy_in == period_ ? 1 : 0;
    client.busy_in = 0;
  }

  bool has_many_clients() const { return most_busy_before_ >= kBusyClientsMin; }

  /// Returns true if the worker should wait for more requests before it sends the current batch.
  /// Call this at the end of each event loop iteration. It returns false, and starts a new batch,
  /// in any of these cases:
  /// - Only a few clients are busy.
  /// - The iteration brought no new input.
  /// - The oldest request has waited for `delay_us_max`.
  /// - The batch has kReadsMax reads, or input from half of the busy clients.
  /// The limit of one half lets the worker serve the other half while this batch is in flight.
  bool waits_for_more(uint64_t now_us, uint64_t delay_us_max) {
    const bool waits = reads_ > reads_before_ && has_many_clients() &&
                       reads_ < std::min(most_busy_before_ / 2, kReadsMax) &&
                       now_us < first_read_us_ + delay_us_max;
    reads_before_ = reads_ = waits ? reads_ : 0;
    return waits;
  }

 private:
  void note_input(uint64_t now_us) {
    if (const uint64_t period = now_us / kPeriodUs + 1; period != period_) {
      most_busy_before_ = period == period_ + 1 ? most_busy_ + busy_elsewhere_ : 0;
      most_busy_ = busy_ = busy_elsewhere_ = 0;
      reported_.reset();
      period_ = period;
    }
    first_read_us_ = reads_++ == 0 ? now_us : first_read_us_;
  }

  uint64_t period_ = 0;
  uint32_t busy_ = 0;
  uint32_t most_busy_ = 0;         // The peak of `busy_` in the current period.
  uint32_t most_busy_before_ = 0;  // The previous period's peak, with `busy_elsewhere_`.
  uint32_t busy_elsewhere_ = 0;    // The busy clients of the workers in `reported_`.
  std::bitset<256> reported_;
  uint32_t reads_ = 0;         // The number of socket reads in the current batch.
  uint32_t reads_before_ = 0;  // The value of `reads_` at the end of the previous iteration.
  uint64_t first_read_us_ = 0;
};

}  // namespace kindred::worker

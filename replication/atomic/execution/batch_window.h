#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/ports/leader_messages.h"

namespace kindred::atomic {

/// Tracks the batches that a leader has sent and a majority has not acknowledged yet, and decides
/// whether another may follow them. On a LAN the window holds one batch, which makes batches large.
/// With distant replicas it holds several, so that no request waits for another's round trip.
class BatchWindow {
 public:
  struct Batch {
    LogIndex index = 0;  // The index of the batch's log entry, or of the last entry before it.
    uint64_t probe = 0;  // The leadership check of a read-only batch, or 0.
    uint64_t sent_us = 0;
    size_t bytes = 0;
  };

  bool empty() const { return batches_.empty(); }
  const Batch& oldest() const { return batches_.front(); }

  void push(const Batch& batch) {
    batches_.push_back(batch);
    bytes_ += batch.bytes;
  }
  void pop() {
    bytes_ -= oldest().bytes;
    batches_.erase(batches_.begin());
  }

  /// Returns true if a batch may be sent now to replicas that are `distance_us` away.
  bool is_open(uint64_t distance_us, uint64_t now_us) const {
    // A small entry would overtake a large one on the network, and would have to be sent again.
    if (distance_us == 0 || bytes_ >= kLargeValueBytes || batches_.size() >= kBatchesMax) {
      return empty();
    }
    // Spread the batches over the round trip, or a burst would use up the window at once.
    return batches_.size() < kBurstBatches ||
           now_us >= batches_.back().sent_us + distance_us / (kBatchesMax - 2 * kBurstBatches);
  }

 private:
  static constexpr size_t kBatchesMax = 32;
  static constexpr size_t kBurstBatches = 4;

  std::vector<Batch> batches_;
  size_t bytes_ = 0;
};

}  // namespace kindred::atomic

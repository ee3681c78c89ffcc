#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "replication/core/backlog_detector.h"

namespace kindred::storage {

/// Adds the size of one worker's unfinished writes to a total for the node. Only that worker may
/// use it.
class QueueMeter {
 public:
  /// Sets the total, which must outlive the meter, and its limit. Without them, the queue is never
  /// full.
  void share(std::atomic<size_t>& total, size_t bytes_max, size_t workers = 1) {
    write_bytes_max_ = std::max(bytes_max / 16 / workers, size_t{768} << 10);
    total_ = &total;
    bytes_max_ = bytes_max;
  }

  void add(size_t bytes) {
    ++counts_.started;
    bytes_ += counted(bytes);
    if (bytes_ > published_ + kUnpublishedBytesMax) {
      publish();
    }
  }
  void remove(size_t bytes) {
    ++counts_.finished;
    bytes_ -= counted(bytes);
  }
  void publish() {
    if (total_ != nullptr && bytes_ != published_) {
      total_->fetch_add(bytes_ - std::exchange(published_, bytes_), std::memory_order_relaxed);
    }
  }

  core::QueueCounts counts() const { return counts_; }
  size_t bytes_max() const { return bytes_max_; }
  bool is_full() const { return exceeds(bytes_max_); }
  /// Returns whether writes arrive faster than the engine stores them.
  bool is_filling() const { return exceeds(bytes_max_ / 8); }
  /// Returns the size at which a batch for the engine should end. Engines copy a batch several
  /// times.
  size_t batch_bytes() const { return bytes_max_ / 16; }

 private:
  static constexpr size_t kUnpublishedBytesMax = 64 << 10;
  static constexpr size_t kWriteOverheadBytes = 256;

  /// One very large value must not fill the queue, because small writes do not wait for it.
  size_t counted(size_t bytes) const {
    return std::min(bytes + kWriteOverheadBytes, write_bytes_max_);
  }
  bool exceeds(size_t bytes) const {
    return total_ != nullptr && total_->load(std::memory_order_relaxed) > bytes;
  }

  std::atomic<size_t>* total_ = nullptr;
  size_t bytes_max_ = SIZE_MAX;
  size_t write_bytes_max_ = SIZE_MAX;
  size_t bytes_ = 0;
  size_t published_ = 0;
  core::QueueCounts counts_;
};

}  // namespace kindred::storage

#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace kindred::peers {

/// A node-wide throttle for the network and disk traffic of very large values. They move at full
/// speed while the node serves nothing else, and otherwise at `large-value-rate`, because they
/// compete with small requests for memory and CPU (docs/design/runtime.md). This class is
/// thread-safe.
class LargeValueThrottle {
 public:
  /// Values below this size are never throttled.
  static constexpr size_t kValueBytesMin = size_t{16} << 20;
  /// The number of bytes transferred between two pauses. It is small because the receiver writes
  /// them to newly allocated memory, where each page fault can take 50 microseconds in a virtual
  /// machine.
  static constexpr size_t kChunkBytes = size_t{32} << 10;
  /// Computing a checksum is cheaper than sending, so this many checksummed bytes count as one byte
  /// against the rate limit.
  static constexpr size_t kChecksumCostDivisor = 32;
  /// Throttling stays active for this long after a small request.
  static constexpr uint64_t kServedUs = 100'000;
  /// The longest pause. It ensures that every transfer makes progress well within the request
  /// timeout, however many transfers share the rate.
  static constexpr uint64_t kPauseUsMax = 50'000;

  /// Sets the rate, or removes the limit if it is 0. Disk writes are throttled only if
  /// `throttles_disk` is true.
  void set_rate(uint64_t bytes_per_s, bool throttles_disk = true) {
    const std::lock_guard lock(mutex_);
    throttles_disk_ = throttles_disk;
    bytes_per_s_ = bytes_per_s;
  }

  void note_small_request(uint64_t now_us) {
    // Update the time only occasionally, because all workers share this cache line.
    if (now_us > served_us_.load(std::memory_order_relaxed) + kServedUs / 10) {
      served_us_.store(now_us, std::memory_order_relaxed);
    }
  }

  /// Returns the chunk size to use. Larger chunks are more efficient if no small requests are being
  /// served.
  size_t chunk_bytes(uint64_t now_us) const {
    return serves_others(now_us) ? kChunkBytes : kUnthrottledChunkBytes;
  }
  /// Counts `bytes` of network traffic against the rate limit, and returns the milliseconds to wait
  /// before transferring the value's next chunk.
  [[nodiscard]] uint64_t pause_ms(size_t bytes, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return charge(bytes, now_us, &network_free_us_);
  }
  /// Counts `bytes` of disk writes against the rate limit, and returns the milliseconds to wait
  /// before the next chunk. Disk and network traffic are limited separately.
  [[nodiscard]] uint64_t disk_pause_ms(size_t bytes, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    disk_progress_us_ = now_us;
    return now_us < suspended_until_us_ || !throttles_disk_ ? 0
                                                            : charge(bytes, now_us, &disk_free_us_);
  }
  /// Returns how long to wait after reading a chunk from disk. Reads are not charged against the
  /// rate. The short pause only frees the CPU for other work.
  [[nodiscard]] uint64_t read_pause_ms(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return bytes_per_s_ != 0 && serves_others(now_us) ? 1 : 0;
  }
  /// Suspends disk throttling for one second. Call this when a smaller request is waiting for large
  /// writes to finish.
  void suspend_disk_throttle(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    suspended_until_us_ = now_us + kDiskWindowUs;
  }
  bool is_disk_progressing(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return disk_progress_us_ != 0 && now_us < disk_progress_us_ + kDiskWindowUs;
  }

 private:
  static constexpr uint64_t kDiskWindowUs = 1'000'000;
  static constexpr size_t kUnthrottledChunkBytes = size_t{256} << 10;

  bool serves_others(uint64_t now_us) const {
    return now_us <= served_us_.load(std::memory_order_relaxed) + kServedUs;
  }

  /// Counts `bytes` against the rate limit and returns the pause in milliseconds. `*free_us` is the
  /// time by which all bytes counted so far would have been transferred at the allowed rate.
  uint64_t charge(size_t bytes, uint64_t now_us, uint64_t* free_us) const {
    if (bytes_per_s_ == 0 || !serves_others(now_us)) {
      return 0;
    }
    *free_us = std::min(std::max(*free_us, now_us) + bytes * 1'000'000 / bytes_per_s_,
                        now_us + kPauseUsMax);
    return (*free_us - now_us) / 1000;
  }

  std::atomic<uint64_t> served_us_{0};
  std::mutex mutex_;
  uint64_t bytes_per_s_ = 0;
  bool throttles_disk_ = true;
  uint64_t network_free_us_ = 0;
  uint64_t disk_free_us_ = 0;
  uint64_t disk_progress_us_ = 0;
  uint64_t suspended_until_us_ = 0;
};

}  // namespace kindred::peers

#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace kindred {

/// How fast very large values move over a node's connections, all of them together: as fast as they
/// can while nobody else is served, else by `large-value-rate`. Each piece takes memory and CPU
/// that small requests would wait for (docs/design/large-values.md). Any thread.
class LargePace {
 public:
  /// Shorter values are never held back.
  static constexpr size_t kValueBytesMin = size_t{16} << 20;
  /// What moves between two pauses.
  static constexpr size_t kPieceBytes = size_t{256} << 10;
  /// For so long after a small request, others count as being served.
  static constexpr uint64_t kServedUs = 100'000;
  /// However many values share the rate, each shows progress well within a request's time.
  static constexpr uint64_t kPauseUsMax = 50'000;

  /// 0: no limit.
  void set_rate(uint64_t bytes_per_s) {
    const std::lock_guard lock(mutex_);
    bytes_per_s_ = bytes_per_s;
  }

  void note_small_request(uint64_t now_us) {
    // Seldom written, as all workers share it.
    if (now_us > served_us_.load(std::memory_order_relaxed) + kServedUs / 10) {
      served_us_.store(now_us, std::memory_order_relaxed);
    }
  }

  /// So many bytes have moved. Returns how long to wait before the next piece of that value.
  [[nodiscard]] uint64_t pause_ms(size_t bytes, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    if (bytes_per_s_ == 0 || now_us > served_us_.load(std::memory_order_relaxed) + kServedUs) {
      return 0;
    }
    free_at_us_ = std::min(std::max(free_at_us_, now_us) + bytes * 1'000'000 / bytes_per_s_,
                           now_us + kPauseUsMax);
    return (free_at_us_ - now_us) / 1000;
  }

 private:
  std::atomic<uint64_t> served_us_{0};
  std::mutex mutex_;
  uint64_t bytes_per_s_ = 0;
  uint64_t free_at_us_ = 0;  // when what has moved so far is paid for
};

}  // namespace kindred

#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace kindred {

/// How fast very large values move over a node's connections and to its disk, all of them as one:
/// as fast as they can while nobody else is served, else by `large-value-rate`. Each piece takes
/// memory and CPU that small requests would wait for (docs/design/large-values.md). Any thread.
class LargePace {
 public:
  /// Shorter values are never held back.
  static constexpr size_t kValueBytesMin = size_t{16} << 20;
  /// What moves between two pauses. Its receiver touches fresh memory, which may take a virtual
  /// machine 50 microseconds a page.
  static constexpr size_t kPieceBytes = size_t{32} << 10;
  /// A checksum over so many bytes counts like moving one.
  static constexpr size_t kSummedPerMoved = 32;
  /// For so long after a small request, others count as being served.
  static constexpr uint64_t kServedUs = 100'000;
  /// However many values share the rate, each shows progress well within a request's time.
  static constexpr uint64_t kPauseUsMax = 50'000;

  /// 0: no limit.
  void set_rate(uint64_t bytes_per_s, bool holds_for_disk = true) {
    const std::lock_guard lock(mutex_);
    holds_for_disk_ = holds_for_disk;
    bytes_per_s_ = bytes_per_s;
  }

  void note_small_request(uint64_t now_us) {
    // Seldom written, as all workers share it.
    if (now_us > served_us_.load(std::memory_order_relaxed) + kServedUs / 10) {
      served_us_.store(now_us, std::memory_order_relaxed);
    }
  }

  /// How much to move at once. While nobody else is served, larger pieces are cheaper.
  size_t piece_bytes(uint64_t now_us) const {
    return serves_others(now_us) ? kPieceBytes : kLonePieceBytes;
  }
  /// So many bytes were received or sent. Returns how long to wait before the next piece of that
  /// value.
  [[nodiscard]] uint64_t pause_ms(size_t bytes, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return book(bytes, now_us, &network_free_us_);
  }
  /// The same for the disk, which has the rate for itself.
  [[nodiscard]] uint64_t disk_pause_ms(size_t bytes, uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    disk_moved_us_ = now_us;
    return now_us < hurry_until_us_ || !holds_for_disk_ ? 0 : book(bytes, now_us, &disk_free_us_);
  }
  /// A piece was read from the disk. That is not held to the rate: it only leaves the core free
  /// for most of the time.
  [[nodiscard]] uint64_t read_pause_ms(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return bytes_per_s_ != 0 && serves_others(now_us) ? 1 : 0;
  }
  /// Something smaller has to wait for the large values that are being written.
  void hurry_disk(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    hurry_until_us_ = now_us + kHurryUs;
  }
  bool is_disk_moving(uint64_t now_us) {
    const std::lock_guard lock(mutex_);
    return disk_moved_us_ != 0 && now_us < disk_moved_us_ + kHurryUs;
  }

 private:
  static constexpr uint64_t kHurryUs = 1'000'000;
  static constexpr size_t kLonePieceBytes = size_t{256} << 10;

  bool serves_others(uint64_t now_us) const {
    return now_us <= served_us_.load(std::memory_order_relaxed) + kServedUs;
  }

  /// `free_us`: when what has moved so far is paid for.
  uint64_t book(size_t bytes, uint64_t now_us, uint64_t* free_us) const {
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
  bool holds_for_disk_ = true;
  uint64_t network_free_us_ = 0;
  uint64_t disk_free_us_ = 0;
  uint64_t disk_moved_us_ = 0;
  uint64_t hurry_until_us_ = 0;
};

}  // namespace kindred

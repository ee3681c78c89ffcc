#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <mutex>

namespace kindred::session {

/// Tracks the total buffer memory of a node's clients and the size class of the largest ones. Each
/// worker uses this to decide whether to evict one of its own clients. Thread-safe.
class ClientMemory {
 public:
  /// One client's contribution to the total.
  struct Share {
    size_t bytes = 0;
    bool evictable = false;
    friend bool operator==(const Share&, const Share&) = default;
  };

  /// Returns a client's size class. All clients below 32 KB are in class 1, and each further class
  /// covers a factor of two. Class 0 is unused.
  static size_t size_class(size_t bytes) {
    constexpr size_t kSmallBytes = 32 * 1024;
    return std::min<size_t>(1 + std::bit_width(bytes / kSmallBytes), kClasses - 1);
  }

  /// Replaces a client's contribution. A new or closed client is represented by an empty Share.
  void change(const Share& before, const Share& now) {
    bytes_.fetch_add(now.bytes - before.bytes, std::memory_order_relaxed);
    if (before.evictable) {
      clients_[size_class(before.bytes)].fetch_sub(1, std::memory_order_relaxed);
    }
    if (now.evictable) {
      clients_[size_class(now.bytes)].fetch_add(1, std::memory_order_relaxed);
    }
  }
  size_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  /// Returns the largest size class among evictable clients, or 0 if there are none.
  size_t largest_class() const {
    for (size_t i = kClasses - 1; i > 0; --i) {
      if (clients_[i].load(std::memory_order_relaxed) != 0) {
        return i;
      }
    }
    return 0;
  }
  /// A worker holds this mutex while it evicts clients, so that two workers do not both evict for
  /// the same excess.
  std::mutex& eviction() { return eviction_; }

 private:
  static constexpr size_t kClasses = 32;

  std::atomic<size_t> bytes_{0};
  /// The number of evictable clients in each size class.
  std::array<std::atomic<uint32_t>, kClasses> clients_{};
  std::mutex eviction_;
};

}  // namespace kindred::session

#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/base/timing.h"

namespace kindred::core {

inline constexpr uint64_t kUsPerMs = 1000;

/// A timer wheel for request deadlines, with a resolution of kTickUs. Timers cannot be cancelled,
/// so the caller must ignore the ids of finished requests. A timer that is added during expire()
/// fires no earlier than the next tick.
class Deadlines {
 public:
  static constexpr uint64_t kTickUs = timing::kTickUs;

  void add(uint64_t id, uint64_t at_us) {
    const uint64_t tick = std::max(at_us / kTickUs + 1, next_tick_);
    buckets_[tick % kBuckets].push_back(Item{id, tick});
    ++size_;
  }

  /// Calls `due(id)` for each id whose time has come by `now_us`.
  template <typename Due>
  void expire(uint64_t now_us, Due due) {
    const uint64_t now_tick = now_us / kTickUs;
    if (size_ == 0 || now_tick >= next_tick_ + kBuckets) {
      return skip_to(now_tick, due);
    }
    while (next_tick_ <= now_tick) {
      take(buckets_[next_tick_++ % kBuckets], now_tick, due);
    }
  }

  bool empty() const { return size_ == 0; }

 private:
  struct Item {
    uint64_t id;
    uint64_t tick;
  };
  static constexpr uint64_t kBuckets = 1024;
  /// The largest capacity that an emptied bucket retains.
  static constexpr size_t kKeptItems = 1024;

  template <typename Due>
  void take(std::vector<Item>& bucket, uint64_t now_tick, Due due) {
    taken_.clear();
    taken_.swap(bucket);
    for (const Item& item : taken_) {
      if (item.tick > now_tick) {
        bucket.push_back(item);  // The timer is due in a later revolution of the wheel.
        continue;
      }
      --size_;
      due(item.id);
    }
    if (taken_.capacity() > kKeptItems) {
      std::vector<Item>().swap(taken_);  // Release the memory after a burst of requests.
    }
  }

  template <typename Due>
  void skip_to(uint64_t now_tick, Due due) {
    next_tick_ = now_tick + 1;
    if (size_ != 0) {
      for (auto& bucket : buckets_) {
        take(bucket, now_tick, due);
      }
    }
  }

  std::array<std::vector<Item>, kBuckets> buckets_;
  std::vector<Item> taken_;
  uint64_t next_tick_ = 0;
  size_t size_ = 0;
};

}  // namespace kindred::core

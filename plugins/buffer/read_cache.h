// What was written or read lately, as an engine has it.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string_view>
#include <vector>

#include "plugins/buffer/write_table.h"

namespace kindred::plugins::buffer {

// Layers of records: newer ones hide older ones, and the oldest go where all are too large. A
// record that is asked for again is then read again, so what is hot stays. Any thread.
class ReadCache {
 public:
  // 0: it keeps nothing.
  explicit ReadCache(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  bool find(std::string_view key, Written* written) const;
  // Brings what find() will look at near.
  void prefetch(WriteTable::Wanted* wanted) const;

  // Goes on whenever the engine has changed. A read asks before it begins, since what it finds may
  // be old once it ends.
  std::uint64_t epoch() const { return epoch_.load(std::memory_order_acquire); }
  // What a read found that began in that epoch. On event loops, so what goes for it is freed by
  // free_dropped(), before which nothing more is taken; true: it has something to free now.
  bool add(std::string_view key, std::string_view value, std::uint64_t epoch);

  // The engine has all of `written`, which nobody changes any more.
  void take_over(std::shared_ptr<const WriteTable> written);
  // The engine was changed by other ways.
  void clear();
  bool has_dropped() const;
  void free_dropped();

  std::size_t bytes() const;

 private:
  void drop_oldest();

  const std::size_t bytes_max_;
  mutable std::mutex mutex_;
  std::atomic<std::uint64_t> epoch_{0};
  std::deque<std::shared_ptr<const WriteTable>> layers_;  // the newest first
  std::shared_ptr<WriteTable> reads_;  // the first of them, where that takes what is read
  std::size_t bytes_ = 0;              // of the layers
  std::vector<std::shared_ptr<const WriteTable>> dropped_;
};

}  // namespace kindred::plugins::buffer

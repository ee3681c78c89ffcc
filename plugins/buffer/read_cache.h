// A cache of records that were recently flushed to the engine or read from it.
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

// The cache is a stack of tables, called layers, in which newer layers shadow older ones. When it
// is full, the oldest layer is evicted, and hot records return on their next read. Thread-safe.
class ReadCache {
 public:
  // A limit of 0 disables the cache.
  explicit ReadCache(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  bool find(std::string_view key, BufferedValue* written) const;
  // Prefetches the memory that find() will access into the CPU cache.
  void prefetch(WriteTable::PrefetchKeys* wanted) const;

  // Returns a counter that increases whenever the engine's contents change. A reader samples it
  // before reading the engine, so that add() can reject a stale result.
  std::uint64_t epoch() const { return epoch_.load(std::memory_order_acquire); }
  // Caches a value read from the engine. `epoch` is the result of epoch() from before the read.
  // Returns true if older entries were evicted. Freeing them is too slow for an event loop, so
  // another thread must then call free_dropped(), and no more reads are cached until it has.
  bool add(std::string_view key, std::string_view value, std::uint64_t epoch);

  // Adds a table of writes that have all been flushed to the engine. Its entries take precedence
  // over those already cached, and it must not change afterwards.
  void add_flushed(std::shared_ptr<const WriteTable> written);
  // Empties the cache. Call this after an engine change that the cache does not reflect.
  void clear();
  bool has_dropped() const;
  void free_dropped();

  std::size_t bytes() const;

 private:
  void drop_oldest();

  const std::size_t bytes_max_;
  mutable std::mutex mutex_;
  std::atomic<std::uint64_t> epoch_{0};
  std::deque<std::shared_ptr<const WriteTable>> layers_;  // The cached tables, newest first.
  /// The table into which add() inserts values. It is the first of `layers_`, or null if add() must
  /// start a new table.
  std::shared_ptr<WriteTable> reads_;
  std::size_t bytes_ = 0;  // The total size of the tables in `layers_`.
  std::vector<std::shared_ptr<const WriteTable>> dropped_;
};

}  // namespace kindred::plugins::buffer

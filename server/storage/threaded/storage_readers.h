#pragma once

#include <chrono>
#include <condition_variable>
#include <deque>
#include <optional>
#include <thread>

#include "server/storage/threaded/storage_results.h"

namespace kindred::storage {

/// A point read or range read that a worker submits to its storage threads.
struct StorageRead {
  StoreToken token = 0;
  std::string stored_key;          // The engine key of a point read.
  uint64_t key_hash = 0;           // The key's hash, used to verify the checksum.
  std::optional<RangeRead> range;  // Set only for a range read.
};

/// The threads that perform blocking engine reads for one worker. Only queue_range_reads() may be
/// called from a thread other than that worker.
class StorageReaders {
 public:
  StorageReaders(plugins::Engine& engine, unsigned threads, StorageResults& results);
  ~StorageReaders() { stop(); }

  void set_partitions(const KeyPartitions& partitions);
  /// Queues the reads and empties `loads`.
  void submit(std::vector<StorageRead>* loads);
  void queue_range_reads(std::vector<PendingRangeRead>* ranges);
  /// Completes all submitted reads, and then stops the threads.
  void stop();

 private:
  using Clock = std::chrono::steady_clock;

  void read_loop();
  /// Performs a read. Returns nullopt if a range read paused and must be requeued.
  std::optional<StorageResult> read(StorageRead& request);

  plugins::Engine& engine_;
  StorageResults& results_;
  std::mutex mutex_;
  std::condition_variable ready_;
  std::deque<StorageRead> reads_;
  KeyPartitions partitions_;
  bool is_stopping_ = false;
  size_t busy_readers_ = 0;
  Clock::time_point read_begun_;  // The start time of the most recent read.

  std::vector<std::thread> readers_;
};

}  // namespace kindred::storage

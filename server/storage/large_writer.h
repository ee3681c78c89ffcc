#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "server/storage/write_group.h"

namespace kindred {

/// A thread that writes large records to the engine, one at a time.
class LargeWriter {
 public:
  /// `write` runs on the writer's thread, which starts on the first submit().
  explicit LargeWriter(std::function<void(const GroupedWrite&)> write) : write_(std::move(write)) {}
  ~LargeWriter();
  LargeWriter(const LargeWriter&) = delete;
  LargeWriter& operator=(const LargeWriter&) = delete;

  /// Queues the writes, which must stay valid and unchanged until they complete.
  void submit(const std::vector<const GroupedWrite*>& writes);
  /// Waits for all queued writes. Must not run concurrently with submit().
  void finish();

 private:
  void write_loop();

  const std::function<void(const GroupedWrite&)> write_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<const GroupedWrite*> queue_;
  bool is_busy_ = false;
  bool is_stopping_ = false;
  std::thread thread_;
};

}  // namespace kindred

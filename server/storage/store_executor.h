#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <vector>

#include "server/io/background_thread.h"
#include "server/io/cpu_clock.h"
#include "server/io/thread_pool.h"

namespace kindred::storage {

class StoreClient;

/// Runs the engine calls of one store, and returns their results to its worker. The calls of an
/// engine that may block run on storage threads. Those of a non-blocking engine run *inline*, on
/// the worker's event loop, because its try_get() results are valid only until its next write.
///
/// Only the worker may call the methods, unless their comments say otherwise.
class StoreExecutor {
 public:
  using Job = std::function<void()>;
  /// Does a part of a job that uses the engine. It is called again until it returns true, and other
  /// work may run in between.
  using Step = std::function<bool()>;
  using Completion = std::function<void(StoreClient&)>;

  /// `wake` requests a call of deliver(). Any thread may call it.
  StoreExecutor(bool is_inline, std::function<void()> wake);
  ~StoreExecutor() { stop(); }

  bool is_inline() const { return is_inline_; }

  /// Queues a read for the next flush(). Reads run concurrently.
  void read(Step step);
  /// Queues a job for the writer, which runs its jobs in order. Any thread may call this.
  void write(Job job);
  /// Sets the job that the writer thread runs at `time`. Any thread may call this, unless the
  /// executor is inline.
  void write_at(std::chrono::steady_clock::time_point time, Job job);
  /// Runs a long write without delaying the writer. `prepare` runs before each step. It must not
  /// use the engine, because it runs on a background thread even if the executor is inline.
  void write_large(Job prepare, Step step);
  /// Runs a job that nobody waits for.
  void clean_up(Step step);
  /// Runs a job on a background thread after the next flush(). The job must not use the engine.
  void compute(Job job) { readers_.add(std::move(job)); }
  void flush() { readers_.flush(); }

  /// Queues a result for deliver(). Any thread may call this.
  void complete(Completion completion);
  /// Advances each inline job by one step, and then runs the completions in order. Returns true if
  /// there were any.
  bool deliver(StoreClient& client);
  /// Blocks until deliver() has work.
  void wait();
  /// Ends the threads, and drops the unfinished jobs and their results.
  void stop();

  /// Returns the processor time that the writer thread has used, or 0 if there is none.
  uint64_t writer_cpu_us() const { return writer_clock_ ? writer_clock_->used_us() : 0; }

 private:
  static constexpr size_t kUsualReaders = 2;
  /// A large record can occupy a reader for seconds, so further ones start if all are stuck.
  static constexpr size_t kReadersMax = 8;

  template <typename Item>
  void send_to_worker(std::vector<Item>* queue, Item item);

  const bool is_inline_;
  const std::function<void()> wake_;
  std::vector<Completion> delivering_;
  std::atomic<bool> is_stopping_{false};

  std::mutex mutex_;  // Guards the two queues below.
  std::condition_variable has_work_;
  std::vector<Step> inline_steps_;
  std::vector<Completion> completions_;

  io::ThreadPool readers_{kUsualReaders, kReadersMax};
  std::optional<io::BackgroundThread> writer_;
  std::optional<io::CpuClock> writer_clock_;
  // These threads start with their first jobs.
  std::optional<io::BackgroundThread> large_writer_;
  std::optional<io::BackgroundThread> cleaner_;
};

}  // namespace kindred::storage

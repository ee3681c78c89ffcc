#pragma once

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace kindred::io {

/// Runs jobs whose durations are unknown, in no particular order. A few threads handle a stream of
/// short jobs. Whenever the queue stalls because they are all busy with long ones, another thread
/// joins them. Only the owning thread may call the methods.
class ThreadPool {
 public:
  explicit ThreadPool(size_t usual_threads = 4, size_t threads_max = 64)
      : usual_threads_(usual_threads), threads_max_(threads_max) {}
  ~ThreadPool() { stop(); }

  /// Queues a job for the next flush(), so that one wakeup covers many jobs.
  void add(std::function<void()> job) { added_.push_back(std::move(job)); }
  void flush();
  /// Waits for the running jobs. No other job runs afterwards.
  void stop();

 private:
  using Clock = std::chrono::steady_clock;
  static constexpr std::chrono::milliseconds kStall{2};

  void run();
  // These require `mutex_`.
  void run_queued(std::unique_lock<std::mutex>& lock);
  void call_idle_thread();

  const size_t usual_threads_;
  const size_t threads_max_;
  std::vector<std::function<void()>> added_;
  std::mutex mutex_;  // Guards the members below.
  std::condition_variable ready_;
  std::deque<std::function<void()>> jobs_;
  std::vector<std::thread> threads_;
  size_t busy_ = 0;
  Clock::time_point last_start_;
  bool is_watched_ = false;  // True while an idle thread waits to see whether the queue stalls.
  bool is_stopping_ = false;
};

}  // namespace kindred::io

#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace kindred::io {

/// Runs jobs in order on a dedicated thread. The destructor waits for all queued jobs.
class BackgroundThread {
 public:
  using Clock = std::chrono::steady_clock;

  BackgroundThread() : thread_([this] { run(); }) {}
  ~BackgroundThread() { stop(); }

  /// Waits for all queued jobs and ends the thread.
  void stop() {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    ready_.notify_one();
    if (thread_.joinable()) {
      thread_.join();
    }
  }

  /// Queues a job. May be called from any thread.
  void post(std::function<void()> job) {
    {
      const std::lock_guard lock(mutex_);
      jobs_.push_back(std::move(job));
    }
    ready_.notify_one();
  }
  /// Sets the one job that is queued at `time`, unless the thread stops before. May be called from
  /// any thread.
  void post_at(Clock::time_point time, std::function<void()> job) {
    {
      const std::lock_guard lock(mutex_);
      timed_job_ = std::move(job);
      due_at_ = time;
    }
    ready_.notify_one();
  }
  std::thread::native_handle_type native_handle() { return thread_.native_handle(); }

 private:
  void run() {
    std::vector<std::function<void()>> jobs;
    while (true) {
      {
        std::unique_lock lock(mutex_);
        while (!stopping_) {
          if (timed_job_ && Clock::now() >= due_at_) {
            jobs_.push_back(std::exchange(timed_job_, nullptr));
          }
          if (!jobs_.empty()) {
            break;
          }
          if (const Clock::time_point due_at = due_at_; timed_job_) {
            ready_.wait_until(lock, due_at);
          } else {
            ready_.wait(lock);
          }
        }
        if (jobs_.empty()) {
          return;
        }
        jobs.swap(jobs_);
      }
      for (auto& job : jobs) {
        std::exchange(job, nullptr)();  // Release the job's captures as soon as it has run.
      }
      jobs.clear();
    }
  }

  std::mutex mutex_;
  std::condition_variable ready_;
  std::vector<std::function<void()>> jobs_;
  std::function<void()> timed_job_;
  Clock::time_point due_at_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kindred::io

#pragma once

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
  BackgroundThread() : thread_([this] { run(); }) {}
  ~BackgroundThread() {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    ready_.notify_one();
    thread_.join();
  }

  /// Queues a job. May be called from any thread.
  void post(std::function<void()> job) {
    {
      const std::lock_guard lock(mutex_);
      jobs_.push_back(std::move(job));
    }
    ready_.notify_one();
  }

 private:
  void run() {
    std::vector<std::function<void()>> jobs;
    while (true) {
      {
        std::unique_lock lock(mutex_);
        ready_.wait(lock, [this] { return stopping_ || !jobs_.empty(); });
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
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace kindred::io

#include "server/io/thread_pool.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kindred::io {

void ThreadPool::flush() {
  if (added_.empty()) {
    return;
  }
  const std::lock_guard lock(mutex_);
  std::ranges::move(added_, std::back_inserter(jobs_));
  added_.clear();
  call_idle_thread();
}

void ThreadPool::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  ready_.notify_all();
  for (std::thread& thread : threads_) {
    thread.join();
  }
  threads_.clear();
}

void ThreadPool::call_idle_thread() {
  if (is_stopping_ || jobs_.empty() || (is_watched_ && busy_ >= usual_threads_)) {
    return;
  }
  if (busy_ < threads_.size()) {
    ready_.notify_one();
  } else if (threads_.size() < threads_max_) {
    threads_.emplace_back([this] { run(); });
  }
}

void ThreadPool::run() {
  std::unique_lock lock(mutex_);
  while (!is_stopping_) {
    const Clock::time_point stalled_at = last_start_ + kStall;
    if (!jobs_.empty() && (busy_ < usual_threads_ || Clock::now() >= stalled_at)) {
      run_queued(lock);
    } else if (jobs_.empty() || is_watched_) {
      ready_.wait(lock);
    } else {
      is_watched_ = true;
      ready_.wait_until(lock, stalled_at);
      is_watched_ = false;
    }
  }
}

void ThreadPool::run_queued(std::unique_lock<std::mutex>& lock) {
  ++busy_;
  while (!jobs_.empty() && !is_stopping_) {
    std::function<void()> job = std::move(jobs_.front());
    jobs_.pop_front();
    last_start_ = Clock::now();
    call_idle_thread();
    lock.unlock();
    std::exchange(job, nullptr)();  // Release the job's captures outside the lock.
    lock.lock();
  }
  --busy_;
}

}  // namespace kindred::io

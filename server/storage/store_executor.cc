#include "server/storage/store_executor.h"

#include <thread>
#include <utility>

namespace kindred::storage {
namespace {

io::BackgroundThread& started(std::optional<io::BackgroundThread>& thread) {
  return thread ? *thread : thread.emplace();
}

}  // namespace

StoreExecutor::StoreExecutor(bool is_inline, std::function<void()> wake)
    : is_inline_(is_inline), wake_(std::move(wake)) {
  if (!is_inline_) {
    writer_clock_.emplace(started(writer_).native_handle());
  }
}

template <typename Item>
void StoreExecutor::send_to_worker(std::vector<Item>* queue, Item item) {
  std::unique_lock lock(mutex_);
  queue->push_back(std::move(item));
  if (queue->size() == 1) {
    lock.unlock();
    has_work_.notify_one();
    wake_();
  }
}

void StoreExecutor::read(Step step) {
  if (is_inline_) {
    return send_to_worker(&inline_steps_, std::move(step));
  }
  readers_.add([this, next = std::move(step)] {
    if (!next()) {
      complete([this, next](StoreClient&) { read(next); });  // It lets the queued reads pass.
    }
  });
}

void StoreExecutor::write(Job job) {
  if (!is_inline_) {
    return writer_->post(std::move(job));
  }
  send_to_worker<Step>(&inline_steps_, [run = std::move(job)] {
    run();
    return true;
  });
}

void StoreExecutor::write_at(std::chrono::steady_clock::time_point time, Job job) {
  writer_->post_at(time, std::move(job));
}

void StoreExecutor::write_large(Job prepare, Step step) {
  started(large_writer_).post([this, first = std::move(prepare), then = std::move(step)] {
    first();
    if (is_inline_) {
      return write([this, first, then] {
        if (!then()) {
          write_large(first, then);
        }
      });
    }
    while (!then()) {
      first();
    }
  });
}

void StoreExecutor::clean_up(Step step) {
  if (is_inline_) {
    return send_to_worker(&inline_steps_, std::move(step));
  }
  started(cleaner_).post([this, next = std::move(step)] {
    while (!is_stopping_ && !next()) {
      std::this_thread::yield();
    }
  });
}

void StoreExecutor::complete(Completion completion) {
  send_to_worker(&completions_, std::move(completion));
}

bool StoreExecutor::deliver(StoreClient& client) {
  std::unique_lock lock(mutex_);
  if (!inline_steps_.empty()) {
    std::vector<Step> steps = std::exchange(inline_steps_, {});
    lock.unlock();
    for (Step& step : steps) {
      if (!step()) {
        send_to_worker(&inline_steps_, std::move(step));
      }
    }
    steps.clear();
    lock.lock();
  }
  delivering_.swap(completions_);
  lock.unlock();
  const bool has_results = !delivering_.empty();
  for (const Completion& completion : delivering_) {
    completion(client);
  }
  delivering_.clear();
  return has_results;
}

void StoreExecutor::wait() {
  std::unique_lock lock(mutex_);
  has_work_.wait(lock, [this] { return !inline_steps_.empty() || !completions_.empty(); });
}

void StoreExecutor::stop() {
  is_stopping_ = true;
  // These two threads post their errors to the writer, so they end before it.
  cleaner_.reset();
  large_writer_.reset();
  if (writer_) {
    writer_->stop();
  }
  readers_.stop();
  inline_steps_.clear();
  completions_.clear();
}

}  // namespace kindred::storage

#pragma once

#include <functional>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

namespace kindred::io {

/// A message queue with many senders and one receiving thread. `wake` is called on the sender's
/// thread, and only when the queue was empty, so one wakeup covers all messages until the next
/// take().
template <typename T>
class Mailbox {
 public:
  explicit Mailbox(std::function<void()> wake) : wake_(std::move(wake)) {}

  /// Moves all messages out of `batch` into the queue. May be called from any thread.
  void post(std::vector<T>* batch) {
    if (batch->empty()) {
      return;
    }
    bool was_empty = false;
    {
      const std::lock_guard lock(mutex_);
      was_empty = messages_.empty();
      if (was_empty) {
        messages_.swap(*batch);
      } else {
        std::move(batch->begin(), batch->end(), std::back_inserter(messages_));
      }
    }
    batch->clear();
    if (was_empty) {
      wake_();
    }
  }

  void post(T message) {
    std::vector<T> batch;
    batch.push_back(std::move(message));
    post(&batch);
  }

  /// Replaces `messages` with the queued messages, preserving each sender's order. Only the
  /// receiving thread may call this.
  void take(std::vector<T>* messages) {
    messages->clear();
    const std::lock_guard lock(mutex_);
    messages->swap(messages_);
  }

 private:
  const std::function<void()> wake_;
  std::mutex mutex_;
  std::vector<T> messages_;
};

}  // namespace kindred::io

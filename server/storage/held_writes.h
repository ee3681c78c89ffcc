#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <utility>

#include "plugins/api/status.h"

namespace kindred::storage {

/// Rejects writes on a node that started with an unwritable disk, until its startup metadata has
/// been saved. Recovery needs that metadata to be on disk before any data, so each write first
/// retries saving it. Thread-safe.
class HeldWrites {
 public:
  /// `prepare` saves the metadata. Calls to it are serialized and stop after the first success.
  explicit HeldWrites(std::function<plugins::Status()> prepare) : prepare_(std::move(prepare)) {}

  /// Returns kOk if writes may proceed, or the error from `prepare`. May block.
  [[nodiscard]] plugins::Status try_release() {
    if (!is_held()) {
      return plugins::Status();
    }
    const std::lock_guard lock(mutex_);
    plugins::Status status = is_held() ? prepare_() : plugins::Status();
    is_held_.store(!status.ok(), std::memory_order_release);
    return status;
  }
  bool is_held() const { return is_held_.load(std::memory_order_acquire); }

 private:
  const std::function<plugins::Status()> prepare_;
  std::mutex mutex_;
  std::atomic<bool> is_held_{true};
};

}  // namespace kindred::storage

#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "server/storage/threaded/write_group.h"

namespace kindred::storage {

/// The record that the engine holds for a key after rejecting a write to it.
struct CurrentRecord {
  bool known = false;  // False if the engine could not be read.
  bool found = false;
  std::string record;
};

/// The result of a read, a group of writes or a health probe.
struct StorageResult {
  enum class Kind : uint8_t { kWrites, kLarge, kLoad, kRange, kProbe };
  Kind kind = Kind::kWrites;
  bool ok = false;
  plugins::Status status;  // The status of a read, or for kProbe the engine's current write status.
  /// For each rejected or cancelled write, in order, the record that the engine holds for its key.
  std::vector<CurrentRecord> current;
  const GroupedWrite* large = nullptr;  // The completed write, for kLarge.
  bool found = false;                   // True if a kLoad found its key.
  StoreToken token = 0;
  std::string stored_key;  // The engine key, for kLoad.
  std::string record;      // The record that was read.
  /// Used instead of `record` for a large record whose checksum has been verified.
  record::CheckedRecord checked;
  RangeContent content;  // The page of records, for kRange.
};

/// The queue through which storage threads return results to their worker. Thread-safe.
class StorageResults {
 public:
  /// `wake` is called on a storage thread when the queue stops being empty.
  explicit StorageResults(std::function<void()> wake) : wake_(std::move(wake)) {}

  void publish(StorageResult result) {
    std::unique_lock lock(mutex_);
    results_.push_back(std::move(result));
    if (results_.size() == 1) {
      lock.unlock();
      wake_();
    }
  }
  /// Replaces `results` with the available results, in completion order.
  void take(std::vector<StorageResult>* results) {
    results->clear();
    const std::lock_guard lock(mutex_);
    results->swap(results_);
  }

 private:
  const std::function<void()> wake_;
  std::mutex mutex_;
  std::vector<StorageResult> results_;
};

}  // namespace kindred::storage

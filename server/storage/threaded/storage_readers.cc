#include "server/storage/threaded/storage_readers.h"

#include <algorithm>
#include <iterator>

#include "replication/types/collections/collection.h"

namespace kindred::storage {

namespace {

constexpr std::chrono::milliseconds kLongRead{5};
constexpr size_t kReadersMax = 8;

}  // namespace

StorageReaders::StorageReaders(plugins::Engine& engine, unsigned threads, StorageResults& results)
    : engine_(engine), results_(results) {
  for (unsigned i = 0; i < threads; ++i) {
    readers_.emplace_back([this] { read_loop(); });
  }
}

void StorageReaders::stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  ready_.notify_all();
  for (std::thread& reader : readers_) {
    reader.join();
  }
  readers_.clear();
}

void StorageReaders::set_partitions(const KeyPartitions& partitions) {
  const std::lock_guard lock(mutex_);
  partitions_ = partitions;
}

// A large record can occupy a reader for seconds. If all readers are stuck, start another so that
// small reads do not wait.
void StorageReaders::submit(std::vector<StorageRead>* loads) {
  bool are_all_stuck = false;
  {
    const std::lock_guard lock(mutex_);
    std::move(loads->begin(), loads->end(), std::back_inserter(reads_));
    are_all_stuck =
        !is_stopping_ && busy_readers_ == readers_.size() && Clock::now() > read_begun_ + kLongRead;
  }
  if (are_all_stuck && readers_.size() < kReadersMax) {
    readers_.emplace_back([this] { read_loop(); });
  }
  loads->clear();
  ready_.notify_all();
}

void StorageReaders::queue_range_reads(std::vector<PendingRangeRead>* ranges) {
  if (ranges->empty()) {
    return;
  }
  {
    const std::lock_guard lock(mutex_);
    for (PendingRangeRead& request : *ranges) {
      reads_.push_back({request.token, {}, 0, std::move(request.read)});
    }
  }
  ready_.notify_all();
}

void StorageReaders::read_loop() {
  while (true) {
    StorageRead request;
    {
      std::unique_lock lock(mutex_);
      ready_.wait(lock, [this] { return is_stopping_ || !reads_.empty(); });
      if (reads_.empty()) {
        return;
      }
      request = std::move(reads_.front());
      reads_.pop_front();
      read_begun_ = Clock::now();
      ++busy_readers_;
    }
    std::optional<StorageResult> result = read(request);
    if (result) {
      results_.publish(std::move(*result));
    }
    const std::lock_guard lock(mutex_);
    --busy_readers_;
    if (!result) {
      reads_.push_back(std::move(request));
    }
  }
}

std::optional<StorageResult> StorageReaders::read(StorageRead& request) {
  StorageResult result;
  result.token = request.token;
  if (request.range) {
    KeyPartitions partitions;
    {
      const std::lock_guard lock(mutex_);
      partitions = partitions_;
    }
    if (!request.range->advance(engine_, partitions)) {
      return std::nullopt;
    }
    result.kind = StorageResult::Kind::kRange;
    result.content = request.range->take_content();
    result.content.check_large();
    result.ok = result.content.status.ok();
    result.status = result.content.status;
    return result;
  }
  result.kind = StorageResult::Kind::kLoad;
  result.stored_key = std::move(request.stored_key);
  result.status = engine_.get(result.stored_key, &result.record);
  result.found = result.status.ok();
  result.ok = result.found || result.status.not_found();
  KeyRef key;
  key.hash = request.key_hash;
  if (result.found && result.record.size() >= kLargeValueBytes &&
      record::verify_large_record(key, result.record)) {
    result.checked = {key.hash, Value::adopted(std::exchange(result.record, {}))};
  }
  return result;
}

}  // namespace kindred::storage

#include "plugins/buffer/read_cache.h"

#include <utility>

#include "plugins/api/write_batch.h"

namespace kindred::plugins::buffer {
namespace {

// The maximum number of tables in the cache. It is small because a lookup may search all of them.
constexpr std::size_t kLayersMax = 4;
// A table of read results is full when it reaches the cache size divided by this number.
constexpr std::size_t kLayersOfReads = 2;
// The largest value that is cached on a read. Larger ones are too slow to copy on an event loop.
constexpr std::size_t kValueBytesMax = 16 << 10;

}  // namespace

bool ReadCache::find(std::string_view key, BufferedValue* written) const {
  const std::lock_guard lock(mutex_);
  for (const auto& layer : layers_) {
    if (const BufferedValue* found = layer->find(key); found != nullptr) {
      *written = *found;
      return true;
    }
  }
  return false;
}

void ReadCache::prefetch(WriteTable::PrefetchKeys* wanted) const {
  if (wanted->empty()) {
    return;
  }
  const std::lock_guard lock(mutex_);
  for (const auto& layer : layers_) {
    layer->prefetch(wanted);
  }
}

bool ReadCache::add(std::string_view key, std::string_view value, std::uint64_t epoch) {
  if (bytes_max_ == 0 || value.size() > kValueBytesMax) {
    return false;
  }
  WriteBatch batch;
  batch.put(key, value);
  const std::lock_guard lock(mutex_);
  // Do not cache the value if the engine has changed since the read began, because it may be stale.
  // Also wait until evicted tables have been freed, to bound memory use.
  if (epoch != epoch_ || !dropped_.empty()) {
    return false;
  }
  if (reads_ == nullptr || reads_->bytes() > bytes_max_ / kLayersOfReads) {
    reads_ = std::make_shared<WriteTable>();
    layers_.push_front(reads_);
  }
  const std::size_t before = reads_->bytes();
  reads_->apply(batch);
  bytes_ += reads_->bytes() - before;
  drop_oldest();
  return !dropped_.empty();
}

void ReadCache::add_flushed(std::shared_ptr<const WriteTable> written) {
  const std::lock_guard lock(mutex_);
  ++epoch_;
  reads_.reset();
  bytes_ += written->bytes();
  layers_.push_front(std::move(written));
  drop_oldest();
}

void ReadCache::clear() {
  std::deque<std::shared_ptr<const WriteTable>> layers;  // Freed after the lock is released.
  const std::lock_guard lock(mutex_);
  ++epoch_;
  reads_.reset();
  layers.swap(layers_);
  bytes_ = 0;
}

bool ReadCache::has_dropped() const {
  const std::lock_guard lock(mutex_);
  return !dropped_.empty();
}

void ReadCache::free_dropped() {
  std::vector<std::shared_ptr<const WriteTable>> dropped;
  const std::lock_guard lock(mutex_);
  dropped.swap(dropped_);
}

std::size_t ReadCache::bytes() const {
  const std::lock_guard lock(mutex_);
  return bytes_;
}

// Evicts tables until the cache is within its limits. The oldest goes first, because evicting a
// newer table could expose a stale value of the same key in an older one.
void ReadCache::drop_oldest() {
  while (bytes_ > bytes_max_ || layers_.size() > kLayersMax) {
    bytes_ -= layers_.back()->bytes();
    if (layers_.back() == reads_) {
      reads_.reset();
    }
    dropped_.push_back(std::move(layers_.back()));
    layers_.pop_back();
  }
}

}  // namespace kindred::plugins::buffer

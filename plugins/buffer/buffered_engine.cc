#include "plugins/buffer/buffered_engine.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <iterator>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "plugins/api/settings.h"
#include "plugins/api/sync_marks.h"
#include "plugins/buffer/read_cache.h"
#include "plugins/buffer/write_log.h"
#include "plugins/buffer/write_table.h"

namespace kindred::plugins::buffer {
namespace {

constexpr std::string_view kBufferSetting = "buffer-bytes";
constexpr std::string_view kCacheSetting = "read-cache-bytes";
constexpr std::uint64_t kBufferBytes = 64 << 20;
constexpr std::uint64_t kCacheBytes = 128 << 20;
static_assert(kCacheBytes >= 2 * kBufferBytes,
              "The cache must hold a flushed buffer and recent reads.");
constexpr std::uint64_t kBufferBytesMin = 4096;
constexpr std::uint64_t kBufferBytesMax = std::uint64_t{4} << 30;
// The maximum log size as a multiple of the buffer size.
constexpr std::uint64_t kLogPerBuffer = 4;
// The size limits for each batch of a flush. Engines apply sorted batches of this size most
// cheaply.
constexpr std::size_t kBatchKeys = 256;
constexpr std::size_t kBatchBytes = 1 << 20;
// A buffer of this size is passed to Engine::load_sorted(). Smaller ones would create too many
// files.
constexpr std::size_t kLoadedBytesMin = 32 << 20;
constexpr std::chrono::milliseconds kIdleCheckPeriod{100};

// Replaces `batch` with the table's writes from `entry` onwards, and advances `entry`. Returns
// false at the end of the table.
bool take_batch(const WriteTable& table, WriteTable::Entry* entry, WriteBatch* batch) {
  batch->clear();
  while (entry->written != nullptr && batch->size() < kBatchKeys &&
         batch->payload_bytes() < kBatchBytes) {
    if (entry->written->is_removed()) {
      batch->remove(entry->key);
    } else {
      batch->put(entry->key, entry->written->value());
    }
    *entry = table.first(entry->key, true);
  }
  return !batch->empty();
}

// A set of buffered writes that are flushed to the engine together, and their log files.
struct Generation {
  // The buffered writes. After they are flushed to the engine, the read cache takes over this
  // table.
  std::shared_ptr<WriteTable> table = std::make_shared<WriteTable>();
  std::shared_ptr<WriteLog> log;   // Null until the first logged write.
  std::vector<std::string> paths;  // The paths of the log files for these writes.
  // True once this buffer accepts no more writes and its log files are synced to disk. Guarded
  // by write_mutex_.
  bool is_synced = false;
  bool is_listed = false;  // The list of logs includes `log`. Guarded by write_mutex_.
  // The result of syncing the logs of the previous run. Linux reports a write error only once, so a
  // second attempt would prove nothing.
  Status recovered_sync;

  bool empty() const { return table->empty() && paths.empty(); }
  Status sync() const { return log != nullptr ? log->sync(log->bytes()) : recovered_sync; }
};

class BufferedEngine final : public Engine {
 public:
  BufferedEngine(std::unique_ptr<Engine> engine, const std::string& dir, std::uint64_t buffer_bytes,
                 std::uint64_t cache_bytes, std::string uncached_prefix)
      : engine_(std::move(engine)),
        dir_(dir + "/write-log"),
        listed_logs_(dir + kListOfWriteLogs),
        buffer_bytes_(buffer_bytes),
        can_try_get_(engine_->capabilities().try_get),
        uncached_prefix_(std::move(uncached_prefix)),
        cache_(cache_bytes),
        open_(std::make_shared<Generation>()) {}

  ~BufferedEngine() override { static_cast<void>(close()); }

  // Replays the logs left by the previous run and starts the flush thread. A salvage only reads, so
  // that the next start finds the damage again if it is interrupted.
  Status recover(const OpenOptions& options) {
    std::vector<std::string> paths;
    Status status = list_logs(dir_, &paths);
    if (status.ok() && options.is_established && !options.salvages) {
      status = listed_logs_.load();
    }
    const SyncedFiles::Entries listed = listed_logs_.entries();
    for (const auto& [number, entry] : listed) {
      if (const std::string path = log_path(dir_, number); !std::ranges::contains(paths, path)) {
        paths.push_back(path);  // Reading it reports that it is missing.
      }
    }
    auto found = std::make_shared<Generation>();
    for (const std::string& path : paths) {
      if (status.ok()) {
        status = read_log(
            path, {.must_exist = listed.contains(log_number(path)), .salvages = options.salvages},
            [&found](const WriteBatch& batch) { found->table->apply(batch); });
      }
      last_number_ = std::max(last_number_, log_number(path));
    }
    if (options.salvages) {
      open_ = std::move(found);
      return status;
    }
    if (status.ok() && !paths.empty()) {
      found->recovered_sync = sync_logs(paths);
      found->paths = std::move(paths);
      closed_ = std::move(found);
    }
    flush_thread_ = std::thread([this] { flush_loop(); });
    return status;
  }

  Capabilities capabilities() const override { return engine_->capabilities(); }

  Status get(std::string_view key, std::string* value) override {
    BufferedValue written;
    if (!find(key, &written)) {
      const std::uint64_t epoch = cache_.epoch();
      Status status = engine_->get(key, value);
      if (status.ok()) {
        cache_read(key, *value, epoch);
      }
      return status;
    }
    if (written.is_removed()) {
      return Status(StatusCode::kNotFound);
    }
    value->assign(written.value());
    return Status();
  }

  TryGet try_get(std::string_view key, PinnedValue* value) override {
    BufferedValue written;
    if (!can_try_get_ || !find(key, &written)) {
      const std::uint64_t epoch = cache_.epoch();
      const TryGet found = engine_->try_get(key, value);
      if (found == TryGet::kFound) {
        cache_read(key, value->view(), epoch);
      }
      return found;
    }
    value->reset();
    if (written.is_removed()) {
      return TryGet::kNotFound;
    }
    BufferedValue& held = value->hold<BufferedValue>();
    held = std::move(written);
    value->set_view(held.value());
    return TryGet::kFound;
  }

  void prefetch(std::string_view key) override { prefetch_all({&key, 1}); }
  void prefetch_all(std::span<const std::string_view> keys) override {
    for (std::span<const std::string_view> rest = keys; !rest.empty();) {
      WriteTable::PrefetchKeys wanted(&rest);
      std::shared_lock lock(mutex_);
      open_->table->prefetch(&wanted);
      lock.unlock();
      cache_.prefetch(&wanted);
    }
    engine_->prefetch_all(keys);
  }

  Status apply(const WriteBatch& batch, Durability durability) override {
    if (!batch.well_formed()) {
      return Status(StatusCode::kInvalidArgument, "malformed batch: an empty or oversized key");
    }
    if (batch.empty()) {
      return durability == Durability::kGroup ? sync_all() : Status();
    }
    std::shared_ptr<WriteLog> log;
    std::uint64_t end = 0;
    {
      const std::lock_guard writing(write_mutex_);
      if (Status status = rotate_if_full(); !status.ok()) {
        return status;
      }
      if (durability == Durability::kGroup) {
        if (Status status = sync_closed(); !status.ok()) {
          return status;
        }
      }
      if (durability != Durability::kNone) {
        if (Status status = log_batch(batch); !status.ok()) {
          return status;
        }
        log = open_->log;
        end = log->bytes();
      }
      open_->table->prepare(batch, &prepared_);
      {
        const std::unique_lock lock(mutex_);  // Keep this short: event loops block on this lock.
        open_->table->apply(batch, &prepared_);
      }
      prepared_.clear();
    }
    return durability == Durability::kGroup ? log->sync(end) : Status();
  }

  Status scan(std::string_view begin, std::string_view end, ScanVisitor visitor) override;

  // Flushes the buffer first, so that the engine's range erase also covers buffered keys.
  Status erase(std::string_view begin, std::string_view end) override {
    if (Status status = flush_all(); !status.ok()) {
      return status;
    }
    // Block buffer flushes during the erase. Otherwise a flush could write keys just before they
    // are erased and then add them to the read cache after it has been cleared.
    const std::lock_guard engine_lock(engine_mutex_);
    Status status = engine_->erase(begin, end);
    cache_.clear();
    return status;
  }

  EngineStats stats() override {
    // Prevents a flush from completing while its records are counted.
    const std::shared_lock lock(mutex_);
    EngineStats stats = engine_->stats();
    std::uint64_t log_bytes = 0;
    std::uint64_t records = 0;
    for (const Generation* generation : {open_.get(), closed_.get()}) {
      if (generation != nullptr) {
        records += generation->table->size();
        stats.data_bytes += generation->table->bytes();
        stats.memory_bytes += generation->table->bytes();
        log_bytes += generation->log != nullptr ? generation->log->bytes() : 0;
      }
    }
    stats.memory_bytes += cache_.bytes();
    // Add the buffered keys that have not been flushed yet. A key that is both in the buffer and in
    // the engine is counted twice.
    stats.records += records - std::min<std::uint64_t>(records, flushed_keys_);
    stats.disk_bytes += log_bytes;
    stats.others.emplace_back("buffered-keys",
                              open_->table->size() + (closed_ ? closed_->table->size() : 0));
    stats.others.emplace_back("buffer-log-bytes", log_bytes);
    stats.others.emplace_back("read-cache-bytes", cache_.bytes());
    return stats;
  }

  Status verify_file(std::uint32_t share, std::uint32_t shares, std::uint64_t* number,
                     std::uint64_t* bytes) override {
    return engine_->verify_file(share, shares, number, bytes);
  }

  Status compact(std::atomic<bool>* stop) override {
    const Status flushed = flush_all();
    const Status compacted = engine_->compact(stop);  // It may free the space that a flush needs.
    return flushed.ok() ? compacted : flushed;
  }

  Status prepare_checkpoint() override { return flush_all(); }
  Status checkpoint(const std::string& dir) override {
    return checkpoint_and_notify(dir, [] {});
  }

  Status checkpoint_and_notify(const std::string& dir,
                               const std::function<void()>& captured) override {
    if (Status status = flush_all(); !status.ok()) {
      return status;
    }
    // Block buffer flushes, so that the checkpoint never contains a partially flushed buffer.
    const std::lock_guard engine_lock(engine_mutex_);
    {
      const std::shared_lock lock(mutex_);
      if (!flush_error_.ok()) {
        return flush_error_;
      }
    }
    captured();
    return engine_->checkpoint(dir);
  }

  // Flushes and closes the engine. Writes that cannot be flushed stay in the logs for the next
  // start.
  Status close() override {
    if (!flush_thread_.joinable()) {
      return Status();
    }
    Status status = flush_all();
    {
      const std::lock_guard lock(mutex_);
      is_closing_ = true;
    }
    changed_.notify_all();
    flush_thread_.join();
    const Status closed = engine_->close();
    return status.ok() ? closed : status;
  }

 private:
  bool find(std::string_view key, BufferedValue* written) const {
    {
      const std::shared_lock lock(mutex_);
      const BufferedValue* found = open_->table->find(key);
      if (found == nullptr && closed_ != nullptr) {
        found = closed_->table->find(key);
      }
      if (found != nullptr) {
        *written = *found;
        return true;
      }
    }
    return cache_.find(key, written);
  }

  // Adds a value that was read from the engine to the read cache.
  void cache_read(std::string_view key, std::string_view value, std::uint64_t epoch) {
    const bool is_wanted = uncached_prefix_.empty() || !key.starts_with(uncached_prefix_);
    if (is_wanted && cache_.add(key, value, epoch)) {
      // Wake the flush thread so that it frees the tables that the cache has evicted.
      { const std::lock_guard lock(mutex_); }  // Taking the lock prevents a lost wakeup.
      changed_.notify_all();
    }
  }

  // The following methods require write_mutex_ to be held.
  Status log_batch(const WriteBatch& batch);
  Status rotate_if_full();
  Status sync_closed();
  Status close_generation();
  Status wait_for_engine(std::unique_lock<std::shared_mutex>* lock);

  // flush_all() moves all earlier writes into the engine, and sync_all() makes them durable on
  // disk. The caller must not hold write_mutex_.
  Status flush_all();
  Status sync_all();

  // The following methods run on the flush thread.
  void flush_loop();
  bool needs_flush() const { return closed_ != nullptr && (flush_error_.ok() || retry_requested_); }
  Status flush_generation(const Generation& generation);
  Status discard_logs(const Generation& generation);

  const std::unique_ptr<Engine> engine_;
  const std::string dir_;
  SyncedFiles listed_logs_;  // Each log's header tells how far it is synced.
  const std::uint64_t buffer_bytes_;
  const bool can_try_get_;

  const std::string uncached_prefix_;
  ReadCache cache_;

  std::mutex write_mutex_;  // Serializes writers. Lock it before mutex_.
  std::uint64_t last_number_ = 0;
  WriteTable::Prepared prepared_;

  std::mutex engine_mutex_;  // Held during a flush. Lock it before mutex_.

  mutable std::shared_mutex mutex_;
  std::condition_variable_any changed_;
  std::shared_ptr<Generation> open_;             // The buffer that accepts new writes. Never null.
  std::shared_ptr<Generation> closed_;           // The buffer being flushed to the engine, or null.
  std::atomic<std::uint64_t> flushed_keys_ = 0;  // The number of keys of `closed_` flushed so far.
  Status flush_error_;            // The error from the last attempt to flush `closed_`.
  bool retry_requested_ = false;  // True if a caller is waiting for a failed flush to be retried.
  bool is_closing_ = false;
  std::thread flush_thread_;
};

// Appends the batch to the write-ahead log. The log file is created on the first write rather than
// at startup, so that a node with a full or read-only disk can still serve reads.
Status BufferedEngine::log_batch(const WriteBatch& batch) {
  if (open_->log == nullptr) {
    const std::string path = log_path(dir_, ++last_number_);
    std::unique_ptr<WriteLog> log;
    if (Status status = WriteLog::create(path, &log); !status.ok()) {
      return status;
    }
    const std::unique_lock lock(mutex_);
    open_->log = std::move(log);
    open_->paths.push_back(path);
  }
  if (!open_->is_listed) {
    if (Status status = listed_logs_.set(last_number_, {}); !status.ok()) {
      return status;
    }
    open_->is_listed = true;
  }
  return open_->log->append(batch);
}

// Starts a new write buffer if the current one is full or its log is unusable. Returns an error for
// as long as flushes to the engine fail, so that buffered data cannot grow without bound.
Status BufferedEngine::rotate_if_full() {
  const std::shared_ptr<WriteLog>& log = open_->log;
  const bool is_full = open_->table->bytes() >= buffer_bytes_ ||
                       (log != nullptr && log->bytes() >= kLogPerBuffer * buffer_bytes_);
  const bool is_broken = log != nullptr && log->is_broken();
  std::unique_lock lock(mutex_);
  if (!flush_error_.ok()) {
    if (Status status = wait_for_engine(&lock); !status.ok()) {
      return status;
    }
  }
  lock.unlock();
  return is_full || is_broken ? close_generation() : Status();
}

// Makes the previous write buffer (`closed_`) durable, by syncing its log to disk or else waiting
// for its flush. This must precede a durable write, which may depend on earlier writes: for
// example, the main record of a large collection refers to pages written before it.
Status BufferedEngine::sync_closed() {
  std::shared_ptr<Generation> closed;
  {
    const std::shared_lock lock(mutex_);
    closed = closed_;
  }
  if (closed == nullptr || closed->is_synced) {
    return Status();
  }
  closed->is_synced = closed->sync().ok();
  if (closed->is_synced) {
    return Status();
  }
  std::unique_lock lock(mutex_);
  return wait_for_engine(&lock);
}

// Waits until the current flush succeeds or fails. A flush that has already failed is retried once.
Status BufferedEngine::wait_for_engine(std::unique_lock<std::shared_mutex>* lock) {
  if (!flush_error_.ok()) {
    retry_requested_ = true;
    changed_.notify_all();
  }
  changed_.wait(*lock,
                [this] { return closed_ == nullptr || (!flush_error_.ok() && !retry_requested_); });
  return closed_ == nullptr ? Status() : flush_error_;
}

Status BufferedEngine::close_generation() {
  std::unique_lock lock(mutex_);
  if (Status status = wait_for_engine(&lock); !status.ok()) {
    return status;
  }
  closed_ = std::exchange(open_, std::make_shared<Generation>());
  changed_.notify_all();
  return Status();
}

// Flushes all earlier writes to the engine. Other threads may continue to write.
Status BufferedEngine::flush_all() {
  std::shared_ptr<Generation> last;
  {
    const std::lock_guard writing(write_mutex_);
    if (open_->empty()) {
      std::unique_lock lock(mutex_);
      return wait_for_engine(&lock);
    }
    last = open_;
    if (Status status = close_generation(); !status.ok()) {
      return status;
    }
  }
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return closed_ != last || (!flush_error_.ok() && !retry_requested_); });
  return closed_ != last ? Status() : flush_error_;
}

// Syncs the logs and also the engine, because range erases bypass the logs.
Status BufferedEngine::sync_all() {
  std::shared_ptr<WriteLog> logs[2];
  bool can_sync_logs = true;
  {
    const std::shared_lock lock(mutex_);
    // The older log is synced first, because writes in the newer one may depend on it.
    const Generation* const generations[] = {closed_.get(), open_.get()};
    for (std::size_t i = 0; i < std::size(logs); ++i) {
      if (generations[i] != nullptr && !generations[i]->paths.empty()) {
        logs[i] = generations[i]->log;
        // A log cannot be synced if an earlier fsync on it failed. Its writes are then made durable
        // by flushing them to the engine below.
        can_sync_logs = can_sync_logs && (logs[i] != nullptr ? !logs[i]->is_broken()
                                                             : generations[i]->recovered_sync.ok());
      }
    }
  }
  for (const auto& log : logs) {
    if (can_sync_logs && log != nullptr) {
      if (Status status = log->sync(log->bytes()); !status.ok()) {
        return status;
      }
    }
  }
  if (!can_sync_logs) {
    if (Status status = flush_all(); !status.ok()) {
      return status;
    }
  }
  // After the first sync, the node treats a missing list as damage (OpenOptions::is_established).
  const Status listed = listed_logs_.save();
  return listed.ok() ? engine_->apply(WriteBatch(), Durability::kGroup) : listed;
}

void BufferedEngine::flush_loop() {
  std::unique_lock lock(mutex_);
  while (true) {
    const auto has_work = [this] { return is_closing_ || needs_flush() || cache_.has_dropped(); };
    if (!changed_.wait_for(lock, kIdleCheckPeriod, has_work)) {
      if (const std::shared_ptr<WriteLog> log = open_->log; log != nullptr) {
        lock.unlock();
        log->sync_mark_if_idle();
        lock.lock();
      }
      continue;
    }
    if (is_closing_) {
      return;
    }
    if (!needs_flush()) {
      lock.unlock();
      cache_.free_dropped();
      lock.lock();
      continue;
    }
    std::shared_ptr<Generation> generation = closed_;
    lock.unlock();
    {
      const std::lock_guard engine_lock(engine_mutex_);
      Status status = flush_generation(*generation);
      lock.lock();
      retry_requested_ = false;
      flush_error_ = std::move(status);
      if (flush_error_.ok()) {
        // Move the flushed table into the read cache under the lock, so that readers never miss a
        // key. If none of its writes was logged (kNone), the engine may lose them, so clear the
        // cache instead.
        if (closed_->paths.empty()) {
          cache_.clear();
        } else {
          cache_.add_flushed(closed_->table);
        }
        closed_.reset();
        flushed_keys_ = 0;
      }
    }
    changed_.notify_all();
    lock.unlock();
    generation.reset();     // Freeing the flushed buffer is slow, so do it outside the lock.
    cache_.free_dropped();  // Under constant writes, the next flush is always due already.
    lock.lock();
  }
}

// Writes a buffer's contents to the engine, and deletes its log files once the engine has synced
// the data to disk.
Status BufferedEngine::flush_generation(const Generation& generation) {
  const bool is_logged = !generation.paths.empty();
  // Sync the log to disk first. Otherwise a power loss could leave only the start of the log, and
  // replaying that would overwrite newer values in the engine. A failed sync is ignored, because
  // completing the flush also makes the writes durable.
  static_cast<void>(generation.sync());
  const WriteTable& table = *generation.table;
  WriteTable::Entry entry = table.first({}, false);
  const auto next = [&](WriteBatch* batch) { return take_batch(table, &entry, batch); };
  flushed_keys_ = 0;
  if (table.bytes() >= kLoadedBytesMin) {
    if (Status status = engine_->load_sorted(next); status.code != StatusCode::kNotSupported) {
      return status.ok() ? discard_logs(generation) : status;
    }
    entry = table.first({}, false);
  }
  for (WriteBatch batch; next(&batch);) {
    if (Status status = engine_->apply(batch, is_logged ? Durability::kAsync : Durability::kNone);
        !status.ok()) {
      return status;
    }
    flushed_keys_ += batch.size();
  }
  Status status = is_logged ? engine_->apply(WriteBatch(), Durability::kGroup) : Status();
  return status.ok() ? discard_logs(generation) : status;
}

// The oldest log goes first. Without the newer ones, its replay would restore older values.
Status BufferedEngine::discard_logs(const Generation& generation) {
  Status status;
  for (const std::string& path : generation.paths) {
    status = status.ok() ? listed_logs_.remove(log_number(path)) : status;
    status = status.ok() ? remove_log(path) : status;
  }
  return status;
}

// Scans the engine and merges in the two write buffers: the active one and the one being flushed.
// The scan keeps both alive, so it sees every earlier write even if a flush completes meanwhile.
Status BufferedEngine::scan(std::string_view begin, std::string_view end, ScanVisitor visitor) {
  std::shared_ptr<Generation> generations[2];
  {
    const std::shared_lock lock(mutex_);
    generations[0] = open_;
    generations[1] = closed_;
  }
  struct Next {
    std::string key;
    BufferedValue written;
    bool exists = false;
  };
  const auto seek = [&](std::string_view from, bool is_exclusive) {
    Next next;
    const std::shared_lock lock(mutex_);
    // The newer buffer comes first, so its value is used if both buffers contain the key.
    for (const auto& generation : generations) {
      if (generation == nullptr) {
        continue;
      }
      const WriteTable::Entry found = generation->table->first(from, is_exclusive);
      const bool is_within = found.written != nullptr && (end.empty() || found.key < end);
      if (is_within && (!next.exists || found.key < next.key)) {
        next = {std::string(found.key), *found.written, true};
      }
    }
    return next;
  };
  bool keep_going = true;
  Next next = seek(begin, false);
  // Visits the buffered entries before `key`, or all remaining entries if `is_bound` is false.
  const auto visit_until = [&](std::string_view key, bool is_bound) {
    while (keep_going && next.exists && (!is_bound || next.key < key)) {
      keep_going = next.written.is_removed() || visitor(next.key, next.written.value());
      next = seek(next.key, true);
    }
  };
  Status status = engine_->scan(begin, end, [&](std::string_view key, std::string_view value) {
    visit_until(key, true);
    if (!keep_going) {
      return false;
    }
    if (next.exists && next.key == key) {
      keep_going = next.written.is_removed() || visitor(key, next.written.value());
      next = seek(key, true);
    } else {
      keep_going = visitor(key, value);
    }
    return keep_going;
  });
  if (status.ok()) {
    visit_until({}, false);
  }
  return status;
}

}  // namespace

EngineFactory with_buffer(EngineFactory factory) {
  factory.open = [open = std::move(factory.open)](const OpenOptions& options) -> OpenedEngine {
    SettingsReader reader(options.settings);
    const std::uint64_t bytes = reader.number(kBufferSetting, kBufferBytes, 0, kBufferBytesMax);
    const std::uint64_t cache_bytes = reader.number(kCacheSetting, kCacheBytes, 0, kBufferBytesMax);
    OpenOptions inner = options;
    inner.settings = reader.take_unread();
    if (Status status = reader.finish(); !status.ok()) {
      return {std::move(status), nullptr};
    }
    OpenedEngine opened = open(inner);
    if (!opened.status.ok()) {
      return opened;
    }
    auto engine = std::make_unique<BufferedEngine>(std::move(opened.engine), options.dir,
                                                   std::max(bytes, kBufferBytesMin), cache_bytes,
                                                   options.uncached_prefix);
    if (Status status = engine->recover(options); !status.ok()) {
      return {std::move(status), nullptr};
    }
    if (bytes != 0 || options.salvages) {
      return {Status(), std::move(engine)};
    }
    // Buffering is disabled. Create the list of logs, flush any logs recovered from an earlier run,
    // and then reopen the bare engine.
    Status status =
        options.is_established ? Status() : engine->apply(WriteBatch(), Durability::kGroup);
    status = status.ok() ? engine->close() : status;
    engine.reset();
    return status.ok() ? open(inner) : OpenedEngine{std::move(status), nullptr};
  };
  return factory;
}

}  // namespace kindred::plugins::buffer

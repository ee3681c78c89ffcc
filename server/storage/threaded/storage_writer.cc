#include "server/storage/threaded/storage_writer.h"

#include <algorithm>
#include <utility>
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {

namespace {

/// The temporary key that is written to test whether the engine has recovered from an error. It
/// sorts after all live data.
constexpr std::string_view kProbeKey = "\x7d probe";
constexpr size_t kProbeBytes = 64 << 10;
// A batch buffer larger than this is freed instead of reused.
constexpr size_t kRetainedBatchBytes = 1 << 20;
constexpr std::chrono::milliseconds kBackoffFirst{100};
constexpr std::chrono::milliseconds kBackoffMax{5000};
constexpr std::chrono::seconds kCollectorBackoff{1};
// The probe backoff resets after the engine has been healthy for this long.
constexpr std::chrono::seconds kBackoffResetAfter{30};

/// Returns true if the error indicates a storage failure, as opposed to an invalid batch.
bool is_fault(plugins::StatusCode code) {
  return code == plugins::StatusCode::kIoError || code == plugins::StatusCode::kNoSpace ||
         code == plugins::StatusCode::kReadOnly || code == plugins::StatusCode::kCorruption;
}

plugins::Durability engine_durability(Durability durability) {
  switch (durability) {
    case Durability::kMemory:
      return plugins::Durability::kNone;
    case Durability::kLogged:
      return plugins::Durability::kAsync;
    case Durability::kSynced:
      return plugins::Durability::kGroup;
  }
  return plugins::Durability::kGroup;
}

}  // namespace

StorageWriter::StorageWriter(plugins::Engine& engine, StorageReaders& readers,
                             StorageResults& results, bool probes, HeldWrites* held)
    : engine_(engine),
      readers_(readers),
      results_(results),
      probes_(probes),
      held_(held),
      is_unwritable_since_start_(held != nullptr),
      probe_at_(held != nullptr ? std::optional(Clock::now()) : std::nullopt),
      writer_([this] { write_loop(); }) {}

void StorageWriter::submit_large(const GroupedWrite* large) {
  if (!large_writer_) {
    large_writer_.emplace();
  }
  large_writer_->post([this, large] { write_large(*large); });
}

void StorageWriter::submit(WriteGroup* group) {
  {
    const std::lock_guard lock(mutex_);
    groups_.push_back(group);
  }
  ready_.notify_one();
}

void StorageWriter::stop() {
  if (writer_.joinable()) {
    {
      const std::lock_guard lock(mutex_);
      is_stopping_ = true;
    }
    ready_.notify_one();
    writer_.join();
    collecting_thread_.reset();
  }
}

void StorageWriter::write_loop() {
  std::vector<WriteGroup*> groups;
  std::vector<LargeDone> large;
  while (true) {
    {
      std::unique_lock lock(mutex_);
      const auto is_ready = [this] {
        return is_stopping_ || !groups_.empty() || !large_done_.empty();
      };
      if (probe_at_) {
        ready_.wait_until(lock, *probe_at_, is_ready);
      } else {
        ready_.wait(lock, is_ready);
      }
      if (groups_.empty() && large_done_.empty() && is_stopping_) {
        return;
      }
      groups.swap(groups_);
      large.swap(large_done_);
      is_writing_ = true;
    }
    for (const LargeDone& done : large) {
      done.write != nullptr ? publish_large_result(*done.write, done.status)
                            : record_write_error(done.status);
    }
    large.clear();
    for (WriteGroup* group : groups) {
      apply(group);
    }
    groups.clear();
    if (probe_at_ && Clock::now() >= *probe_at_) {
      probe();
    }
    {
      const std::lock_guard lock(mutex_);
      is_writing_ = false;
    }
    idle_.notify_all();
  }
}

void StorageWriter::collect(PageCollector& collector) {
  if ((held_ != nullptr && held_->is_held()) || is_collecting_.exchange(true)) {
    return;
  }
  if (!collecting_thread_) {
    collecting_thread_.emplace();
  }
  collecting_thread_->post([this, &collector] {
    run_round(collector);
    is_collecting_ = false;
  });
}

// The collector also runs while the engine rejects writes, because it may free the missing space.
void StorageWriter::run_round(PageCollector& collector) {
  if (Clock::now() < collect_at_) {
    return;
  }
  collector.begin_round();
  while (!collector.is_round_done() && !is_stopping_) {
    if (plugins::Status status = collector.erase_some(); !status.ok()) {
      collect_at_ = Clock::now() + kCollectorBackoff;
      report_to_writer(nullptr, std::move(status));
    }
    std::this_thread::yield();
  }
}

void StorageWriter::finish_groups() {
  std::unique_lock lock(mutex_);
  idle_.wait(lock, [this] { return groups_.empty() && large_done_.empty() && !is_writing_; });
}

// Applies `batch_` to the engine. If the disk was unwritable at startup, the node's startup
// metadata must be saved first, and the write fails if that is still impossible.
plugins::Status StorageWriter::write(plugins::Durability durability) {
  plugins::Status status = held_ != nullptr ? held_->try_release() : plugins::Status();
  return status.ok() ? engine_.apply(batch_, durability) : status;
}

bool StorageWriter::may_probe() const {
  return probes_.load(std::memory_order_relaxed) || is_unwritable_since_start_;
}

void StorageWriter::record_write_error(const plugins::Status& status) {
  if (!is_fault(status.code)) {
    return;
  }
  if (!probe_at_ && may_probe()) {
    const bool is_new = Clock::now() > recovered_at_ + kBackoffResetAfter;
    backoff_ = is_new ? kBackoffFirst : std::max(backoff_, kBackoffFirst);
    probe_at_ = Clock::now() + backoff_;
  }
  if (status.code != fault_) {
    fault_ = status.code;
    StorageResult result;
    result.kind = StorageResult::Kind::kProbe;
    result.status = status;
    results_.publish(std::move(result));
  }
}

// Tests whether the engine has recovered from an error. It writes a temporary key, syncs it to disk
// if the engine supports that, and deletes it again.
void StorageWriter::probe() {
  if (!may_probe()) {
    probe_at_.reset();
    return;
  }
  batch_.clear();
  batch_.put(kProbeKey, std::string(kProbeBytes, '\0'));
  const bool can_sync = engine_.capabilities().can_sync;
  plugins::Status status =
      write(can_sync ? plugins::Durability::kGroup : plugins::Durability::kAsync);
  if (status.ok()) {
    batch_.clear();
    batch_.remove(kProbeKey);
    status = write(plugins::Durability::kAsync);
  }
  if (!status.ok()) {
    backoff_ = std::min(backoff_ * 2, kBackoffMax);
    probe_at_ = Clock::now() + backoff_;
    return record_write_error(status);
  }
  recovered_at_ = Clock::now();
  is_unwritable_since_start_ = false;
  probe_at_.reset();
  fault_ = plugins::StatusCode::kOk;
  StorageResult result;
  result.kind = StorageResult::Kind::kProbe;
  result.ok = true;
  results_.publish(std::move(result));
}

// Writes the group with the highest durability that any of its writes requests. If one of its
// batches fails, all its writes count as failed.
void StorageWriter::apply(WriteGroup* group) {
  Durability durability = group->needs_log ? Durability::kLogged : Durability::kMemory;
  for (size_t i = 0; i < group->size(); ++i) {
    durability = std::max(durability, (*group)[i].durability);
  }
  plugins::Status status;
  for (size_t next = 0; status.ok() && next < group->size();) {
    next = build_batch(*group, next);
    status = batch_.empty() ? plugins::Status() : write(engine_durability(durability));
  }
  if (batch_.payload_bytes() > kRetainedBatchBytes) {
    batch_ = plugins::WriteBatch();
  }
  StorageResult result;
  result.ok = status.ok();
  if (!result.ok) {
    record_write_error(status);  // Report the storage error before the failed writes.
  }
  for (size_t i = 0; i < group->size(); ++i) {
    if (!result.ok || (*group)[i].is_cancelled) {
      result.current.push_back(look_up((*group)[i].stored_key));
    }
  }
  // Move the range reads out of the group first, because the worker may reuse the group as soon as
  // the result is published.
  std::vector<PendingRangeRead> ranges = std::move(group->ranges);
  results_.publish(std::move(result));
  readers_.queue_range_reads(&ranges);
}

// Runs on the large-record thread. The result goes through the main writer thread, which owns the
// error state.
void StorageWriter::write_large(const GroupedWrite& write) {
  plugins::Status status = held_ != nullptr ? held_->try_release() : plugins::Status();
  if (status.ok()) {
    const plugins::Durability durability = engine_durability(write.durability);
    status =
        write.pages != nullptr
            ? write_paged(engine_, write.stored_key, write.record.bytes(), *write.pages, durability)
            : engine_.put(write.stored_key, write.encoded().bytes(), durability);
  }
  report_to_writer(&write, std::move(status));
}

void StorageWriter::report_to_writer(const GroupedWrite* write, plugins::Status status) {
  {
    const std::lock_guard lock(mutex_);
    large_done_.push_back({write, std::move(status)});
  }
  ready_.notify_one();
}

void StorageWriter::publish_large_result(const GroupedWrite& write, const plugins::Status& status) {
  StorageResult result;
  result.kind = StorageResult::Kind::kLarge;
  result.large = &write;
  result.ok = status.ok();
  if (!result.ok) {
    record_write_error(status);  // Report the storage error before the failed write.
    result.current.push_back(look_up(write.stored_key));
  }
  results_.publish(std::move(result));
}

// Fills `batch_` from the write `first` onwards, and returns the index at which the next batch
// starts.
size_t StorageWriter::build_batch(const WriteGroup& group, size_t first) {
  batch_.clear();
  size_t i = first;
  for (; i < group.size() && (i == first || !group[i - 1].ends_batch); ++i) {
    const GroupedWrite& write = group[i];
    if (write.is_cancelled) {
      continue;
    }
    if (write.pages != nullptr) {
      add_pages(write.stored_key, *write.pages, &batch_);
    }
    if (write.record.size() > 0) {
      batch_.put(write.stored_key, write.record.bytes());
      continue;
    }
    std::string damaged;
    if (write.is_quarantine && engine_.get(write.stored_key, &damaged).ok()) {
      batch_.put(quarantine_key(write.stored_key), damaged);
    }
    batch_.remove(write.stored_key);
  }
  return i;
}

CurrentRecord StorageWriter::look_up(std::string_view stored_key) {
  CurrentRecord current;
  const plugins::Status status = engine_.get(stored_key, &current.record);
  current.found = status.ok();
  current.known = status.ok() || status.not_found();
  return current;
}

}  // namespace kindred::storage

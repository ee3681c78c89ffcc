#include "server/storage/storage_threads.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "protocol/record/collection_record.h"
#include "replication/types/collection.h"
#include "server/storage/large_writer.h"

namespace kindred {

namespace {

/// The temporary key that is written to test whether the engine has recovered from an error. It
/// sorts after all live data.
constexpr std::string_view kProbeKey = "\x7d probe";
constexpr size_t kProbeBytes = 64 << 10;
// A batch buffer larger than this is freed instead of reused.
constexpr size_t kRetainedBatchBytes = 1 << 20;
constexpr std::chrono::milliseconds kBackoffFirst{100};
constexpr std::chrono::milliseconds kBackoffMax{5000};
constexpr std::chrono::milliseconds kLongRead{5};
/// An idle writer removes this many elements of deleted collections after each kSweepPause.
constexpr size_t kSweptWhenIdle = 1024;
constexpr std::chrono::milliseconds kSweepPause{10};
constexpr size_t kReadersMax = 8;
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

StorageThreads::StorageThreads(plugins::Engine& engine, unsigned readers,
                               std::function<void()> wake, bool probes, HeldWrites* held)
    : engine_(engine),
      wake_(std::move(wake)),
      probes_(probes),
      held_(held),
      is_waited_for_(held != nullptr),
      probe_at_(held != nullptr ? std::optional(Clock::now()) : std::nullopt),
      writer_([this] { write_loop(); }) {
  for (unsigned i = 0; i < readers; ++i) {
    readers_.emplace_back([this] { read_loop(); });
  }
}

StorageThreads::~StorageThreads() {
  stop();
}

void StorageThreads::set_partitions(const KeyPartitions& partitions) {
  const std::lock_guard lock(read_mutex_);
  partitions_ = partitions;
}

// A large record can occupy a reader for seconds. If all readers are stuck, start another so that
// small reads do not wait.
void StorageThreads::submit(std::vector<StorageRead>* loads) {
  bool are_all_held_up = false;
  {
    const std::lock_guard lock(read_mutex_);
    std::move(loads->begin(), loads->end(), std::back_inserter(reads_));
    are_all_held_up = !stopping_reads_ && busy_readers_ == readers_.size() &&
                      Clock::now() > read_begun_ + kLongRead;
  }
  if (are_all_held_up && readers_.size() < kReadersMax) {
    readers_.emplace_back([this] { read_loop(); });
  }
  loads->clear();
  read_ready_.notify_all();
}

void StorageThreads::submit(WriteGroup* group) {
  {
    const std::lock_guard lock(write_mutex_);
    groups_.push_back(group);
  }
  write_ready_.notify_one();
}

void StorageThreads::take_results(std::vector<StorageResult>* results) {
  results->clear();
  const std::lock_guard lock(result_mutex_);
  results->swap(results_);
}

void StorageThreads::stop() {
  if (writer_.joinable()) {
    {
      const std::lock_guard lock(write_mutex_);
      stopping_writes_ = true;
    }
    write_ready_.notify_one();
    writer_.join();
  }
  {
    const std::lock_guard lock(read_mutex_);
    stopping_reads_ = true;
  }
  read_ready_.notify_all();
  for (std::thread& reader : readers_) {
    reader.join();
  }
  readers_.clear();
}

void StorageThreads::write_loop() {
  std::vector<WriteGroup*> groups;
  std::vector<LargeDone> large;
  while (true) {
    {
      std::unique_lock lock(write_mutex_);
      const auto is_ready = [this] {
        return stopping_writes_ || !groups_.empty() || !large_done_.empty();
      };
      if (probe_at_) {
        write_ready_.wait_until(lock, *probe_at_, is_ready);
      } else if (has_to_sweep()) {
        write_ready_.wait_for(lock, kSweepPause, is_ready);
      } else {
        write_ready_.wait(lock, is_ready);
      }
      if (groups_.empty() && large_done_.empty() && stopping_writes_) {
        return;
      }
      groups.swap(groups_);
      large.swap(large_done_);
      is_writing_ = true;
    }
    if (groups.empty() && large.empty() && has_to_sweep()) {
      split_->sweep(kSweptWhenIdle);
    }
    for (const LargeDone& done : large) {
      publish_large_result(*done.write, done.status);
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
      const std::lock_guard lock(write_mutex_);
      is_writing_ = false;
    }
    write_idle_.notify_all();
  }
}

bool StorageThreads::has_to_sweep() const {
  return split_ != nullptr && split_->has_garbage() && fault_ == plugins::StatusCode::kOk &&
         !is_waited_for_;
}

void StorageThreads::finish_groups() {
  std::unique_lock lock(write_mutex_);
  write_idle_.wait(lock, [this] { return groups_.empty() && large_done_.empty() && !is_writing_; });
}

// Applies `batch_` to the engine. If the disk was unwritable at startup, the node's startup
// metadata must be saved first, and the write fails if that is still impossible.
plugins::Status StorageThreads::write(plugins::Durability durability) {
  plugins::Status status = held_ != nullptr ? held_->try_release() : plugins::Status();
  return status.ok() ? engine_.apply(batch_, durability) : status;
}

bool StorageThreads::may_probe() const {
  return probes_.load(std::memory_order_relaxed) || is_waited_for_;
}

void StorageThreads::note_refusal(const plugins::Status& status) {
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
    std::vector<StorageResult> results(1);
    results.front().kind = StorageResult::Kind::kProbe;
    results.front().status = status;
    publish(&results);
  }
}

// Tests whether the engine has recovered from an error. It writes a temporary key, syncs it to disk
// if the engine supports that, and deletes it again.
void StorageThreads::probe() {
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
    return note_refusal(status);
  }
  recovered_at_ = Clock::now();
  is_waited_for_ = false;
  probe_at_.reset();
  fault_ = plugins::StatusCode::kOk;
  std::vector<StorageResult> results(1);
  results.front().kind = StorageResult::Kind::kProbe;
  results.front().ok = true;
  publish(&results);
}

// Writes the group as one batch, with the highest durability that any of its writes requests.
void StorageThreads::apply(WriteGroup* group) {
  Durability durability = Durability::kMemory;
  for (size_t i = 0; i < group->size(); ++i) {
    durability = std::max(durability, (*group)[i].durability);
  }
  gather(*group);
  const plugins::Status status =
      batch_.empty() ? plugins::Status() : write(engine_durability(durability));
  if (batch_.payload_bytes() > kRetainedBatchBytes) {
    batch_ = plugins::WriteBatch();
  }
  std::vector<StorageResult> results(1);
  StorageResult& result = results.front();
  result.ok = status.ok();
  if (!result.ok) {
    note_refusal(status);  // Report the storage error before the failed writes.
    for (size_t i = 0; i < group->size(); ++i) {
      const GroupedWrite& refused = (*group)[i];
      result.shown.push_back(refused.is_change ? CurrentRecord() : look_up(refused.stored_key));
    }
  }
  // Move the range reads out of the group first, because the worker may reuse the group as soon as
  // the result is published.
  std::vector<PendingRangeRead> ranges = std::move(group->ranges);
  publish(&results);
  queue_range_reads(&ranges);
}

// Runs on the large-record thread. The result goes through the main writer thread, which owns the
// error state.
void StorageThreads::write_large(const GroupedWrite& write) {
  plugins::Status status = held_ != nullptr ? held_->try_release() : plugins::Status();
  if (status.ok()) {
    const std::string changed = write.is_change ? change_key(write.stored_key) : std::string();
    status = engine_.put(write.is_change ? changed : write.stored_key, write.encoded().bytes(),
                         engine_durability(write.durability));
  }
  {
    const std::lock_guard lock(write_mutex_);
    large_done_.push_back({&write, std::move(status)});
  }
  write_ready_.notify_one();
}

void StorageThreads::publish_large_result(const GroupedWrite& write,
                                          const plugins::Status& status) {
  std::vector<StorageResult> results(1);
  StorageResult& result = results.front();
  result.kind = StorageResult::Kind::kLarge;
  result.large = &write;
  result.ok = status.ok();
  if (!result.ok) {
    note_refusal(status);  // Report the storage error before the failed write.
    result.shown.push_back(look_up(write.stored_key));
  }
  publish(&results);
}

// Builds batch_ from the group's writes.
void StorageThreads::gather(const WriteGroup& group) {
  batch_.clear();
  for (size_t i = 0; i < group.size(); ++i) {
    const GroupedWrite& write = group[i];
    if (write.is_cancelled) {
      continue;
    }
    if (write.is_change) {
      batch_.put(change_key(write.stored_key), write.record.bytes());
      continue;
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
}

void StorageThreads::queue_range_reads(std::vector<PendingRangeRead>* ranges) {
  if (ranges->empty()) {
    return;
  }
  {
    const std::lock_guard lock(read_mutex_);
    for (PendingRangeRead& asked : *ranges) {
      StorageRead& read = reads_.emplace_back();
      read.token = asked.token;
      read.range.push_back(std::move(asked.read));
    }
  }
  read_ready_.notify_all();
}

CurrentRecord StorageThreads::look_up(std::string_view stored_key) {
  CurrentRecord shown;
  const plugins::Status status = engine_.get(stored_key, &shown.record);
  shown.found = status.ok();
  shown.known = status.ok() || status.not_found();
  return shown;
}

void StorageThreads::publish(std::vector<StorageResult>* results) {
  if (results->empty()) {
    return;
  }
  bool first = false;
  {
    const std::lock_guard lock(result_mutex_);
    first = results_.empty();
    std::move(results->begin(), results->end(), std::back_inserter(results_));
  }
  if (first) {
    wake_();
  }
}

void StorageThreads::read_loop() {
  std::vector<StorageResult> results;
  while (true) {
    StorageRead asked;
    {
      std::unique_lock lock(read_mutex_);
      read_ready_.wait(lock, [this] { return stopping_reads_ || !reads_.empty(); });
      if (reads_.empty()) {
        return;
      }
      asked = std::move(reads_.front());
      reads_.pop_front();
      read_begun_ = Clock::now();
      ++busy_readers_;
    }
    results.clear();
    std::optional<StorageResult> result = read(asked);
    if (result) {
      results.push_back(std::move(*result));
      publish(&results);
    }
    const std::lock_guard lock(read_mutex_);
    --busy_readers_;
    if (!result) {
      reads_.push_back(std::move(asked));
    }
  }
}

std::optional<StorageResult> StorageThreads::read(StorageRead& asked) {
  StorageResult result;
  result.token = asked.token;
  if (!asked.range.empty()) {
    KeyPartitions partitions;
    {
      const std::lock_guard lock(read_mutex_);
      partitions = partitions_;
    }
    if (!asked.range.front().advance(engine_, partitions)) {
      return std::nullopt;
    }
    result.kind = StorageResult::Kind::kRange;
    result.content = asked.range.front().take_content();
    result.content.check_large();
    result.ok = result.content.status.ok();
    result.status = result.content.status;
    return result;
  }
  result.kind = StorageResult::Kind::kLoad;
  result.stored_key = std::move(asked.stored_key);
  uint64_t elements = 0;
  result.status = split_ != nullptr
                      ? split_->get_unless_huge(result.stored_key, &result.record, &elements)
                      : engine_.get(result.stored_key, &result.record);
  if (elements != 0) {
    read_huge(elements, &result);
  }
  result.found = result.status.ok();
  result.ok = result.found || result.status.not_found();
  KeyRef key;
  key.hash = asked.key_hash;
  if (result.found && result.record.size() >= kLargeValueBytes &&
      verify_large_record(key, result.record)) {
    result.checked = {key.hash, Value::adopted(std::exchange(result.record, {}))};
  }
  return result;
}

// Loads a huge collection and builds its in-memory indexes on this reader thread. Building them on
// the worker thread would block it for seconds.
void StorageThreads::read_huge(uint64_t elements, StorageResult* result) {
  std::vector<StorageResult> results(1);
  results.front().kind = StorageResult::Kind::kLongLoad;
  results.front().stored_key = result->stored_key;
  results.front().elements = result->elements = elements;
  publish(&results);
  State state;
  result->status = split_->get_state(result->stored_key, &result->record, &state);
  if (Collection::suits(state, kManyElements)) {
    result->huge = std::make_shared<const Collection>(state);
  } else if (!state.never_written()) {
    encode_record(key_with_hash(result->stored_key), state, &result->record);
  }
}

}  // namespace kindred

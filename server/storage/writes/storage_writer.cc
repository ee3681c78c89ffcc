#include "server/storage/writes/storage_writer.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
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

/// The engine batches of one large write. A new file of pages is divided into several, with the
/// head in the last one, so that a crash leaves the key with either its old or its new contents.
struct LargeBatches {
  /// Builds the next batch. An in-memory engine can keep a large value without copying it only if
  /// the value has a memory block to itself, whereas a record from a transaction, for example,
  /// shares its block with others. If `unshares` is set, such a record is therefore copied here, so
  /// that the copy does not stall the worker.
  void build_next(const GroupedWrite& write, bool unshares) {
    batch.clear();
    borrowed.clear();
    is_first = next_page == 0;
    if (write.pages != nullptr) {
      const size_t bytes_max = write.pages->is_new_file ? kPageBatchBytes : SIZE_MAX;
      next_page =
          add_pages(write.stored_key, *write.pages, &batch, next_page, bytes_max, &borrowed);
    }
    is_last = write.pages == nullptr || next_page == write.pages->pages.size();
    if (is_last) {
      const Value record = write.encoded();
      borrowed.push_back(unshares ? record::copy_of_record(record.bytes()) : record);
      batch.put_borrowed(write.stored_key, borrowed.back().bytes());
    }
  }

  plugins::WriteBatch batch;
  std::vector<Value> borrowed;  // Owns the values that `batch` has not copied.
  size_t next_page = 0;
  bool is_first = true;
  bool is_last = false;
};

}  // namespace

StoredRecord read_stored(plugins::Engine& engine, std::string_view stored_key) {
  StoredRecord stored;
  plugins::PinnedValue pinned;
  if (engine.capabilities().nonblocking &&
      engine.try_get(stored_key, &pinned) == plugins::TryGet::kFound) {
    // If the engine still shares the buffer that this node gave it, the bytes are valid.
    stored.bytes = Value::traced(pinned.view());
    stored.is_verified = stored.bytes.is_owned();
    stored.bytes.own();
    return stored;
  }
  std::string bytes;
  if (plugins::Status status = engine.get(stored_key, &bytes); status.ok()) {
    stored.bytes = Value::taken(std::move(bytes));
  } else if (!status.not_found()) {
    stored.status = std::move(status);
  }
  return stored;
}

StorageWriter::StorageWriter(plugins::Engine& engine, StoreExecutor& executor,
                             PageCollector& collector, bool probes, HeldWrites* held,
                             StatusChanged status_changed)
    : engine_(engine),
      executor_(executor),
      collector_(collector),
      held_(held),
      status_changed_(std::move(status_changed)),
      probes_(probes),
      is_unwritable_since_start_(held != nullptr) {
  if (is_unwritable_since_start_ && !executor_.is_inline()) {
    schedule_probe({});
  }
}

// Makes one engine write. If the disk was unwritable at startup, the node's startup metadata must
// be saved first, and the write fails if that is still impossible.
template <typename Attempt>
plugins::Status StorageWriter::write_by(const Attempt& attempt) {
  if (held_ != nullptr) [[unlikely]] {
    if (plugins::Status status = held_->try_release(); !status.ok()) {
      return status;
    }
  }
  plugins::Status status = attempt();
  while (!status.ok() && frees_space(status)) {
    status = attempt();
  }
  return status;
}

plugins::Status StorageWriter::apply(const plugins::WriteBatch& batch,
                                     plugins::Durability durability) {
  // A write on the event loop asks for no sync, and always uses the engine's log.
  const auto used = executor_.is_inline() ? plugins::Durability::kAsync : durability;
  return write_by([&] { return engine_.apply(batch, used); });
}

/// If `status` says that a non-blocking engine is full, erases garbage. Returns true if there was
/// any. The collector of another engine runs on a thread of its own, so it cannot be used here.
bool StorageWriter::frees_space(const plugins::Status& status) {
  if (!executor_.is_inline() || status.code != plugins::StatusCode::kNoSpace ||
      !collector_.has_work()) {
    return false;
  }
  const uint64_t before = collector_.erased_files();
  collector_.begin_round();
  while (!collector_.is_round_done()) {
    if (!collector_.erase_some().ok()) {
      return false;
    }
  }
  return collector_.erased_files() != before;
}

bool StorageWriter::write_now(const GroupedWrite& write) {
  KINDRED_ASSERT(executor_.is_inline() && write.unencoded == nullptr,
                 "Only an encoded write to a non-blocking engine is applied by the worker.");
  if (write.pages == nullptr && write.record.size() > 0) [[likely]] {
    const auto put = [&] {
      return engine_.put(write.stored_key, write.record.bytes(), plugins::Durability::kAsync);
    };
    return write_by(put).ok();
  }
  add_to_batch(write);
  return apply_batch(plugins::Durability::kAsync).ok();
}

void StorageWriter::add_to_batch(const GroupedWrite& write) {
  if (write.pages != nullptr) {
    add_pages(write.stored_key, *write.pages, &batch_);
  }
  if (write.record.size() > 0) {
    return batch_.put(write.stored_key, write.record.bytes());
  }
  std::string damaged;
  if (write.is_quarantine && engine_.get(write.stored_key, &damaged).ok()) {
    batch_.put(quarantine_key(write.stored_key), damaged);
  }
  batch_.remove(write.stored_key);
}

// Applies `batch_` and empties it.
plugins::Status StorageWriter::apply_batch(plugins::Durability durability) {
  plugins::Status status = batch_.empty() ? plugins::Status() : apply(batch_, durability);
  if (batch_.payload_bytes() > kRetainedBatchBytes) {
    batch_ = plugins::WriteBatch();
  }
  batch_.clear();
  return status;
}

void StorageWriter::submit(const WriteGroup& group, Done done) {
  executor_.write([this, &group, then = std::move(done)] {
    executor_.complete(std::bind_front(then, write_group(group)));
  });
}

// Writes the group with the highest durability that any of its writes requests. If one of its
// batches fails, all its writes count as failed.
StorageWriter::Refusals StorageWriter::write_group(const WriteGroup& group) {
  Durability durability = group.needs_log ? Durability::kLogged : Durability::kMemory;
  for (size_t i = 0; i < group.size(); ++i) {
    durability = std::max(durability, group[i].durability);
  }
  plugins::Status status;
  for (size_t i = 0; status.ok() && i < group.size(); ++i) {
    if (!group[i].is_cancelled) {
      add_to_batch(group[i]);
    }
    if (group[i].ends_batch || i + 1 == group.size()) {
      status = apply_batch(engine_durability(durability));
    }
  }
  record_write_error(status);  // Report the storage error before the failed writes.
  Refusals refusals;
  for (size_t i = 0; i < group.size(); ++i) {
    if (!status.ok() || group[i].is_cancelled) {
      refusals.emplace(i, read_stored(engine_, group[i].stored_key));
    }
  }
  return refusals;
}

void StorageWriter::submit_large(const GroupedWrite& write, Done done) {
  KINDRED_ASSERT(write.durability >= Durability::kLogged,
                 "Without the engine's log, a crash could separate a head from its pages.");
  const auto large = std::make_shared<LargeBatches>();
  const auto build = [this, large, &write] { large->build_next(write, executor_.is_inline()); };
  executor_.write_large(build, [this, large, &write, then = std::move(done)] {
    // The head must not reach the disk before the earlier batches.
    plugins::Status status =
        large->is_last && !large->is_first ? sync_if_possible(engine_) : plugins::Status();
    if (status.ok()) {
      status = apply(large->batch, large->is_last ? engine_durability(write.durability)
                                                  : plugins::Durability::kAsync);
    }
    if (!status.ok()) {
      // The failure goes through the writer, which owns the error state.
      executor_.write([this, &write, status, then] {
        record_write_error(status);
        const Refusals refusals = {{0, read_stored(engine_, write.stored_key)}};
        executor_.complete(std::bind_front(then, refusals));
      });
    } else if (large->is_last) {
      executor_.complete(std::bind_front(then, Refusals()));
    }
    return !status.ok() || large->is_last;
  });
}

void StorageWriter::collect() {
  if ((held_ == nullptr || !held_->is_held()) && !is_collecting_.exchange(true)) {
    executor_.clean_up([this] { return collect_some(); });
  }
}

// Begins or continues a round, and returns true when it has ended. The collector also runs while
// the engine rejects writes, because it may free the missing space.
bool StorageWriter::collect_some() {
  if (Clock::now() >= collect_at_) {
    collector_.begin_round();
  }
  if (!collector_.is_round_done()) {
    if (const plugins::Status status = collector_.erase_some(); !status.ok()) {
      collect_at_ = Clock::now() + kCollectorBackoff;
      executor_.write([this, status] { record_write_error(status); });
    }
  }
  const bool has_ended = collector_.is_round_done();
  is_collecting_ = !has_ended;
  return has_ended;
}

void StorageWriter::record_write_error(const plugins::Status& status) {
  if (!is_fault(status.code) || executor_.is_inline()) {
    return;
  }
  if (!is_probing_ && may_probe()) {
    const bool is_new = Clock::now() > recovered_at_ + kBackoffResetAfter;
    schedule_probe(is_new ? kBackoffFirst : std::max(backoff_, kBackoffFirst));
  }
  if (status.code != fault_) {
    report_status(status);
  }
}

void StorageWriter::report_status(const plugins::Status& status) {
  fault_ = status.code;
  executor_.complete(std::bind_front(status_changed_, status));
}

bool StorageWriter::may_probe() const {
  return probes_.load(std::memory_order_relaxed) || is_unwritable_since_start_;
}

void StorageWriter::schedule_probe(std::chrono::milliseconds backoff) {
  is_probing_ = true;
  backoff_ = backoff;
  executor_.write_at(Clock::now() + backoff, [this] { probe(); });
}

// Tests whether the engine has recovered from an error. It writes a temporary key, syncs it to disk
// if the engine supports that, and deletes it again.
void StorageWriter::probe() {
  is_probing_ = false;
  if (!may_probe()) {
    return;
  }
  batch_.put(kProbeKey, std::string(kProbeBytes, '\0'));
  plugins::Status status = apply_batch(strongest_durability(engine_));
  if (status.ok()) {
    batch_.remove(kProbeKey);
    status = apply_batch(plugins::Durability::kAsync);
  }
  if (!status.ok()) {
    schedule_probe(std::clamp(backoff_ * 2, kBackoffFirst, kBackoffMax));
    return record_write_error(status);
  }
  recovered_at_ = Clock::now();
  is_unwritable_since_start_ = false;
  report_status(status);
}

}  // namespace kindred::storage

#include "server/storage/threaded/threaded_store.h"

#include <utility>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/base/assert.h"
#include "replication/core/op_table.h"
#include "replication/types/collections/collection.h"

namespace kindred::storage {

namespace {

/// A checkpoint begins when writes have been dirty for this long, or none has arrived for a while.
constexpr uint64_t kCheckpointIntervalMs = 5000;
constexpr uint64_t kCheckpointIdleMs = 100;
/// A smaller record goes into the next group commit, which costs less than keeping it dirty.
constexpr size_t kDirtyBytesMin = 512;
/// A checkpoint adds about this many bytes to each group commit, so that it barely delays clients.
constexpr size_t kCheckpointStepBytes = 256 << 10;

// Decodes a record. An empty record decodes as a key that was never written.
LoadStatus read_record(const KeyRef& key, std::string_view record, State* state) {
  return record::decode_record(key, record, state) ? LoadStatus::kLoaded : LoadStatus::kCorrupt;
}

StorageFault fault_of(plugins::StatusCode code) {
  switch (code) {
    case plugins::StatusCode::kOk:
      return StorageFault::kNone;
    case plugins::StatusCode::kNoSpace:
      return StorageFault::kFull;
    case plugins::StatusCode::kReadOnly:
      return StorageFault::kReadOnly;
    default:
      return StorageFault::kFailing;
  }
}

bool is_deferrable(const KeyRef& key, const GroupedWrite& write) {
  return key.hint_for == kLogRecords
             ? write.record.size() == 0 && write.unencoded == nullptr
             : core::TableId::kind_of(write.token) == core::IdKind::kLogApply;
}

}  // namespace

ThreadedStore::ThreadedStore(plugins::Engine& engine, unsigned readers, std::function<void()> wake,
                             bool probes, HeldWrites* held)
    : StateStore(engine),
      engine_(engine),
      can_try_get_(engine.capabilities().try_get),
      result_queue_(std::move(wake)),
      readers_(engine, readers, result_queue_),
      writer_(engine, readers_, result_queue_, probes, held) {}

LoadStatus ThreadedStore::try_load(const KeyRef& key, State* state) {
  record::encode_stored_key(key, &stored_key_);
  if (const GroupedWrite* write = find_pending_write(stored_key_); write != nullptr) {
    return write->blocks_loads || write->is_cancelled ? LoadStatus::kPending
                                                      : read_pending_write(key, *write, state);
  }
  if (!loading_.empty() && loading_.contains(stored_key_)) [[unlikely]] {
    return LoadStatus::kPending;  // Queue behind earlier loads of this key to preserve their order.
  }
  if (absent_.contains(key.hash, stored_key_)) {
    state->clear();
    return LoadStatus::kLoaded;
  }
  switch (engine_.try_get(stored_key_, &pinned_)) {
    case plugins::TryGet::kFound:
      if (pinned_.view().size() >= kBackgroundBytesMin) [[unlikely]] {
        pinned_.reset();
        // The record is too large to verify and copy on the worker thread. Return kPending, so that
        // a reader thread loads it.
        break;
      }
      return read_record(key, pinned_.view(), state);
    case plugins::TryGet::kNotFound:
      absent_.add(key.hash, stored_key_);
      state->clear();
      return LoadStatus::kLoaded;
    case plugins::TryGet::kWouldBlock:
      break;
  }
  return LoadStatus::kPending;
}

/// Decodes a record that this node has already encoded or verified. Large records skip the
/// checksum.
LoadStatus ThreadedStore::decode_trusted(const KeyRef& key, const Value& record, State* state) {
  if (record.size() < kLargeValueBytes || !record.is_owned()) [[likely]] {
    return read_record(key, record.bytes(), state);
  }
  large_records_.add(record::CheckedRecord{key.hash, record});
  return large_records_.decode(key, record.bytes(), state) ? LoadStatus::kLoaded
                                                           : LoadStatus::kCorrupt;
}

LoadStatus ThreadedStore::read_pending_write(const KeyRef& key, const GroupedWrite& write,
                                             State* state) {
  if (write.unencoded == nullptr) [[likely]] {
    return decode_trusted(key, write.record, state);
  }
  *state = write.unencoded->state;
  return LoadStatus::kLoaded;
}

void ThreadedStore::queue_engine_read(std::string stored_key) {
  Loading& loading = loading_.at(stored_key);
  if (const GroupedWrite* write = find_pending_write(stored_key); write != nullptr) {
    // Keep a copy of the pending write as the result of this load. The engine read may return the
    // older record, and the write may have left the queue by the time that result arrives.
    loading.is_superseded = true;
    loading.record = write->encoded();
    loading.record.own();
  }
  StorageRead& read = loads_.emplace_back();
  read.key_hash = loading.hash;
  read.stored_key = std::move(stored_key);
}

const GroupedWrite* ThreadedStore::find_pending_write(std::string_view stored_key) const {
  if (const DirtyRecords::Record* dirty = dirty_.find(stored_key); dirty != nullptr) {
    return &dirty->write;
  }
  if (!large_.empty()) [[unlikely]] {
    if (const GroupedWrite* newest = large_.find(stored_key); newest != nullptr) {
      return newest;
    }
  }
  const GroupedWrite* newer = open_group_->find(stored_key);
  return newer != nullptr || !is_group_writing_ ? newer : writing_group_->find(stored_key);
}

bool ThreadedStore::is_storing(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  write_back(dirty_.take(stored_key_));
  return find_pending_write(stored_key_) != nullptr;
}

void ThreadedStore::load(const KeyRef& key, StoreToken token) {
  record::encode_stored_key(key, &stored_key_);
  Loading& loading = loading_[stored_key_];
  loading.tokens.push_back(token);
  if (loading.tokens.size() > 1) {
    return;
  }
  loading.key.assign(key.key);
  loading.hash = key.hash;
  if (has_to_wait(stored_key_)) {
    blocked_loads_.push_back(stored_key_);
  } else {
    queue_engine_read(stored_key_);
  }
}

StoreStatus ThreadedStore::store(const KeyRef& key, std::string_view record, Durability durability,
                                 StoreToken token) {
  return store_owned(key, Value::borrowed(record), durability, token);
}

StoreStatus ThreadedStore::store_owned(const KeyRef& key, Value record, Durability durability,
                                       StoreToken token) {
  GroupedWrite write;
  write.record = std::move(record);
  return enqueue_write(key, &write, durability, token);
}

StoreStatus ThreadedStore::store_unencoded(const KeyRef& key, const State& state,
                                           Durability durability, StoreToken token) {
  UnencodedRecord unencoded{KeyRef(), state};
  unencoded.key.hash = key.hash;
  GroupedWrite write;
  write.unencoded = &unencoded;
  // Make loads of the key wait until the writer thread has encoded and stored the record. A reader
  // that sends the state to a peer would otherwise have to encode it on the worker thread.
  write.blocks_loads = key.hint_for == 0;
  return enqueue_write(key, &write, durability, token);
}

StoreStatus ThreadedStore::store_paged(const KeyRef& key, std::string_view head,
                                       pages::PageWrites writes, Durability durability,
                                       StoreToken token) {
  GroupedWrite write;
  write.record = Value::borrowed(head);
  write.pages = std::make_shared<const pages::PageWrites>(std::move(writes));
  record::encode_stored_key(key, &stored_key_);
  const GroupedWrite* previous = find_pending_write(stored_key_);
  if (write.is_change() && previous != nullptr && previous->is_cancelled) {
    return StoreStatus::kFailed;
  }
  return enqueue_write(key, &write, durability, token);
}

void ThreadedStore::release_file(const KeyRef& key, pages::FileId file) {
  record::encode_stored_key(key, &stored_key_);
  write_back(dirty_.take(stored_key_));
  const GroupedWrite* write = find_pending_write(stored_key_);
  if (write == nullptr) {
    return collector_.suspect(file);
  }
  // A crash must not undo the write once the pages have been erased.
  open_group_->needs_log = true;
  released_.emplace(write->number, file);
}

StoreStatus ThreadedStore::enqueue_write(const KeyRef& key, GroupedWrite* write,
                                         Durability durability, StoreToken token) {
  record::encode_stored_key(key, &stored_key_);
  absent_.forget(key.hash);
  write->stored_key = stored_key_;
  write->durability = durability;
  write->needs_ack = durability != Durability::kMemory;
  if (!write->needs_ack && token != 0 && queue_.is_filling()) {
    write->needs_ack = true;  // Slow the writer down to the speed of the engine.
  }
  write->queued_bytes =
      stored_key_.size() + (write->unencoded != nullptr ? kLargeRecordBytes : write->bytes());
  write->token = token;
  write->is_from_peer =
      token != 0 && key.hint_for == 0 && core::TableId::kind_of(token) == core::IdKind::kReplica;

  // Without a log on disk, there is nothing to save. If checkpoints fall behind, further changes
  // are written at once, so that a full queue slows their writers down.
  const DirtyRecords::Record* dirty = dirty_.find(stored_key_);
  const bool stays_dirty =
      key.hint_for == 0 && is_deferrable(key, *write) && durability != Durability::kMemory &&
      write->queued_bytes < (write->is_change() ? dirty_bytes_max() / 4 : kLargeValueBytes) &&
      (dirty != nullptr || write->pages != nullptr || write->record.size() >= kDirtyBytesMin) &&
      dirty_.bytes() + written_back_bytes_ < 2 * dirty_bytes_max();
  // Any other write may build on the key's dirty pages. So may the readers of a replaced
  // collection.
  if (dirty != nullptr && (!stays_dirty || (dirty->file && !write->is_change()))) {
    write_back(dirty_.take(stored_key_));
  }
  if (stays_dirty) {
    dirty_.add(key.slot, *write);
    supersede_load(*write);
    idle_ms_ = 0;
    return StoreStatus::kPending;
  }
  logged_bytes_ += key.hint_for == kLogRecords ? write->queued_bytes : 0;
  is_awaited_ = is_awaited_ || !is_deferrable(key, *write);
  add(*write);
  return write->needs_ack ? StoreStatus::kPending : StoreStatus::kDone;
}

/// Dirty pages cannot be evicted, so they get only a part of the page cache.
size_t ThreadedStore::dirty_bytes_max() const {
  return std::clamp<size_t>(page_cache_->capacity() / 3, size_t{1} << 20, size_t{64} << 20);
}

void ThreadedStore::write_back(DirtyRecords::Records records) {
  for (DirtyRecords::Record& record : records) {
    GroupedWrite& write = record.write;
    write.queued_bytes = write.stored_key.size() + write.bytes();
    add(write);
    merged_tokens_.emplace(write.number, std::move(record.earlier_tokens));
    written_back_bytes_ += write.queued_bytes;
    is_awaited_ = true;
  }
}

void ThreadedStore::checkpoint() {
  dirty_.begin_checkpoint();
  logged_bytes_ = dirty_ms_ = 0;
  is_awaited_ = !open_group_->empty();
}

void ThreadedStore::age_deferred_writes() {
  is_awaited_ = !open_group_->empty();
  dirty_ms_ += kDeferMs;
  idle_ms_ += kDeferMs;
  if (!dirty_.has_due() && (dirty_ms_ >= kCheckpointIntervalMs || idle_ms_ >= kCheckpointIdleMs)) {
    checkpoint();
  }
}

void ThreadedStore::quarantine(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  write_back(dirty_.take(stored_key_));
  GroupedWrite write;
  write.stored_key = stored_key_;
  write.durability = Durability::kLogged;
  write.is_quarantine = true;
  is_awaited_ = true;
  add(write);
  release_file(key, PageCollector::kUnknownFile);
}

void ThreadedStore::add(GroupedWrite& write) {
  write.number = ++last_write_;
  queue_.add(write.queued_bytes);
  if (write.is_from_peer) {
    replica_queue_.add(write.queued_bytes);
  }
  if (large_.must_queue(write)) [[unlikely]] {
    large_.add(write);
  } else {
    open_group_->add(write);
  }
  supersede_load(write);
}

void ThreadedStore::supersede_load(const GroupedWrite& write) {
  if (loading_.empty()) {
    return;
  }
  if (const auto loading = loading_.find(std::string(write.stored_key));
      loading != loading_.end()) {
    loading->second.is_changed = write.blocks_loads;
    if (write.blocks_loads) {
      return;
    }
    loading->second.is_superseded = true;
    loading->second.record = write.encoded();
    loading->second.record.own();
  }
}

void ThreadedStore::read_range(const FetchRange& range, StoreToken token) {
  if (range.hint_for == 0 && !dirty_.empty()) {
    write_back(dirty_.take_slots(
        range.from_slot, std::min(range.last_slot, partitions_.slots_of(range.partition).last)));
  }
  if (large_.empty()) {
    open_group_->ranges.push_back({token, RangeRead(range)});
  } else {
    large_.add({token, RangeRead(range)});
  }
}

void ThreadedStore::flush() {
  large_records_.clear();
  // The logs keep their entries in memory until the checkpoint, so those count too.
  if (!dirty_.has_due() &&
      (dirty_.bytes() > dirty_bytes_max() || logged_bytes_ > queue_.batch_bytes())) {
    checkpoint();
  }
  if (dirty_.has_due() && !is_group_writing_) {
    write_back(dirty_.take_due(kCheckpointStepBytes));
  }
  // Stop postponing the queued writes if there are range reads, blocked loads or large writes,
  // because any of those may be waiting for them.
  is_awaited_ =
      is_awaited_ || !open_group_->ranges.empty() || !blocked_loads_.empty() || !large_.empty();
  if (!large_.empty()) [[unlikely]] {
    const auto is_grouped = [this](std::string_view stored_key) {
      return open_group_->find(stored_key) != nullptr ||
             (is_group_writing_ && writing_group_->find(stored_key) != nullptr);
    };
    for (const GroupedWrite* ready : large_.advance(is_grouped, open_group_.get())) {
      writer_.submit_large(ready);
    }
  }
  open_group_->end_batch_at(queue_.batch_bytes());
  is_awaited_ = is_awaited_ && !open_group_->empty();
  const bool has_writes = !is_group_writing_ && is_awaited_;
  if (!has_writes && loads_.empty()) {
    return;
  }
  if (reader_partitions_ != partitions_) {
    reader_partitions_ = partitions_;
    readers_.set_partitions(partitions_);
  }
  if (!loads_.empty()) {
    read_counts_.started += loads_.size();
    readers_.submit(&loads_);
  }
  if (has_writes) {
    open_group_.swap(writing_group_);
    is_group_writing_ = true;
    is_awaited_ = false;
    writer_.submit(writing_group_.get());
  }
}

bool ThreadedStore::deliver(StoreClient& client) {
  result_queue_.take(&results_);
  for (const StorageResult& result : results_) {
    switch (result.kind) {
      case StorageResult::Kind::kWrites:
        finish_writes(result, client);
        break;
      case StorageResult::Kind::kLarge:
        finish_large(result, client);
        break;
      case StorageResult::Kind::kLoad:
        ++read_counts_.finished;
        finish_load(result, client);
        break;
      case StorageResult::Kind::kRange:
        result.content.entries(partitions_, &large_records_, &entries_);
        if (result.status.code == plugins::StatusCode::kCorruption) {
          client.engine_damaged(result.status.text());
        }
        client.range_read(result.token, result.ok, entries_, result.content.done);
        break;
      case StorageResult::Kind::kProbe:
        report_storage_status(result.status, client);
        break;
    }
  }
  if (!blocked_loads_.empty()) [[unlikely]] {
    retry_blocked_loads(client);
  }
  queue_.publish();
  replica_queue_.publish();
  return !results_.empty();
}

void ThreadedStore::report_storage_status(const plugins::Status& status, StoreClient& client) {
  // Clear the cache of missing keys, because a write that reported failure may have created its key
  // after all.
  absent_ = {};
  client.storage_changed(fault_of(status.code), status.text());
  if (status.code == plugins::StatusCode::kCorruption) {
    client.engine_damaged(status.text());
  }
}

void ThreadedStore::finish_writes(const StorageResult& result, StoreClient& client) {
  KINDRED_ASSERT(is_group_writing_, "Only a submitted group of writes is acknowledged.");
  size_t refused = 0;
  for (size_t i = 0; i < writing_group_->size(); ++i) {
    const GroupedWrite& write = (*writing_group_)[i];
    const bool has_failed = !result.ok || write.is_cancelled;
    const bool is_last = has_failed && find_pending_write(write.stored_key) == &write;
    writing_group_->settle(i + 1);
    finish_write(write, is_last, has_failed ? &result.current[refused++] : nullptr, client);
  }
  writing_group_->clear();
  is_group_writing_ = false;
}

void ThreadedStore::finish_large(const StorageResult& result, StoreClient& client) {
  const bool is_last = !result.ok && find_pending_write(result.large->stored_key) == result.large;
  const std::list<LargeWrites::Entry> done = large_.take(result.large);
  finish_write(done.front().write, is_last, result.ok ? nullptr : &result.current.front(), client);
}

// Completes a write. `refused` is null on success, and otherwise holds the engine's current record.
void ThreadedStore::finish_write(const GroupedWrite& write, bool is_last,
                                 const CurrentRecord* refused, StoreClient& client) {
  queue_.remove(write.queued_bytes);
  if (write.is_from_peer) {
    replica_queue_.remove(write.queued_bytes);
  }
  while (const auto released = released_.extract(write.number)) {
    collector_.suspect(released.mapped());
  }
  if (refused != nullptr) {
    ++failed_writes_;
    if (write.pages != nullptr && write.pages->is_new_file) {
      collector_.suspect(write.pages->file);
    }
    if (!write.is_cancelled) {
      cancel_changes(write.stored_key);
    }
    if (!write.is_quarantine) {
      report_lost_write(write, is_last, *refused, client);
    }
  }
  if (const auto merged = merged_tokens_.extract(write.number); !merged.empty()) {
    written_back_bytes_ -= write.queued_bytes;
    for (const StoreToken token : merged.mapped()) {
      client.stored(token, refused == nullptr);
    }
  }
  if (write.needs_ack) {
    client.stored(write.token, refused == nullptr);
  }
}

// Notifies the client that the engine rejected a write. `is_last` is true if the key has no later
// pending write, in which case loads revert to `current`, the record that the engine still holds.
void ThreadedStore::report_lost_write(const GroupedWrite& write, bool is_last,
                                      const CurrentRecord& current, StoreClient& client) {
  const std::string_view current_record = current.found ? std::string_view(current.record) : "";
  if (is_last) {
    const auto loading = loading_.find(std::string(write.stored_key));
    if (loading != loading_.end()) {
      loading->second.is_superseded = current.known;
      loading->second.is_changed = loading->second.is_changed || !current.known;
      loading->second.record = Value::copied(current_record);
    }
  }
  KeyRef key;
  if (!record::decode_stored_key(write.stored_key, partitions_, &key)) {
    return;
  }
  State lost;
  State current_state;
  if (is_last) {
    static_cast<void>(read_pending_write(key, write, &lost));
  }
  const bool is_current_known =
      is_last && current.known && record::decode_record(key, current_record, &current_state);
  if (is_current_known || !write.needs_ack || write.pages != nullptr) {
    client.lost(key, !write.needs_ack, lost, is_current_known ? &current_state : nullptr);
  }
}

// Completes all loads that were waiting for one key. Pending writes are checked again for each
// load, because the previous load's callback may have written the key.
void ThreadedStore::finish_load(const StorageResult& result, StoreClient& client) {
  if (loading_.at(result.stored_key).is_changed || has_to_wait(result.stored_key)) {
    return load_again(result.stored_key, client);
  }
  auto node = loading_.extract(result.stored_key);
  const Loading& loading = node.mapped();
  KeyRef key;
  key.key = loading.key;
  key.hash = loading.hash;
  KeyRef decoded_key;
  const bool is_key_valid = record::decode_stored_key(result.stored_key, partitions_, &decoded_key);
  for (const StoreToken token : loading.tokens) {
    State state;
    LoadStatus status = failed_load(result.status);
    const GroupedWrite* pending = find_pending_write(result.stored_key);
    if (has_to_wait(result.stored_key)) {
      if (is_key_valid) {
        load(decoded_key, token);  // The previous callback changed the key, so load it again.
      }
      continue;
    }
    if (pending != nullptr) {
      status = read_pending_write(key, *pending, &state);
    } else if (loading.is_superseded) {
      status = decode_trusted(key, loading.record, &state);
    } else if (result.checked.record.size() != 0) {
      status = decode_trusted(key, result.checked.record, &state);
    } else if (result.ok) {
      status = read_record(key, result.found ? std::string_view(result.record) : "", &state);
    }
    client.loaded(token, status, state);
  }
}

/// Restarts the loads of a key that changed while it was being read.
void ThreadedStore::load_again(const std::string& stored_key, StoreClient& client) {
  const auto node = loading_.extract(stored_key);
  KeyRef key;
  const bool is_key_valid = record::decode_stored_key(stored_key, partitions_, &key);
  for (const StoreToken token : node.mapped().tokens) {
    if (!is_key_valid) {
      client.loaded(token, LoadStatus::kFailed, State());
    } else {
      load(key, token);
    }
  }
}

void ThreadedStore::retry_blocked_loads(StoreClient& client) {
  for (std::string& stored_key : std::exchange(blocked_loads_, {})) {
    if (has_to_wait(stored_key)) {
      load_again(stored_key, client);
    } else {
      queue_engine_read(std::move(stored_key));
    }
  }
}

/// Cancels the key's incremental updates that build on a rejected write, up to the next write of a
/// full record. `open_group_` is searched first, because its writes to a key are older than those
/// in `large_`.
void ThreadedStore::cancel_changes(std::string_view stored_key) {
  write_back(dirty_.take(stored_key));
  if (!open_group_->cancel_changes(stored_key)) {
    large_.cancel_changes(stored_key);
  }
}

void ThreadedStore::stop() {
  write_back(dirty_.take_slots(0, kSlotCount - 1));
  flush();
  writer_.finish_large();
  writer_.finish_groups();
  result_queue_.take(&results_);
  for (const StorageResult& result : results_) {
    failed_writes_ += result.current.size();
    const bool is_group = result.kind == StorageResult::Kind::kWrites;
    for (size_t i = 0; is_group && !result.ok && i < result.current.size(); ++i) {
      cancel_changes((*writing_group_)[i].stored_key);
    }
    if (result.kind == StorageResult::Kind::kLarge && !result.ok) {
      cancel_changes(result.large->stored_key);
    }
  }
  large_.move_unsubmitted_to(open_group_.get());
  if (!open_group_->empty()) {
    writer_.submit(open_group_.get());
  }
  writer_.stop();
  readers_.stop();
  result_queue_.take(&results_);
  for (const StorageResult& result : results_) {
    failed_writes_ += result.current.size();
  }
  pinned_.reset();  // Release any pinned cache block before the engine is closed.
}

}  // namespace kindred::storage

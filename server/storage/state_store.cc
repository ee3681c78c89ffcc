#include "server/storage/state_store.h"

#include <algorithm>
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

/// Drops the results that arrive while a store is stopping.
class IgnoringClient final : public StoreClient {
 public:
  void stored(StoreToken, bool) override {}
  void lost(const KeyRef&, bool, const State&, const State*) override {}
  void loaded(StoreToken, LoadStatus, const State&) override {}
  void range_read(StoreToken, bool, std::span<const RangeEntry>, bool) override {}
  void storage_changed(StorageFault, std::string_view) override {}
  void engine_damaged(std::string_view) override {}
};

}  // namespace

StateStore::StateStore(plugins::Engine& engine, std::function<void()> wake, bool probes,
                       HeldWrites* held)
    : engine_(engine),
      executor_(capabilities_.nonblocking, std::move(wake)),
      writer_(engine, executor_, collector_, probes, held,
              std::bind_front(&StateStore::report_storage_status, this)) {}

const GroupedWrite* StateStore::find_pending_write(std::string_view stored_key) const {
  if (dirty_.empty() && large_.empty() && open_group_->empty() && !is_group_writing_) {
    return nullptr;
  }
  if (const DirtyRecords::Record* dirty = dirty_.find(stored_key); dirty != nullptr) {
    return &dirty->write;
  }
  if (!large_.empty()) [[unlikely]] {
    if (const GroupedWrite* newest = large_.find(stored_key); newest != nullptr) {
      return newest;
    }
  }
  return find_grouped_write(stored_key);
}

const GroupedWrite* StateStore::find_grouped_write(std::string_view stored_key) const {
  const GroupedWrite* newer = open_group_->find(stored_key);
  return newer != nullptr || !is_group_writing_ ? newer : writing_group_->find(stored_key);
}

bool StateStore::has_to_wait(std::string_view stored_key) const {
  const GroupedWrite* newest = find_pending_write(stored_key);
  return newest != nullptr && (newest->blocks_loads || newest->is_cancelled);
}

/// Returns true if a write other than a dirty record is pending, or a range read waits for one.
bool StateStore::has_queued_work() const {
  return is_group_writing_ || !open_group_->empty() || !large_.empty();
}

// Reads.

void StateStore::prefetch(std::span<const KeyRef> keys) {
  if (!capabilities_.try_get) {
    return;
  }
  prefetched_keys_.resize(std::max(prefetched_keys_.size(), keys.size()));
  prefetched_views_.clear();
  for (size_t i = 0; i < keys.size(); ++i) {
    record::encode_stored_key(keys[i], &prefetched_keys_[i]);
    prefetched_views_.emplace_back(prefetched_keys_[i]);
  }
  engine_.prefetch_all(prefetched_views_);
}

LoadStatus StateStore::try_load(const KeyRef& key, State* state) {
  record::encode_stored_key(key, &stored_key_);
  if (const GroupedWrite* write = find_pending_write(stored_key_); write != nullptr) {
    return write->blocks_loads || write->is_cancelled ? LoadStatus::kPending
                                                      : read_pending_write(key, *write, state);
  }
  if (!loading_.empty() && loading_.contains(stored_key_)) [[unlikely]] {
    return LoadStatus::kPending;  // Queue behind earlier loads of this key to preserve their order.
  }
  const bool is_inline = executor_.is_inline();  // A missing key is then no slower to look up.
  if (!is_inline && absent_.contains(key.hash, stored_key_)) {
    state->clear();
    return LoadStatus::kLoaded;
  }
  switch (engine_.try_get(stored_key_, &pinned_)) {
    case plugins::TryGet::kFound:
      if (pinned_.view().size() < (is_inline ? kLargeValueBytes : kBackgroundBytesMin)) [[likely]] {
        return read_record(key, pinned_.view(), state);
      }
      if (is_inline) {
        // If the engine still shares the buffer that this node gave it, the bytes are valid.
        return decode_trusted(key, Value::traced(pinned_.view()), state);
      }
      // The record is too large to verify and copy on the worker thread. Return kPending, so that a
      // reader thread loads it.
      pinned_.reset();
      break;
    case plugins::TryGet::kNotFound:
      if (!is_inline) {
        absent_.add(key.hash, stored_key_);
      }
      state->clear();
      return LoadStatus::kLoaded;
    case plugins::TryGet::kWouldBlock:
      break;
  }
  return LoadStatus::kPending;
}

/// Decodes a record that this node has already encoded or verified. Large records skip the
/// checksum.
LoadStatus StateStore::decode_trusted(const KeyRef& key, const Value& record, State* state) {
  if (record.size() < kLargeValueBytes || !record.is_owned()) [[likely]] {
    return read_record(key, record.bytes(), state);
  }
  large_records_.add(record::CheckedRecord{key.hash, record});
  return large_records_.decode(key, record.bytes(), state) ? LoadStatus::kLoaded
                                                           : LoadStatus::kCorrupt;
}

/// Corruption that the engine reports becomes kCorrupt, so that the record is quarantined.
LoadStatus StateStore::decode_stored(const KeyRef& key, const StoredRecord& stored, State* state) {
  if (!stored.status.ok()) {
    return stored.status.code == plugins::StatusCode::kCorruption ? LoadStatus::kCorrupt
                                                                  : LoadStatus::kFailed;
  }
  return stored.is_verified ? decode_trusted(key, stored.bytes, state)
                            : read_record(key, stored.bytes.bytes(), state);
}

LoadStatus StateStore::read_pending_write(const KeyRef& key, const GroupedWrite& write,
                                          State* state) {
  if (write.unencoded == nullptr) [[likely]] {
    return decode_trusted(key, write.record, state);
  }
  *state = write.unencoded->state;
  return LoadStatus::kLoaded;
}

void StateStore::load(const KeyRef& key, StoreToken token) {
  record::encode_stored_key(key, &stored_key_);
  Loading& loading = loading_[stored_key_];
  loading.tokens.push_back(token);
  if (loading.tokens.size() > 1) {
    return;
  }
  loading.key.assign(key);
  if (has_to_wait(stored_key_)) {
    return blocked_loads_.push_back(stored_key_);
  }
  ++read_counts_.started;
  if (executor_.is_inline()) {
    // A write that reaches the engine at once leaves nothing to supersede a result with, so
    // finish_load() reads the engine just before each callback.
    return executor_.complete(
        std::bind_front(&StateStore::finish_load, this, stored_key_, StoredRecord()));
  }
  if (const GroupedWrite* write = find_pending_write(stored_key_); write != nullptr) {
    supersede_load(*write);
  }
  executor_.read([this, stored_key = stored_key_, hash = key.hash] {
    StoredRecord stored = read_stored(engine_, stored_key);
    if (stored.bytes.size() >= kLargeValueBytes) {
      KeyRef hash_only;
      hash_only.hash = hash;
      stored.is_verified = record::verify_large_record(hash_only, stored.bytes.bytes());
    }
    executor_.complete(
        std::bind_front(&StateStore::finish_load, this, stored_key, std::move(stored)));
    return true;
  });
}

// Keeps a copy of a write as the result of its key's loads. The engine read may return the older
// record, and the write may have left the queue by the time that result arrives.
void StateStore::supersede_load(const GroupedWrite& write) {
  if (loading_.empty()) [[likely]] {
    return;
  }
  if (const auto found = loading_.find(std::string(write.stored_key)); found != loading_.end()) {
    Loading& loading = found->second;
    loading.is_changed = write.blocks_loads;
    if (!write.blocks_loads) {
      loading.newer = StoredRecord{.bytes = write.encoded(), .is_verified = true};
      loading.newer->bytes.own();
    }
  }
}

// Completes all loads that were waiting for one key. Pending writes are checked again for each
// load, because the previous load's callback may have written the key.
void StateStore::finish_load(const std::string& stored_key, const StoredRecord& stored,
                             StoreClient& client) {
  ++read_counts_.finished;
  if (loading_.at(stored_key).is_changed) {
    return load_again(stored_key);
  }
  const auto node = loading_.extract(stored_key);
  const Loading& loading = node.mapped();
  const KeyRef key = loading.key.ref();
  for (const StoreToken token : loading.tokens) {
    if (has_to_wait(stored_key)) {
      load(key, token);  // The key has changed, so load it again.
      continue;
    }
    State state;
    if (const GroupedWrite* pending = find_pending_write(stored_key); pending != nullptr) {
      const LoadStatus status = read_pending_write(key, *pending, &state);
      client.loaded(token, status, state);
      continue;
    }
    const StoredRecord latest =
        executor_.is_inline() ? read_stored(engine_, stored_key) : loading.newer.value_or(stored);
    const LoadStatus status = decode_stored(key, latest, &state);
    client.loaded(token, status, state);
  }
}

/// Restarts the loads of a key that has no engine read in progress.
void StateStore::load_again(const std::string& stored_key) {
  const auto node = loading_.extract(stored_key);
  for (const StoreToken token : node.mapped().tokens) {
    load(node.mapped().key.ref(), token);
  }
}

void StateStore::read_range(const FetchRange& range, StoreToken token) {
  if (range.hint_for == 0 && !dirty_.empty()) {
    write_back(dirty_.take_slots(
        range.from_slot, std::min(range.last_slot, partitions_.slots_of(range.partition).last)));
  }
  // A range read must see all earlier writes.
  if (!has_queued_work()) {
    start_range_read({token, RangeRead(range)});
  } else if (large_.empty()) {
    open_group_->ranges.push_back({token, RangeRead(range)});
  } else {
    large_.add({token, RangeRead(range)});
  }
}

void StateStore::start_range_read(PendingRangeRead request) {
  const auto range = std::make_shared<PendingRangeRead>(std::move(request));
  const auto finish = [this, range](StoreClient& client) { finish_range_read(*range, client); };
  const auto verify_first = [this, range, finish](StoreClient&) {
    executor_.compute([this, range, finish] {
      range->read.content().check_large();
      executor_.complete(finish);
    });
  };
  executor_.read([this, range, finish, verify_first, partitions = partitions_] {
    if (!range->read.advance(engine_, partitions)) {
      return false;
    }
    if (range->read.content().unchecked.empty()) {
      executor_.complete(finish);
    } else {
      executor_.complete(verify_first);
    }
    return true;
  });
}

void StateStore::finish_range_read(PendingRangeRead& request, StoreClient& client) {
  const RangeContent& content = request.read.content();
  content.entries(partitions_, &large_records_, &entries_);
  if (content.status.code == plugins::StatusCode::kCorruption) {
    client.engine_damaged(content.status.text());
  }
  client.range_read(request.token, content.status.ok(), entries_, content.done);
}

// Writes.

bool StateStore::is_storing(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  write_back(dirty_.take(stored_key_));
  return find_pending_write(stored_key_) != nullptr;
}

StoreStatus StateStore::store_owned(const KeyRef& key, Value record, Durability durability,
                                    StoreToken token) {
  GroupedWrite write;
  write.record = std::move(record);
  return start_write(key, &write, durability, token);
}

StoreStatus StateStore::store_unencoded(const KeyRef& key, const State& state,
                                        Durability durability, StoreToken token) {
  UnencodedRecord unencoded{KeyRef(), state};
  unencoded.key.hash = key.hash;
  GroupedWrite write;
  write.unencoded = &unencoded;
  // Make loads of the key wait until another thread has encoded and stored the record. A reader
  // that sends the state to a peer would otherwise have to encode it on the worker thread.
  write.blocks_loads = key.hint_for == 0;
  return start_write(key, &write, durability, token);
}

StoreStatus StateStore::store_paged(const KeyRef& key, std::string_view head,
                                    pages::PageWrites writes, Durability durability,
                                    StoreToken token) {
  GroupedWrite write;
  write.record = Value::borrowed(head);
  write.pages = std::make_shared<const pages::PageWrites>(std::move(writes));
  return start_write(key, &write, durability, token);
}

void StateStore::release_file(const KeyRef& key, pages::FileId file) {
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

StoreStatus StateStore::start_write(const KeyRef& key, GroupedWrite* write, Durability durability,
                                    StoreToken token) {
  record::encode_stored_key(key, &stored_key_);
  write->stored_key = stored_key_;
  write->durability = durability;
  write->token = token;
  return can_write_now(*write) ? write_now(*write) : enqueue_write(key, write);
}

/// Returns true if the write can be applied on this thread, in order and without a noticeable
/// delay. A non-blocking engine shares a large record that has a memory block to itself.
bool StateStore::can_write_now(const GroupedWrite& write) const {
  if (!executor_.is_inline() || write.unencoded != nullptr) {
    return false;
  }
  const bool is_quick = write.pages != nullptr ? write.bytes() <= kLargeRecordBytes
                                               : write.record.size() < kBackgroundBytesMin ||
                                                     write.record.fills_its_block();
  return is_quick && (!has_queued_work() || find_pending_write(write.stored_key) == nullptr);
}

StoreStatus StateStore::write_now(const GroupedWrite& write) {
  if (!writer_.write_now(write)) {
    ++failed_writes_;
    return StoreStatus::kFailed;
  }
  return StoreStatus::kDone;
}

StoreStatus StateStore::enqueue_write(const KeyRef& key, GroupedWrite* write) {
  if (write->is_change()) {
    const GroupedWrite* previous = find_pending_write(stored_key_);
    if (previous != nullptr && previous->is_cancelled) {
      return StoreStatus::kFailed;
    }
  }
  absent_.forget(key.hash);
  const Durability durability = write->durability;
  const StoreToken token = write->token;
  // A non-blocking engine never loses an acknowledged write, so its rare queued writes are awaited.
  write->needs_ack = durability != Durability::kMemory || executor_.is_inline();
  if (!write->needs_ack && token != 0 && queue_.is_filling()) {
    write->needs_ack = true;  // Slow the writer down to the speed of the engine.
  }
  write->queued_bytes =
      stored_key_.size() + (write->unencoded != nullptr ? kLargeRecordBytes : write->bytes());
  write->is_from_peer =
      token != 0 && key.hint_for == 0 && core::TableId::kind_of(token) == core::IdKind::kReplica;

  // Without a log on disk, there is nothing to save. If checkpoints fall behind, further changes
  // are written at once, so that a full queue slows their writers down.
  const DirtyRecords::Record* dirty = dirty_.find(stored_key_);
  const bool stays_dirty =
      key.hint_for == 0 && is_deferrable(key, *write) && durability != Durability::kMemory &&
      !executor_.is_inline() &&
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
size_t StateStore::dirty_bytes_max() const {
  // These records are written even if the disk fills up first, so they must fit into its reserve.
  return std::min(std::clamp<size_t>(page_cache_->capacity() / 3, 1 << 20, 64 << 20),
                  queue_.bytes_max());
}

void StateStore::write_back(DirtyRecords::Records records) {
  for (DirtyRecords::Record& record : records) {
    GroupedWrite& write = record.write;
    write.queued_bytes = write.stored_key.size() + write.bytes();
    add(write);
    merged_tokens_.emplace(write.number, std::move(record.earlier_tokens));
    written_back_bytes_ += write.queued_bytes;
    is_awaited_ = true;
  }
}

void StateStore::checkpoint() {
  dirty_.begin_checkpoint();
  logged_bytes_ = dirty_ms_ = 0;
  is_awaited_ = !open_group_->empty();
}

void StateStore::age_deferred_writes() {
  is_awaited_ = !open_group_->empty();
  dirty_ms_ += kDeferMs;
  idle_ms_ += kDeferMs;
  if (!dirty_.has_due() && (dirty_ms_ >= kCheckpointIntervalMs || idle_ms_ >= kCheckpointIdleMs)) {
    checkpoint();
  }
}

void StateStore::quarantine(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  write_back(dirty_.take(stored_key_));
  GroupedWrite write;
  write.stored_key = stored_key_;
  write.durability = Durability::kLogged;
  write.is_quarantine = true;
  if (can_write_now(write)) {
    static_cast<void>(write_now(write));  // After a failure, the next read finds the damage again.
  } else {
    is_awaited_ = true;
    add(write);
  }
  release_file(key, PageCollector::kUnknownFile);
}

void StateStore::add(GroupedWrite& write) {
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

void StateStore::flush() {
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
      return find_grouped_write(stored_key) != nullptr;
    };
    for (const GroupedWrite* ready : large_.advance(is_grouped, open_group_.get())) {
      writer_.submit_large(*ready, std::bind_front(&StateStore::finish_large, this, ready));
    }
  }
  open_group_->end_batch_at(queue_.batch_bytes());
  is_awaited_ = is_awaited_ && !open_group_->empty();
  executor_.flush();
  if (is_awaited_ && !is_group_writing_) {
    open_group_.swap(writing_group_);
    is_group_writing_ = true;
    is_awaited_ = false;
    writer_.submit(*writing_group_, [this](const auto& refusals, StoreClient& client) {
      this->finish_group(refusals, client);
    });
  }
}

bool StateStore::deliver(StoreClient& client) {
  const bool has_delivered = executor_.deliver(client);
  if (!blocked_loads_.empty()) [[unlikely]] {
    for (const std::string& stored_key : std::exchange(blocked_loads_, {})) {
      load_again(stored_key);
    }
  }
  queue_.publish();
  replica_queue_.publish();
  return has_delivered;
}

void StateStore::report_storage_status(const plugins::Status& status, StoreClient& client) {
  // Clear the cache of missing keys, because a write that reported failure may have created its key
  // after all.
  absent_ = {};
  client.storage_changed(fault_of(status.code), status.text());
  if (status.code == plugins::StatusCode::kCorruption) {
    client.engine_damaged(status.text());
  }
}

void StateStore::finish_group(const StorageWriter::Refusals& refusals, StoreClient& client) {
  KINDRED_ASSERT(is_group_writing_, "Only a submitted group of writes is acknowledged.");
  for (size_t i = 0; i < writing_group_->size(); ++i) {
    const GroupedWrite& write = (*writing_group_)[i];
    const auto refused = refusals.find(i);
    const bool has_failed = refused != refusals.end();
    const bool is_last = has_failed && find_pending_write(write.stored_key) == &write;
    writing_group_->settle(i + 1);
    finish_write(write, is_last, has_failed ? &refused->second : nullptr, client);
  }
  for (PendingRangeRead& range : writing_group_->ranges) {
    start_range_read(std::move(range));
  }
  writing_group_->clear();
  is_group_writing_ = false;
}

void StateStore::finish_large(const GroupedWrite* write, const StorageWriter::Refusals& refusals,
                              StoreClient& client) {
  const bool has_failed = !refusals.empty();
  const bool is_last = has_failed && find_pending_write(write->stored_key) == write;
  const std::list<LargeWrites::Entry> done = large_.take(write);
  finish_write(done.front().write, is_last, has_failed ? &refusals.at(0) : nullptr, client);
}

// Completes a write. `refused` is null on success, and otherwise holds the engine's current record.
void StateStore::finish_write(const GroupedWrite& write, bool is_last, const StoredRecord* refused,
                              StoreClient& client) {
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
void StateStore::report_lost_write(const GroupedWrite& write, bool is_last,
                                   const StoredRecord& current, StoreClient& client) {
  const auto loading = is_last ? loading_.find(std::string(write.stored_key)) : loading_.end();
  if (loading != loading_.end()) {
    loading->second.newer = current;
    loading->second.is_changed = loading->second.is_changed || !current.status.ok();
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
      is_last && decode_stored(key, current, &current_state) == LoadStatus::kLoaded;
  if (is_current_known || !write.needs_ack || write.pages != nullptr) {
    client.lost(key, !write.needs_ack, lost, is_current_known ? &current_state : nullptr);
  }
}

/// Cancels the key's incremental updates that build on a rejected write, up to the next write of a
/// full record. `open_group_` is searched first, because its writes to a key are older than those
/// in `large_`.
void StateStore::cancel_changes(std::string_view stored_key) {
  write_back(dirty_.take(stored_key));
  if (!open_group_->cancel_changes(stored_key)) {
    large_.cancel_changes(stored_key);
  }
}

void StateStore::stop() {
  write_back(dirty_.take_slots(0, kSlotCount - 1));
  for (IgnoringClient nobody; has_queued_work(); deliver(nobody)) {
    is_awaited_ = true;
    flush();
    executor_.wait();
  }
  executor_.stop();
  pinned_.reset();  // Release any pinned cache block before the engine is closed.
}

}  // namespace kindred::storage

#include "server/storage/direct_store.h"

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/types/collections/collection.h"

#include <algorithm>
#include "server/storage/paged/page_batches.h"

namespace kindred::storage {

/// Decodes a record. The checksum of a large record is not verified if the engine still shares the
/// buffer that this node gave it, because those bytes are known to be valid.
LoadStatus DirectStore::read(const KeyRef& key, std::string_view record, State* state) {
  if (record.size() < kLargeValueBytes) [[likely]] {
    return record::decode_record(key, record, state) ? LoadStatus::kLoaded : LoadStatus::kCorrupt;
  }
  if (Value held = Value::traced(record); held.is_owned()) {
    large_records_.add({key.hash, std::move(held)});
  }
  return large_records_.decode(key, record, state) ? LoadStatus::kLoaded : LoadStatus::kCorrupt;
}

bool DirectStore::has_pending_write(std::string_view stored_key) const {
  return std::ranges::any_of(pending_writes_, [stored_key](const auto& one) {
    return one.first == stored_key && !one.second->is_replaced;
  });
}

bool DirectStore::is_storing(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  return has_pending_write(stored_key_);
}

/// Marks the pending writes of `stored_key_` as superseded by a newer write. A paged write is
/// superseded only if the newer one `is_stored`, because its pages invalidate the previous head.
void DirectStore::supersede_pending_writes(bool is_stored) {
  for (auto& [stored_key, pending] : pending_writes_) {
    if (stored_key == stored_key_ && (is_stored || !pending->pages)) {
      pending->is_replaced = true;
    }
  }
}

/// If `status` says that the engine is full, erases garbage. Returns true if there was any.
bool DirectStore::frees_space(const plugins::Status& status) {
  if (status.code != plugins::StatusCode::kNoSpace || !collector_.has_work()) {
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

bool DirectStore::apply_batch() {
  plugins::Status status;
  do {
    status = engine_.apply(batch_, plugins::Durability::kAsync);
  } while (frees_space(status));
  if (batch_.payload_bytes() > 2 * kPageBatchBytes) {
    batch_ = plugins::WriteBatch();
  }
  return status.ok();
}

LoadStatus DirectStore::try_load(const KeyRef& key, State* state) {
  record::encode_stored_key(key, &stored_key_);
  if (has_pending_write(stored_key_)) [[unlikely]] {
    return LoadStatus::kPending;
  }
  switch (engine_.try_get(stored_key_, &pinned_)) {
    case plugins::TryGet::kFound:
      return read(key, pinned_.view(), state);
    case plugins::TryGet::kNotFound:
      state->clear();
      return LoadStatus::kLoaded;
    case plugins::TryGet::kWouldBlock:
      break;
  }
  return LoadStatus::kPending;
}

void DirectStore::load(const KeyRef& key, StoreToken token) {
  loads_.push_back({token, key, std::string(key.key)});
}

StoreStatus DirectStore::store(const KeyRef& key, std::string_view record, Durability, StoreToken) {
  record::encode_stored_key(key, &stored_key_);
  if (record.empty()) [[unlikely]] {
    batch_.clear();
    batch_.remove(stored_key_);
  }
  plugins::Status status;
  do {
    status = record.empty() ? engine_.apply(batch_, plugins::Durability::kAsync)
                            : engine_.put(stored_key_, record, plugins::Durability::kAsync);
  } while (!status.ok() && frees_space(status));
  if (!status.ok()) {
    ++failed_writes_;
    return StoreStatus::kFailed;
  }
  supersede_pending_writes(/*is_stored=*/true);
  return StoreStatus::kDone;
}

/// The engine can keep a record without copying it only if the record has a memory block to itself.
/// A record from a transaction, for example, shares its block with others. Large strings of that
/// kind are copied in the background, so that the copy does not stall the worker.
StoreStatus DirectStore::store_owned(const KeyRef& key, Value record, Durability durability,
                                     StoreToken token) {
  State state;
  if (run_in_background_ && record.size() >= kBackgroundBytesMin && !record.fills_its_block() &&
      large_records_.decode(key, record.bytes(), &state) && !has_elements(state)) {
    return store_unencoded(key, state, durability, token);
  }
  return store(key, record.bytes(), durability, token);
}

StoreStatus DirectStore::store_unencoded(const KeyRef& key, const State& state,
                                         Durability durability, StoreToken token) {
  if (!run_in_background_) {
    return StateStore::store_unencoded(key, state, durability, token);
  }
  record::encode_stored_key(key, &stored_key_);
  supersede_pending_writes(/*is_stored=*/false);
  const auto pending =
      std::make_shared<PendingWrite>(PendingWrite{state, token, ++last_write_, {}});
  pending->state.own();
  pending_writes_.emplace_back(stored_key_, pending);
  run_in_background_(
      [pending, hash = key.hash] {
        KeyRef hash_only;
        hash_only.hash = hash;
        pending->record = record::encode_large_record(hash_only, pending->state);
      },
      [this, pending] {
        pending->is_encoded = true;
        wake_();
      });
  return StoreStatus::kPending;
}

/// `pending` stays in `pending_writes_` until it is encoded. The job gets a copy of the page list
/// without the pin, because it may outlive the store.
void DirectStore::encode_pages_in_background(PendingWrite* pending) {
  pages::PageWrites writes = *pending->pages;
  writes.pin = nullptr;
  const auto rows = std::make_shared<std::vector<Value>>();
  run_in_background_([rows, unpinned = std::move(writes)] { *rows = encode_page_rows(unpinned); },
                     [this, pending, rows] {
                       pending->rows = std::move(*rows);
                       pending->is_encoded = true;
                       wake_();
                     });
}

StoreStatus DirectStore::store_paged(const KeyRef& key, std::string_view head,
                                     pages::PageWrites writes, Durability, StoreToken token) {
  record::encode_stored_key(key, &stored_key_);
  const auto is_large = [](const auto& one) {
    return one.page != nullptr && one.page->encoded_bytes() >= kPageBatchBytes;
  };
  const bool encodes_later = run_in_background_ && std::ranges::any_of(writes.pages, is_large);
  if (encodes_later || (writes.is_new_file ? page_bytes(writes) > kPageBatchBytes
                                           : has_pending_write(stored_key_))) {
    const auto pending = std::make_shared<PendingWrite>(
        PendingWrite{State(), token, ++last_write_, Value::copied(head)});
    pending->is_encoded = !encodes_later;
    pending->pages = std::move(writes);
    pending_writes_.emplace_back(stored_key_, pending);
    encodes_later ? encode_pages_in_background(pending.get()) : wake_();
    return StoreStatus::kPending;
  }
  batch_.clear();
  add_pages(stored_key_, writes, &batch_);
  batch_.put(stored_key_, head);
  if (!apply_batch()) {
    ++failed_writes_;
    return StoreStatus::kFailed;
  }
  supersede_pending_writes(/*is_stored=*/true);
  return StoreStatus::kDone;
}

void DirectStore::release_file(const KeyRef&, pages::FileId file) {
  if (pending_writes_.empty()) {
    collector_.suspect(file);
  } else {
    pending_writes_.back().second->released.push_back(file);
  }
}

void DirectStore::collect_pages() {
  collector_.begin_round();
}

void DirectStore::read_range(const FetchRange& range, StoreToken token) {
  ranges_.push_back({token, RangeRead(range), last_write_});
}

void DirectStore::quarantine(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  std::string damaged;
  batch_.clear();
  if (engine_.get(stored_key_, &damaged).ok()) {
    batch_.put(quarantine_key(stored_key_), damaged);
  }
  batch_.remove(stored_key_);
  if (!apply_batch()) {
    ++failed_writes_;
    return;
  }
  supersede_pending_writes(/*is_stored=*/true);
  release_file(key, PageCollector::kUnknownFile);
}

/// Writes are applied immediately, so there is nothing to submit. This call, made once per event
/// loop iteration, is used to erase a few pages of deleted collections.
void DirectStore::flush() {
  large_records_.clear();
  if (!collector_.is_round_done()) [[unlikely]] {
    failed_writes_ += collector_.erase_some().ok() ? 0 : 1;
    wake_();
  }
}

bool DirectStore::deliver(StoreClient& client) {
  const bool has_stored = deliver_writes(client);
  const bool has_loaded = !loads_.empty() && deliver_loads(client);
  const bool has_read = (!ranges_.empty() || !checking_.empty()) && deliver_ranges(client);
  return has_stored || has_loaded || has_read;
}

/// Passes a pending write to the engine. Returns false if more pages remain for a later iteration.
/// The pages of a superseded write are stored too, because a snapshot may still need them.
bool DirectStore::write_pending(const std::string& stored_key, PendingWrite& pending) {
  if (pending.has_failed) {
    return true;
  }
  if (!pending.pages) {
    pending.has_failed =
        !pending.is_replaced &&
        !engine_.put(stored_key, pending.record.bytes(), plugins::Durability::kAsync).ok();
    return true;
  }
  batch_.clear();
  pending.next_page =
      add_pages(stored_key, *pending.pages, &batch_, pending.next_page,
                pending.pages->is_new_file ? kPageBatchBytes : SIZE_MAX, pending.rows);
  const bool is_last = pending.next_page == pending.pages->pages.size();
  if (is_last && !pending.is_replaced) {
    batch_.put(stored_key, pending.record.bytes());
  }
  pending.has_failed = !apply_batch();
  return is_last || pending.has_failed;
}

void DirectStore::fail_pending(const std::string& stored_key, const PendingWrite& pending,
                               StoreClient& client) {
  ++failed_writes_;
  if (pending.pages) {
    collector_.suspect(pending.pages->file);
  }
  const auto next = std::ranges::find_if(pending_writes_,
                                         [&](const auto& one) { return one.first == stored_key; });
  if (next != pending_writes_.end() && next->second->pages && !next->second->pages->is_new_file) {
    next->second->has_failed = true;
  }
  KeyRef key;
  State head;
  if (pending.is_replaced || !record::decode_stored_key(stored_key, partitions_, &key)) {
    return;
  }
  const bool is_head = pending.pages && record::decode_record(key, pending.record.bytes(), &head);
  State current;
  const bool is_current_known = try_load(key, &current) == LoadStatus::kLoaded;
  current.own();
  client.lost(key, /*was_acknowledged=*/false, is_head ? head : pending.state,
              is_current_known ? &current : nullptr);
}

bool DirectStore::deliver_writes(StoreClient& client) {
  bool has_delivered = false;
  while (!pending_writes_.empty() && pending_writes_.front().second->is_encoded) {
    const auto [stored_key, pending] = pending_writes_.front();
    if (!write_pending(stored_key, *pending)) {
      wake_();
      break;
    }
    pending_writes_.pop_front();
    for (const pages::FileId file : pending->released) {
      collector_.suspect(file);
    }
    if (pending->has_failed) {
      fail_pending(stored_key, *pending, client);
    }
    client.stored(pending->token, pending->is_replaced || !pending->has_failed);
    has_delivered = true;
  }
  return has_delivered;
}

bool DirectStore::deliver_loads(StoreClient& client) {
  bool has_delivered = false;
  for (Load& load : std::exchange(loads_, {})) {
    load.key.key = load.key_bytes;
    record::encode_stored_key(load.key, &stored_key_);
    if (has_pending_write(stored_key_)) {
      loads_.push_back(std::move(load));
      continue;
    }
    has_delivered = true;
    std::string record;
    State state;
    LoadStatus result = try_load(load.key, &state);
    if (result != LoadStatus::kPending) {
      // Copy the values out of the engine's memory, because the callback below may write to the
      // engine and invalidate them.
      state.own();
    } else if (const plugins::Status status = engine_.get(stored_key_, &record); status.ok()) {
      result = read(load.key, record, &state);
    } else {
      result = status.not_found() ? LoadStatus::kLoaded : failed_load(status);
    }
    client.loaded(load.token, result, state);
  }
  return has_delivered;
}

void DirectStore::deliver_range(StoreToken token, const RangeContent& content,
                                StoreClient& client) {
  content.entries(partitions_, &large_records_, &entries_);
  client.range_read(token, content.status.ok(), entries_, content.done);
}

bool DirectStore::deliver_ranges(StoreClient& client) {
  bool has_delivered = false;
  while (!checking_.empty() && checking_.front()->is_checked) {
    const std::shared_ptr<PendingVerification> checked = std::move(checking_.front());
    checking_.pop_front();
    deliver_range(checked->token, checked->content, client);
    has_delivered = true;
  }
  bool pauses = false;
  for (auto& [token, range, after] : std::exchange(ranges_, {})) {
    // A range read must see all earlier writes.
    const bool waits = !pending_writes_.empty() && pending_writes_.front().second->number <= after;
    if (waits || !range.advance(engine_, partitions_)) {
      ranges_.push_back({token, std::move(range), after});
      pauses = pauses || !waits;
      continue;
    }
    RangeContent content = range.take_content();
    if (content.unchecked.empty() || !run_in_background_) {
      content.check_large();
      deliver_range(token, content, client);
      has_delivered = true;
      continue;
    }
    const auto checking =
        std::make_shared<PendingVerification>(PendingVerification{token, std::move(content)});
    checking_.push_back(checking);
    run_in_background_([checking] { checking->content.check_large(); },
                       [this, checking] {
                         checking->is_checked = true;
                         wake_();
                       });
  }
  if (pauses) {
    wake_();
  }
  return has_delivered;
}

}  // namespace kindred::storage

#include "server/storage/direct_store.h"

#include "protocol/record/collection_record.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/types/collections/collection.h"

#include <algorithm>

namespace kindred::storage {

/// Decodes a record. The checksum of a large record is not verified if the engine still shares the
/// buffer that this node gave it, because those bytes are known to be valid.
LoadStatus DirectStore::read(const KeyRef& key, std::string_view record, State* state) {
  if (record.size() < kLargeValueBytes) [[likely]] {
    return record::decode_record(key, record, state) ? LoadStatus::kLoaded
           : collections_.contains(stored_key_)      ? LoadStatus::kPending
                                                     : LoadStatus::kCorrupt;
  }
  if (Value held = Value::traced(record); held.is_owned()) {
    large_records_.add({key.hash, std::move(held)});
  }
  return large_records_.decode(key, record, state) ? LoadStatus::kLoaded : LoadStatus::kCorrupt;
}

bool DirectStore::is_being_encoded(std::string_view stored_key) const {
  return std::ranges::any_of(pending_encodes_, [stored_key](const auto& one) {
    return one.first == stored_key && !one.second->is_replaced;
  });
}

bool DirectStore::is_storing(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  return is_being_encoded(stored_key_);
}

/// Marks the background writes of `stored_key_` as superseded by a newer write.
void DirectStore::supersede_pending_encodes() {
  for (auto& [stored_key, pending] : pending_encodes_) {
    pending->is_replaced = pending->is_replaced || stored_key == stored_key_;
  }
}

LoadStatus DirectStore::try_load(const KeyRef& key, State* state) {
  record::encode_stored_key(key, &stored_key_);
  if (is_being_encoded(stored_key_)) [[unlikely]] {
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
  const plugins::Status status = record.empty()
                                     ? engine_.apply(batch_, plugins::Durability::kNone)
                                     : engine_.put(stored_key_, record, plugins::Durability::kNone);
  if (!status.ok()) {
    ++failed_writes_;
    return StoreStatus::kFailed;
  }
  supersede_pending_encodes();
  if (!collections_.empty()) [[unlikely]] {
    collections_.erase(stored_key_);
  }
  return StoreStatus::kDone;
}

StoreStatus DirectStore::store_collection(
    const KeyRef& key, const std::shared_ptr<const types::Collection>& collection,
    Durability durability, StoreToken token) {
  if (!keeps_collections_) {
    return StateStore::store_unencoded(key, collection->full_state(), durability, token);
  }
  record::encode_stored_key(key, &stored_key_);
  if (const auto kept = collections_.find(stored_key_); kept != collections_.end()) {
    kept->second = collection;
    supersede_pending_encodes();
    return StoreStatus::kDone;
  }
  const StoreStatus status = store(key, kRecordOmitted, durability, token);
  if (status == StoreStatus::kDone) {
    collections_.emplace(stored_key_, collection);
  }
  return status;
}

void DirectStore::add_own_metrics(plugins::EngineStats* stats) const {
  for (const auto& [stored_key, collection] : collections_) {
    stats->data_bytes += collection->value_bytes();
    stats->memory_bytes += collection->memory_bytes();
  }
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
  supersede_pending_encodes();
  const auto pending =
      std::make_shared<PendingEncode>(PendingEncode{state, token, ++last_encode_, {}});
  pending->state.own();
  pending_encodes_.emplace_back(stored_key_, pending);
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

StoreStatus DirectStore::amend(const KeyRef& key, std::string_view change, Durability, StoreToken) {
  record::encode_stored_key(key, &stored_key_);
  if (!engine_.put(record::change_key(stored_key_), change, plugins::Durability::kNone).ok()) {
    ++failed_writes_;
    return StoreStatus::kFailed;
  }
  return StoreStatus::kDone;
}

void DirectStore::read_range(const FetchRange& range, StoreToken token) {
  ranges_.push_back({token, RangeRead(range), last_encode_});
}

void DirectStore::quarantine(const KeyRef& key) {
  record::encode_stored_key(key, &stored_key_);
  collections_.erase(stored_key_);
  std::string damaged;
  batch_.clear();
  if (engine_.get(stored_key_, &damaged).ok()) {
    batch_.put(quarantine_key(stored_key_), damaged);
  }
  batch_.remove(stored_key_);
  if (!engine_.apply(batch_, plugins::Durability::kNone).ok()) {
    ++failed_writes_;
  }
}

/// Writes are applied immediately, so there is nothing to submit. This call, made once per event
/// loop iteration, is used to erase a few leftover elements of deleted collections.
void DirectStore::flush() {
  constexpr size_t kSweptPerIteration = 256;
  large_records_.clear();
  if (split_ != nullptr && split_->has_garbage() && split_->sweep(kSweptPerIteration) > 0)
      [[unlikely]] {
    wake_();
  }
}

bool DirectStore::deliver(StoreClient& client) {
  const bool has_stored = deliver_encoded(client);
  const bool has_loaded = !loads_.empty() && deliver_loads(client);
  const bool has_read = (!ranges_.empty() || !checking_.empty()) && deliver_ranges(client);
  return has_stored || has_loaded || has_read;
}

bool DirectStore::deliver_encoded(StoreClient& client) {
  bool has_delivered = false;
  while (!pending_encodes_.empty() && pending_encodes_.front().second->is_encoded) {
    const auto [stored_key, pending] = std::move(pending_encodes_.front());
    pending_encodes_.pop_front();
    const bool ok =
        pending->is_replaced ||
        engine_.put(stored_key, pending->record.bytes(), plugins::Durability::kNone).ok();
    if (ok && !pending->is_replaced) {
      collections_.erase(stored_key);
    }
    if (KeyRef key; !ok && record::decode_stored_key(stored_key, partitions_, &key)) {
      ++failed_writes_;
      State current;
      const bool is_current_known = try_load(key, &current) == LoadStatus::kLoaded;
      current.own();
      client.lost(key, /*was_acknowledged=*/false, pending->state,
                  is_current_known ? &current : nullptr);
    }
    client.stored(pending->token, ok);
    has_delivered = true;
  }
  return has_delivered;
}

/// Completes a load with a large collection that is kept in memory. Returns false if `collections_`
/// has no entry for `stored_key_`.
bool DirectStore::deliver_collection(const Load& load, StoreClient& client) {
  const auto kept = collections_.find(stored_key_);
  if (kept == collections_.end()) {
    return false;
  }
  const auto collection = std::make_shared<const types::Collection>(*kept->second);
  const bool is_live = client.loaded_collection(load.key, collection);
  if (!client.loaded_in_memory(load.token, load.key)) {
    client.loaded(load.token, LoadStatus::kLoaded,
                  is_live ? collection->full_state() : collection->head());
  }
  return true;
}

bool DirectStore::deliver_loads(StoreClient& client) {
  bool has_delivered = false;
  for (Load& load : std::exchange(loads_, {})) {
    load.key.key = load.key_bytes;
    record::encode_stored_key(load.key, &stored_key_);
    if (is_being_encoded(stored_key_)) {
      loads_.push_back(std::move(load));
      continue;
    }
    has_delivered = true;
    if (deliver_collection(load, client)) {
      continue;
    }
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
  const auto record_of = [this](std::string_view stored_key, std::string* record) {
    if (const auto kept = collections_.find(std::string(stored_key)); kept != collections_.end()) {
      record::encode_record(record::key_with_hash(stored_key), kept->second->full_state(), record);
    }
  };
  for (auto& [token, range, after] : std::exchange(ranges_, {})) {
    // A range read must see all earlier writes.
    const bool waits =
        !pending_encodes_.empty() && pending_encodes_.front().second->number <= after;
    if (waits || !range.advance(engine_, partitions_, record_of)) {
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

#include "replication/atomic/log/log_store.h"

#include <algorithm>
#include <utility>

namespace kindred::atomic {

KeyRef LogStore::key_of(uint32_t slot) const {
  const KeyPartitions& partitions = context_.core.topology.partitions();
  const uint64_t layer = group_ / partitions.slot_partitions();
  return KeyRef::log_record(group_, partitions, layer << 32 | slot);
}

ReplicatedLog LogStore::restore(uint32_t slot, LogRecord record) {
  last_slot_ = std::max(last_slot_, slot);
  if (SharedEntry entry = std::exchange(record.entry, nullptr); entry != nullptr) {
    if (StoredEntry& newest = found_[entry->position.index]; newest.serial < record.serial) {
      newest = {std::move(entry), slot, record.serial, true};
    }
  }
  if (record.serial > last_serial_) {
    last_serial_ = record.serial;
    written_ = durable_ = record;
  }
  if (slot != kHeaderSlot) {
    free_slots_.push_back(slot);
  }
  for (const StoredEntry& stored : std::exchange(entries_, {})) {
    free_slots_.push_back(stored.slot);
  }
  ReplicatedLog log(durable_.base);
  std::vector<uint32_t> used;
  for (const auto& [index, stored] : found_) {
    if (follows(*stored.entry, log.last())) {
      log.append(stored.entry);
      entries_.push_back(stored);
      used.push_back(stored.slot);
    }
  }
  std::ranges::sort(used);
  std::erase_if(free_slots_, [&](uint32_t one) { return std::ranges::binary_search(used, one); });
  return log;
}

uint32_t LogStore::take_slot() {
  if (free_slots_.empty()) {
    return ++last_slot_;
  }
  const uint32_t slot = free_slots_.back();
  free_slots_.pop_back();
  return slot;
}

/// Updates `entries_` to match `log`: drops discarded entries and assigns storage slots to new
/// ones.
void LogStore::mirror(const ReplicatedLog& log) {
  const LogIndex base = log.base().position.index;
  const auto last = [this] { return entries_.back().entry->position; };
  while (!entries_.empty() && last().index > base && !log.contains(last())) {
    free_slots_.push_back(entries_.back().slot);
    entries_.pop_back();
  }
  for (LogIndex index = entries_.empty() ? base : std::max(base, last().index);
       index < log.last().index; ++index) {
    entries_.push_back({log.at(index + 1), take_slot()});
  }
}

void LogStore::save(const ReplicatedLog& log, const TermPromise& promise, const GapMark& gap) {
  found_.clear();
  mirror(log);
  // A write that completes synchronously may remove elements of `entries_` and invalidate
  // iterators, so each search starts from the front.
  const auto next_unwritten = [this] {
    return std::ranges::find(entries_, 0U, &StoredEntry::serial);
  };
  for (auto next = next_unwritten(); next != entries_.end(); next = next_unwritten()) {
    next->serial = ++last_serial_;
    if (!write(next->slot, {last_serial_, promise, log.base(), next->entry, gap})) {
      return;
    }
  }
  if (written_.promise != promise || written_.gap != gap ||
      (log.empty() && written_.base != log.base())) {
    static_cast<void>(write(kHeaderSlot, {++last_serial_, promise, log.base(), nullptr, gap}));
  }
}

/// Writes a record to a slot. Returns false if the storage engine refused it immediately, in which
/// case the next save() tries again.
bool LogStore::write(uint32_t slot, const LogRecord& record) {
  core::ShardCore& core = context_.core;
  written_ = {record.serial, record.promise, record.base, nullptr, record.gap};
  const StoreToken token = context_.make_token(core::IdKind::kLog, group_);
  const Durability durability =
      record.entry != nullptr ? context_.durability_of(*record.entry) : core.config.durability;
  const StoreStatus status =
      core.ports.store_state(key_of(slot), encode_log_record(record), durability, token);
  if (status == StoreStatus::kPending) {
    writes_.emplace(token, record);
  } else {
    complete(record, status != StoreStatus::kFailed);
  }
  return status != StoreStatus::kFailed;
}

void LogStore::on_stored(StoreToken token, bool ok) {
  if (auto finished = writes_.extract(token); !finished.empty()) {
    complete(std::move(finished.mapped()), ok);
  }
}

void LogStore::complete(LogRecord record, bool ok) {
  if (const auto stored = std::ranges::find(entries_, record.serial, &StoredEntry::serial);
      stored != entries_.end()) {
    stored->is_durable = ok;
    stored->serial = ok ? record.serial : 0;
  }
  if (!ok) {
    ++context_.core.metrics.storage_failures;
    written_ = durable_;
    return;
  }
  if (record.serial >= durable_.serial) {
    is_header_newest_ = std::exchange(record.entry, nullptr) == nullptr;
    durable_ = record;
  }
  if (written_.serial < durable_.serial) {
    // An earlier write failed and reset `written_` while this write was in progress.
    written_ = durable_;
  }
  const LogIndex base = std::min(durable_.base.position.index, written_.base.position.index);
  while (!entries_.empty() && entries_.front().entry->position.index <= base) {
    free_slots_.push_back(entries_.front().slot);
    entries_.pop_front();
  }
  if (is_header_newest_ && is_idle() && context_.core.storage.accepts_writes()) {
    for (const uint32_t slot : std::exchange(free_slots_, {})) {
      erase(slot);
    }
    last_slot_ = kHeaderSlot;
  }
}

/// Erases a slot without waiting for durability. If the record survives a crash, the restart
/// recognises it as obsolete.
void LogStore::erase(uint32_t slot) {
  if (context_.core.ports.store(key_of(slot), {}, Durability::kMemory, 0) == StoreStatus::kFailed) {
    ++context_.core.metrics.storage_failures;
  }
}

void LogStore::erase_all() {
  for (const StoredEntry& stored : std::exchange(entries_, {})) {
    erase(stored.slot);
  }
  for (const uint32_t slot : std::exchange(free_slots_, {})) {
    erase(slot);
  }
  erase(kHeaderSlot);
}

LogPosition LogStore::durable_last() const {
  LogPosition last = durable_.base.position;
  for (const StoredEntry& stored : entries_) {
    if (!stored.is_durable || !follows(*stored.entry, last)) {
      break;
    }
    last = stored.entry->position;
  }
  return last;
}

bool LogStore::holds(const KeyRef& key) const {
  return std::ranges::any_of(
      entries_, [&key](const StoredEntry& stored) { return mentions(*stored.entry, key); });
}

}  // namespace kindred::atomic

#include "replication/atomic/log/log_store.h"

#include <algorithm>
#include <utility>

namespace kindred::atomic {

KeyRef LogStore::key_of(uint32_t slot) const {
  const KeyPartitions& partitions = context_.core.topology.partitions();
  const uint64_t layer = group_ / partitions.slot_partitions();
  return KeyRef::log_record(group_, partitions, layer << 32 | slot);
}

void LogStore::restore(uint32_t slot, LogRecord record) {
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
}

ReplicatedLog LogStore::finish_restoring() {
  ReplicatedLog log(durable_.base);
  std::vector<uint32_t> used;
  for (const auto& [index, stored] : std::exchange(found_, {})) {
    if (follows(*stored.entry, log.last())) {
      log.append(stored.entry);
      push(stored);
      used.push_back(stored.slot);
    }
  }
  durable_count_ = entries_.size();
  std::ranges::sort(used);
  std::erase_if(free_slots_, [&](uint32_t one) { return std::ranges::binary_search(used, one); });
  return log;
}

void LogStore::push(StoredEntry stored) {
  for_each_key(*stored.entry, [this](const KeyRef& key) { ++mentions_[key.hash]; });
  stored.is_break = !entries_.empty() && !follows(*stored.entry, entries_.back().entry->position);
  breaks_ += stored.is_break ? 1 : 0;
  entries_.push_back(std::move(stored));
}

/// Call this before removing an element of `entries_`.
void LogStore::release(const StoredEntry& stored) {
  free_slots_.push_back(stored.slot);
  breaks_ -= stored.is_break ? 1 : 0;
  for_each_key(*stored.entry, [this](const KeyRef& key) {
    if (const auto count = mentions_.find(key.hash); --count->second == 0) {
      mentions_.erase(count);
    }
  });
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
    release(entries_.back());
    entries_.pop_back();
  }
  durable_count_ = std::min(durable_count_, entries_.size());
  for (LogIndex index = entries_.empty() ? base : std::max(base, last().index);
       index < log.last().index; ++index) {
    push({log.at(index + 1), take_slot()});
  }
}

void LogStore::save(const ReplicatedLog& log, const TermPromise& promise, const GapMark& gap) {
  mirror(log);
  // A write that completes synchronously may remove elements of `entries_` and invalidate
  // iterators, so each search starts anew.
  const auto next_unwritten = [this] {
    return std::ranges::find(first_undurable(), entries_.end(), 0U, &StoredEntry::serial);
  };
  // If the log is empty, the unwritten entries are obsolete. Write only the header record, after
  // which complete() erases the old entries from the disk.
  for (auto next = next_unwritten(); next != entries_.end() && !log.empty();
       next = next_unwritten()) {
    if (!writes_.empty() && context_.core.ports.is_queue_near_reserve()) {
      return;  // save() is called again when a pending write finishes.
    }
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

size_t LogStore::pending_bytes() const {
  size_t bytes = 0;
  for (const auto& [token, record] : writes_) {
    bytes += record.entry != nullptr ? record.entry->bytes() : 0;
  }
  return bytes;
}

void LogStore::on_stored(StoreToken token, bool ok) {
  if (auto finished = writes_.extract(token); !finished.empty()) {
    complete(std::move(finished.mapped()), ok);
  }
}

void LogStore::complete(LogRecord record, bool ok) {
  if (const auto stored =
          std::ranges::find(first_undurable(), entries_.end(), record.serial, &StoredEntry::serial);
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
    release(entries_.front());
    entries_.pop_front();
    durable_count_ -= std::min<size_t>(durable_count_, 1);
  }
  while (durable_count_ < entries_.size() && entries_[durable_count_].is_durable) {
    ++durable_count_;
  }
  if (is_header_newest_ && is_idle() && context_.core.storage.accepts_deletions()) {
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
  durable_count_ = breaks_ = 0;
  mentions_.clear();
  for (const uint32_t slot : std::exchange(free_slots_, {})) {
    erase(slot);
  }
  erase(kHeaderSlot);
}

LogPosition LogStore::durable_last() const {
  LogPosition last = durable_.base.position;
  if (breaks_ == 0 && durable_count_ > 0 && follows(*entries_.front().entry, last)) {
    return entries_[durable_count_ - 1].entry->position;
  }
  for (const StoredEntry& stored : entries_) {
    if (!stored.is_durable || !follows(*stored.entry, last)) {
      break;
    }
    last = stored.entry->position;
  }
  return last;
}

std::pair<LogIndex, LogIndex> LogStore::held_indexes() const {
  return entries_.empty() || breaks_ != 0 ? std::pair<LogIndex, LogIndex>(0, 0)
                                          : std::pair(entries_.front().entry->position.index,
                                                      entries_.back().entry->position.index);
}

}  // namespace kindred::atomic

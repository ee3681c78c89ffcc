#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/atomic/log/log_context.h"
#include "replication/atomic/log/log_record.h"
#include "replication/atomic/log/replicated_log.h"

namespace kindred::atomic {

/// Persists a group's log entries and the replica's vote in the storage engine. Each entry is
/// stored under a numbered key, called a slot (unrelated to hash slots). Slots are reused, so a
/// busy log overwrites the same records and leaves no tombstones in the engine.
class LogStore {
 public:
  LogStore(LogContext& context, uint16_t group) : context_(context), group_(group) {}

  /// Adds a record that was found in storage at startup.
  void restore(uint32_t slot, LogRecord record);
  /// Returns the log that those records hold.
  ReplicatedLog finish_restoring();
  /// Starts writing whatever is not stored yet, and retries failed writes.
  void save(const ReplicatedLog& log, const TermPromise& promise, const GapMark& gap);
  void on_stored(StoreToken token, bool ok);
  /// Removes all records, because this node no longer holds the group.
  void erase_all();

  const TermPromise& durable_promise() const { return durable_.promise; }
  const GapMark& durable_gap() const { return durable_.gap; }
  /// Returns the position of the last log entry that would survive a restart.
  LogPosition durable_last() const;
  /// Returns true if a stored entry writes the key, so that the write could be replayed after a
  /// restart.
  bool holds(const KeyRef& key) const { return mentions_.contains(key.hash); }
  /// Returns the first and last index of the entries that holds() covers.
  std::pair<LogIndex, LogIndex> held_indexes() const;
  /// Whether no entry is stored and no write is in progress.
  bool is_idle() const { return entries_.empty() && writes_.empty(); }
  /// The token of the oldest write in progress, or 0.
  StoreToken oldest_write() const { return writes_.empty() ? 0 : writes_.begin()->first; }
  size_t pending_writes() const { return writes_.size(); }
  /// Returns the total size of the log entries that are being written to the disk.
  size_t pending_bytes() const;

 private:
  /// The slot for the record that holds only the vote and the truncation point, without an entry.
  static constexpr uint32_t kHeaderSlot = 0;

  struct StoredEntry {
    SharedEntry entry;
    uint32_t slot = 0;
    /// The LogRecord::serial of the entry's record, or 0 if it has yet to be written.
    uint64_t serial = 0;
    bool is_durable = false;
    bool is_break = false;  // True if it did not follow the previous element, as after a gap.
  };

  auto first_undurable() { return entries_.begin() + static_cast<ptrdiff_t>(durable_count_); }
  void push(StoredEntry stored);
  void release(const StoredEntry& stored);
  void mirror(const ReplicatedLog& log);
  [[nodiscard]] bool write(uint32_t slot, const LogRecord& record);
  void complete(LogRecord record, bool ok);
  uint32_t take_slot();
  void erase(uint32_t slot);
  KeyRef key_of(uint32_t slot) const;

  LogContext& context_;
  const uint16_t group_;
  /// The entries after the last durable truncation point, in log order.
  std::deque<StoredEntry> entries_;
  /// The number of entries at the front of `entries_` that are known to be durable.
  size_t durable_count_ = 0;
  size_t breaks_ = 0;  // The number of elements with `is_break`.
  /// How often `entries_` mention each key hash.
  std::unordered_map<uint64_t, uint32_t> mentions_;
  std::map<StoreToken, LogRecord> writes_;
  LogRecord durable_;  // The newest durable record, without its entry.
  LogRecord written_;  // The newest record submitted to the storage engine, without its entry.
  /// True if the newest durable record is in kHeaderSlot, so that erasing the other slots cannot
  /// lose the vote or the truncation point.
  bool is_header_newest_ = false;
  uint64_t last_serial_ = 0;
  uint32_t last_slot_ = kHeaderSlot;
  /// The slots that can be reused. They still contain obsolete records.
  std::vector<uint32_t> free_slots_;
  /// The newest record found for each log index. It is used only during startup.
  std::map<LogIndex, StoredEntry> found_;
};

}  // namespace kindred::atomic

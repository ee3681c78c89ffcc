#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/atomic/log_record.h"
#include "replication/atomic/replicated_log.h"

namespace kindred {

/// Keeps a partition's log and promise in the storage engine. Each entry occupies a numbered slot.
/// Slots are reused, so a busy log overwrites a few records and leaves no tombstones in the engine.
class LogStore {
 public:
  LogStore(LogContext& context, uint16_t partition) : context_(context), partition_(partition) {}

  /// Takes a record that was found at startup. Returns the log that all records so far describe.
  ReplicatedLog restore(uint32_t slot, LogRecord record);
  /// Starts to write whatever the engine lacks, including writes that failed.
  void save(const ReplicatedLog& log, const TermPromise& promise);
  void on_stored(StoreToken token, bool ok);
  /// Removes all records, because this node no longer holds the partition.
  void erase_all();

  const TermPromise& durable_promise() const { return durable_.promise; }
  /// The end of the log that a restart would find.
  LogPosition durable_last() const;
  /// Whether a restart could find an entry for the key.
  bool holds(const KeyRef& key) const;
  /// Whether no entry is stored and no write is in progress.
  bool is_idle() const { return entries_.empty() && writes_.empty(); }
  /// The token of the oldest write in progress, or 0.
  StoreToken oldest_write() const { return writes_.empty() ? 0 : writes_.begin()->first; }
  size_t pending_writes() const { return writes_.size(); }

 private:
  static constexpr uint32_t kHeaderSlot = 0;  // holds a record without an entry

  struct StoredEntry {
    SharedEntry entry;
    uint32_t slot = 0;
    uint64_t serial = 0;  // of its record; 0 if it has yet to be written
    bool is_durable = false;
  };

  void mirror(const ReplicatedLog& log);
  [[nodiscard]] bool write(uint32_t slot, const LogRecord& record);
  void complete(LogRecord record, bool ok);
  uint32_t take_slot();
  void erase(uint32_t slot);
  KeyRef key_of(uint32_t slot) const;

  LogContext& context_;
  const uint16_t partition_;
  std::deque<StoredEntry> entries_;  // those after the durable base, by index
  std::map<StoreToken, LogRecord> writes_;
  LogRecord durable_;  // the newest record that is durable, without its entry
  LogRecord written_;  // the newest record that was handed to the engine, without its entry
  bool is_header_newest_ =
      false;  // `durable_` is in the header slot, so no other slot is needed for it
  uint64_t last_serial_ = 0;
  uint32_t last_slot_ = kHeaderSlot;
  std::vector<uint32_t> free_slots_;       // they still hold obsolete records
  std::map<LogIndex, StoredEntry> found_;  // at startup: the newest record of each index
};

}  // namespace kindred

#pragma once

#include <cstdint>
#include <optional>

#include "replication/causal/state.h"
#include "replication/ports/log_entry.h"

namespace kindred::atomic {

/// Records that a replica has skipped log entries and has not fetched their writes yet (see
/// LogGap). The default value means that it has not.
struct GapMark {
  /// Once the log is committed up to here, each skipped write is in the stores of a majority or in
  /// a later entry of this log.
  LogPosition end;
  bool has_dropped_writes = false;  // True if the replica had stored some of those entries.

  friend bool operator==(const GapMark&, const GapMark&) = default;
};

/// One stored record of a group's log (docs/design/formats.md). Every record includes the
/// replica's current vote (`promise`) and the log's truncation point (`base`), so that appending an
/// entry takes only one write.
struct LogRecord {
  /// A number that increases with each record that the replica writes for the group.
  uint64_t serial = 0;
  TermPromise promise;
  LogBase base;
  SharedEntry entry;  // The log entry, or null if the record only updates the other fields.
  GapMark gap = {};
};

/// Encodes an entry that the leader has built, and returns it as every replica will hold it.
[[nodiscard]] SharedEntry seal_entry(const LogEntry& entry);
/// Encodes an entry without checking that it is valid.
[[nodiscard]] EncodedEntry encode_entry(const LogEntry& entry);
/// Returns the entry, or null if the bytes are malformed. `encoded` must own its values.
[[nodiscard]] SharedEntry decode_entry(EncodedEntry encoded);

/// Wraps the record in a State, which is the only thing that engines store. Large values are shared
/// with the entry, not copied.
[[nodiscard]] State encode_log_record(const LogRecord& record);
/// Decodes a log record, or returns nullopt if `state` is not one. The result owns its values.
[[nodiscard]] std::optional<LogRecord> decode_log_record(const State& state);

}  // namespace kindred::atomic

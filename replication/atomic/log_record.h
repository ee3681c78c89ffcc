#pragma once

#include <cstdint>
#include <optional>

#include "replication/causal/state.h"
#include "replication/ports/log_entry.h"

namespace kindred {

/// One stored record of a partition's log (docs/design/formats.md). Every record repeats the
/// promise and the base, so that appending an entry takes one write.
struct LogRecord {
  uint64_t serial = 0;  // increases with each record that a replica writes for the partition
  TermPromise promise;
  LogBase base;
  SharedEntry entry;  // may be null
};

/// Wraps the record in a State, which is the only thing that engines store. Large values are shared
/// with the entry, not copied.
[[nodiscard]] State encode_log_record(const LogRecord& record);
/// Returns nothing if the state is not a log record. The result owns its values.
[[nodiscard]] std::optional<LogRecord> decode_log_record(const State& state);

}  // namespace kindred

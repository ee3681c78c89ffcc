#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "protocol/resp/parser.h"
#include "server/transfer/follow/import_status.h"
#include "server/transfer/follow/spool.h"
#include "server/transfer/key_stream.h"

namespace kindred::transfer {

/// A command for the target.
struct Change {
  Command words;  // The command's name is in upper case.
  uint64_t database = 0;
  std::optional<uint64_t> offset = {};  // Where it starts, if it comes from the stream.
};

/// The range of batch sizes. Larger batches would be no more efficient.
inline constexpr size_t kBatchChangesMin = 250;
inline constexpr size_t kBatchChangesMax = 4000;

/// The changes for one transaction at the target.
struct ChangeBatch {
  size_t changes_max = kBatchChangesMax;
  std::vector<Change> changes = {};
  size_t bytes = 0;

  void add(Change change);
  bool is_full() const { return changes.size() >= changes_max || bytes >= (4 << 20); }
};

/// Divides a replication stream into batches, without dividing any of its transactions. It leaves
/// out the commands that only concern replication. Not thread-safe.
class BatchReader {
 public:
  /// The next byte of `stream` is at `offset`, where `database` is selected.
  BatchReader(Spool& stream, uint64_t offset, uint64_t database, ImportStatus& status)
      : stream_(stream),
        status_(status),
        read_offset_(offset),
        parsed_{offset, database},
        returned_(parsed_) {}

  /// Returns changes that have arrived and end at or before the offset `limit`. It does not wait.
  ChangeBatch next(uint64_t limit, size_t changes_max = kBatchChangesMax);

  /// These describe the point up to which next() has returned the stream.
  uint64_t offset() const { return returned_.offset; }
  uint64_t database() const { return returned_.database; }

 private:
  struct Point {
    uint64_t offset;
    uint64_t database;
  };

  bool refill(uint64_t limit);
  void take(Command words, ChangeBatch* batch);

  Spool& stream_;
  ImportStatus& status_;
  const resp::RequestLimits limits_{int64_t{1} << 40, size_t{1} << 40};
  resp::RequestParser parser_{limits_};
  uint64_t read_offset_;
  Point parsed_;
  Point returned_;
  bool is_in_transaction_ = false;
  std::vector<Change> pending_;  // The changes between `returned_` and `parsed_`.
};

}  // namespace kindred::transfer

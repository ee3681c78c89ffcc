#pragma once

#include <functional>
#include <list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ports/large_ports.h"
#include "server/storage/writes/write_group.h"

namespace kindred::storage {

/// A worker's pending large writes. They bypass group commit so that they do not delay other
/// writes. To preserve ordering, later writes to the same keys and later range reads also wait in
/// this queue.
class LargeWrites {
 public:
  /// Returns true if the write is large, or its key already has a write in this queue.
  [[nodiscard]] bool must_queue(const GroupedWrite& write) const;
  /// Queues a write, copying its key and any bytes that it does not own.
  void add(const GroupedWrite& write);
  void add(PendingRangeRead range);
  bool empty() const { return entries_.empty(); }

  /// Cancels the key's queued incremental updates after an earlier write that they build on has
  /// failed. It stops at the next write of a full record, and skips writes that have already been
  /// submitted.
  void cancel_changes(std::string_view stored_key);
  /// Returns the key's latest queued write, or null. The pointer is valid until that write leaves
  /// the queue.
  const GroupedWrite* find(std::string_view stored_key) const;

  /// Moves the small writes and range reads that no longer wait for an earlier entry to `group`,
  /// the next group commit. Returns the large writes that can now be submitted. `is_grouped` must
  /// return true if a key has an unfinished write in a group commit, because a large write to that
  /// key has to wait for it.
  std::vector<const GroupedWrite*> advance(const std::function<bool(std::string_view)>& is_grouped,
                                           WriteGroup* group);

  struct Entry {
    std::string stored_key;
    UnencodedRecord unencoded;
    GroupedWrite write;
    std::optional<PendingRangeRead> range;  // Set if this entry is a range read instead of a write.
    bool is_submitted = false;
  };
  /// Removes and returns the entry of a completed write.
  std::list<Entry> take(const GroupedWrite* write);

 private:
  std::list<Entry> entries_;  // Ordered oldest first.
};

}  // namespace kindred::storage

#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/ports/key_cursor.h"

namespace kindred {

/// Finds the keys that die by time at a shard's copies, whether anybody touches them or not, and
/// puts them among the ReplicaNotifications. It writes nothing, and costs nothing while it is off.
class ExpiryWatch {
 public:
  /// A key is told so long after its end: a write that found it alive has arrived by then.
  static constexpr uint64_t kGraceMs = 100;

  explicit ExpiryWatch(ShardCore& core) : core_(core) {}

  /// Of keys that die from now on.
  void turn(bool is_on, Now now);
  void on_flush(DatabaseSet databases, Now now);
  /// Some twenty times a second while it is on.
  void look(Now now);
  /// Tells those that were written again after their end. Before that write is told.
  void tell_replaced();
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done, Now now);

 private:
  void begin_search(ExpiryIndex::Moment from, Now now);
  void read(Now now);
  void tell(std::vector<ExpiryIndex::Entry> dead);

  ShardCore& core_;
  // The search for keys that the index does not have.
  std::vector<uint16_t> partitions_;  // to do; the last one is under way
  ExpiryIndex::Moment from_;
  std::optional<ExpiryIndex::Moment> next_from_;  // of the search that follows this one
  uint64_t told_behind_ms_ = 0;
  KeyCursor place_;
  uint64_t counter_ = 0;
  uint64_t request_ = 0;
};

}  // namespace kindred

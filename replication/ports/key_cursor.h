#pragma once

#include <cstdint>
#include <string>
#include <tuple>

#include "replication/ports/messages.h"
#include "replication/ring/slot.h"

namespace kindred {

/// Returns true if `a` precedes `b` in the storage engine's key order.
inline bool is_stored_before(const KeyRef& a, const KeyRef& b) {
  return std::tuple(a.slot, a.hash, a.key.size(), a.key) <
         std::tuple(b.slot, b.hash, b.key.size(), b.key);
}

/// A cursor for reading a partition page by page, in the storage order (slot, hash, key).
struct KeyCursor {
  uint16_t slot = 0;
  uint64_t hash = 0;
  /// If not empty, reading resumes strictly after this key among the keys with the same hash.
  std::string after_key;

  void seek_after(const KeyRef& key) {
    slot = key.slot;
    hash = key.hash;
    after_key.assign(key.key);
  }
  /// Moves the cursor before the partition's first key.
  void seek_to_first(uint16_t partition, const KeyPartitions& partitions) {
    slot = partitions.slots_of(partition).first;
    hash = 0;
    after_key.clear();
  }
  /// Returns a request for the keys after the cursor, which is valid until the cursor changes. The
  /// caller sets the page size.
  FetchRange range(uint16_t partition, MessageId id) const {
    FetchRange range;
    range.id = id;
    range.partition = partition;
    range.from_slot = slot;
    range.from_hash = hash;
    range.after_key = after_key;
    return range;
  }
};

}  // namespace kindred

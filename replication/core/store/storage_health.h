#pragma once

#include "replication/ports/ports.h"

namespace kindred::core {

/// Whether the storage engine accepts writes. While it does not, every attempt to store a key, a
/// hint or metadata fails immediately.
struct StorageHealth {
  StorageFault fault = StorageFault::kNone;
  bool uses_reserve = false;  // Less than `disk-reserve` is free.
  /// The disk is nearly full. The shard behaves as after a fault, except that it can free space.
  bool is_deleting_only = false;

  bool accepts_writes() const { return accepts_deletions() && !is_deleting_only; }
  /// Returns whether round marks, and keys that do not grow, can be stored.
  bool accepts_deletions() const { return fault == StorageFault::kNone; }
  /// Returns the error for a client whose write could not be stored.
  OutcomeCode write_error() const {
    switch (is_deleting_only ? StorageFault::kFull : fault) {
      case StorageFault::kFull:
        return OutcomeCode::kStorageFull;
      case StorageFault::kReadOnly:
        return OutcomeCode::kStorageReadOnly;
      case StorageFault::kNone:
      case StorageFault::kFailing:
        break;
    }
    return OutcomeCode::kStorageFailed;
  }
};

}  // namespace kindred::core

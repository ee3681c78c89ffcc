#pragma once

#include "replication/ports/ports.h"

namespace kindred::core {

/// Whether the storage engine accepts writes. While it does not, every attempt to store a key, a
/// hint or metadata fails immediately.
struct StorageHealth {
  StorageFault fault = StorageFault::kNone;

  bool accepts_writes() const { return fault == StorageFault::kNone; }
  /// Returns the error for a client whose write could not be stored.
  OutcomeCode write_error() const {
    switch (fault) {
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

#pragma once

#include <cstdint>
#include <string>

#include "plugins/api/registry.h"
#include "replication/base/result.h"

namespace kindred::storage {

/// The result of salvaging a corrupt engine directory.
struct Salvage {
  std::string quarantine_dir = {};  // The directory to which the corrupt files were moved.
  uint64_t records = 0;             // The number of records recovered.
  uint64_t ranges_lost = 0;         // The number of key ranges that could not be read completely.
};

/// Rebuilds a corrupt engine directory from its readable data, and moves the old files to another
/// directory. Each slot is copied only up to its first read error, because reading past the damage
/// could return old values that had been overwritten. The node must then fetch the missing data
/// from other replicas. The engine must be closed. The call blocks until all data has been copied.
Result<Salvage> salvage_engine(const plugins::Registry& registry, const std::string& engine,
                               const plugins::OpenOptions& options);

/// Completes or discards a salvage that a crash interrupted. Call it before opening the engine.
Result<> finish_salvage(const std::string& dir);

}  // namespace kindred::storage

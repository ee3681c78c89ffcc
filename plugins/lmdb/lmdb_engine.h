// The LMDB storage engine. Each node has one B+tree in a memory-mapped file.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::lmdb {

// The engine is thread-safe, and each batch is one transaction. LMDB has no log, so a power loss
// after an unsynced commit could corrupt the entire file. Every commit therefore syncs its data
// pages, even with kNone or kAsync. kGroup also syncs the root page, once for all waiting writers.
//
// Settings:
// - map-bytes [1 GiB]: the initial size of the memory map, which doubles when full.
// - file-bytes-max [16 TiB]: the maximum file size. Writes beyond it return kNoSpace.
// - sync-commits [yes]: with "no", kNone and kAsync do not sync. This is much faster, but a machine
// crash may destroy the database.
inline constexpr Capabilities kCapabilities = {
    .persistent = true, .can_sync = true, .checkpoint = true};

OpenedEngine open_lmdb_engine(const OpenOptions& options);

// Returns the factory that is registered as "lmdb".
EngineFactory lmdb_engine_factory();

}  // namespace kindred::plugins::lmdb

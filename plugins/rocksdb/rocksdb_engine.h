// The default storage engine. Each node has one RocksDB database.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::rocks {

// The engine is thread-safe. kNone bypasses the write-ahead log, kAsync leaves syncing to the
// operating system, and concurrent kGroup calls share one sync.
// The settings and their defaults are (see rocksdb_options.cc):
//   block-cache-bytes [256 MiB], write-buffer-bytes [64 MiB], write-buffers-max [3],
//   log-bytes-max [512 MiB], open-files-max [512], bloom-bits-per-key [10],
//   background-jobs-max [2], compaction-bytes-max [1 GiB], compression [lz4] (lz4 | none)
inline constexpr Capabilities kCapabilities = {
    .try_get = true, .persistent = true, .can_sync = true, .checkpoint = true};

OpenedEngine open_rocksdb_engine(const OpenOptions& options);

// Returns the factory that is registered as "rocksdb".
EngineFactory rocksdb_engine_factory();

}  // namespace kindred::plugins::rocks

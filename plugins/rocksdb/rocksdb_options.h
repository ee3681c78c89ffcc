// RocksDB options, tuned for small point reads and writes with bounded resource use.
#pragma once

#include <rocksdb/options.h>

#include "plugins/api/engine.h"

namespace kindred::plugins::rocks {

// Builds the options from the engine settings. Returns kInvalidArgument for an unknown or malformed
// setting.
Status make_options(const OpenOptions& requested, rocksdb::Options* options);

// While this exists, the calling thread reads table files only from the kernel's page cache.
// Whatever would wait for the disk fails instead, as does a read that is too large for an event
// loop.
class CachedReadsOnly {
 public:
  CachedReadsOnly();
  CachedReadsOnly(const CachedReadsOnly&) = delete;
  CachedReadsOnly& operator=(const CachedReadsOnly&) = delete;
  ~CachedReadsOnly();
};

}  // namespace kindred::plugins::rocks

// File system helpers for the RocksDB engine.
#pragma once

#include <rocksdb/env.h>

#include <memory>
#include <string>

#include "plugins/api/status.h"

namespace kindred::plugins::rocks {

// Checks that `dir` is writable by writing, syncing and deleting a test file.
Status try_writing(const std::string& dir);

// Returns a logger that writes RocksDB's warnings and errors to `dir`/LOG, which is truncated at 1
// MiB. It ignores write errors, whereas RocksDB's own logger would abort the process.
std::shared_ptr<rocksdb::Logger> open_event_log(const std::string& dir);

// Returns a RocksDB environment whose table files support the non-blocking reads described below.
rocksdb::Env* environment();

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

// The file system through which RocksDB reads and writes its files.
#pragma once

#include <rocksdb/env.h>

#include <memory>
#include <string>

#include "plugins/api/status.h"
#include "plugins/api/sync_marks.h"

namespace kindred::plugins::rocks {

// Reports unreadable bytes as corruption, supports CachedReadsOnly, and records how far the logs
// and the manifest have been synced. It must outlive the database.
class DatabaseFiles {
 public:
  explicit DatabaseFiles(const std::string& dir);

  // Reads the previous run's list of synced files, and calls verify().
  Status recover();
  // Returns kCorruption unless all synced bytes are intact. Otherwise it removes the unsynced end
  // of the manifest, which RocksDB would take for corruption if it were torn. The database must be
  // closed.
  Status verify();
  // Returns whether verify() has succeeded. Any damage in a log is then in its unsynced end.
  bool is_verified() const { return is_verified_; }
  rocksdb::Env* environment() const { return environment_.get(); }

 private:
  const std::string dir_;
  SyncedFiles synced_;
  const std::unique_ptr<rocksdb::Env> environment_;
  bool is_verified_ = false;
};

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

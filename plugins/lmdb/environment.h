// An exclusively locked LMDB environment whose memory map grows on demand.
#pragma once

#include <lmdb.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>

#include "plugins/api/engine.h"
#include "plugins/api/files.h"
#include "plugins/api/status.h"

namespace kindred::plugins::lmdb {

// Converts an LMDB error to a Status. `where` is the path to include in the message.
Status status_of(int error, const std::string& where);

// A reader-writer lock that transactions hold shared and a map resize holds exclusively. The
// turnstile prevents a steady stream of readers from starving the resize.
class Gate {
 public:
  void lock_shared() {
    const std::lock_guard turnstile_lock(turnstile_);
    inside_.lock_shared();
  }
  void unlock_shared() { inside_.unlock_shared(); }
  void lock() {
    turnstile_.lock();
    inside_.lock();
  }
  void unlock() {
    inside_.unlock();
    turnstile_.unlock();
  }

 private:
  std::mutex turnstile_;
  std::shared_mutex inside_;
};

struct EnvironmentSettings {
  std::uint64_t map_bytes = 0;      // The initial size of the memory map.
  std::uint64_t map_bytes_max = 0;  // The maximum file size.
  bool sync_commits = true;         // True if every commit syncs its data pages to disk.
};

// All methods except the destructor are thread-safe. Calls to read() and write() must not be
// nested.
class Environment {
 public:
  // Opens the environment in the existing directory `dir`. Sets `opened` only on success.
  static Status open(const std::string& dir, const EnvironmentSettings& settings,
                     std::unique_ptr<Environment>* opened);
  ~Environment();
  Environment(const Environment&) = delete;
  Environment& operator=(const Environment&) = delete;

  // Runs `body` in a read-only transaction and converts its result to a Status. MDB_NOTFOUND
  // becomes kNotFound.
  Status read(const std::function<int(MDB_txn*)>& body);
  // Runs `body` in a write transaction, which commits only if `body` returns MDB_SUCCESS. If the
  // map is full, the transaction is aborted and `body` runs again.
  Status write(const std::function<int(MDB_txn*)>& body);
  // Makes all earlier writes durable. Concurrent callers share one sync.
  Status sync();
  // Writes a consistent, compacted and synced copy into the empty directory `dir`. The map cannot
  // grow during the copy. A slow copy calls `captured` once its contents are fixed.
  Status copy(const std::string& dir, const std::function<void()>& captured);
  // Returns empty statistics after an error.
  EngineStats stats();

  MDB_dbi records() const { return records_; }
  const std::string& dir() const { return dir_; }

 private:
  Environment(const std::string& dir, const EnvironmentSettings& settings);

  Status open_map();
  int attempt(const std::function<int(MDB_txn*)>& body);
  int write_dummy(MDB_txn* txn) const;
  Status grow();

  const std::string dir_;
  const EnvironmentSettings settings_;
  // Two nodes must never share their data, and LMDB breaks if one process opens an environment
  // twice.
  const File lock_;
  MDB_env* env_ = nullptr;
  MDB_dbi records_ = 0;
  MDB_dbi dummy_table_ = 0;
  Gate gate_;
  std::mutex write_mutex_;
  std::uint64_t map_bytes_ = 0;  // Changed only while write_mutex_ and gate_ are held exclusively.

  std::atomic<std::uint64_t> commits_ = 0;  // The number of committed transactions.
  std::mutex sync_mutex_;
  /// The number of commits that have been synced to disk. Guarded by sync_mutex_.
  std::uint64_t synced_commits_ = 0;
};

}  // namespace kindred::plugins::lmdb

// The write-ahead log for batches that have not been flushed to the engine yet.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/files.h"
#include "plugins/api/status.h"
#include "plugins/api/sync_marks.h"
#include "plugins/api/write_batch.h"

namespace kindred::plugins::buffer {

// An append-only log file. Each batch has a checksum, and a mark in the file's header tells how
// many bytes have been synced. The file is preallocated with zeros, because syncing a file that has
// not grown takes a third less CPU and needs no file system journal write. Calls to append() must
// be serialized. sync() is thread-safe.
class WriteLog {
 public:
  // Durably creates the file, which must not exist, and its directory if necessary.
  static Status create(const std::string& path, std::unique_ptr<WriteLog>* log);

  // Appends the batch without syncing it to disk. After an error, the next batch is written at the
  // same offset.
  Status append(const WriteBatch& batch);
  // Makes the first `bytes` of the log durable. Concurrent calls share syncs.
  Status sync(std::uint64_t bytes);
  // The mark of one sync becomes durable with the next. Call this at intervals, to sync the mark of
  // a log that has not grown since the previous call. An error breaks the log.
  void sync_mark_if_idle();
  std::uint64_t bytes() const { return bytes_.load(std::memory_order_acquire); }
  // Returns true if an fsync of this log has failed. Nothing more may then be appended, but the
  // intact part of the file can still be replayed.
  bool is_broken() const;

 private:
  WriteLog(const std::string& path, std::uint64_t seed);
  int reserve(std::uint64_t bytes);
  Status sync_once(std::unique_lock<std::mutex>& lock);

  const std::string path_;
  const File file_;
  const std::uint64_t seed_;
  std::atomic<std::uint64_t> bytes_;  // The end offset of the last complete record.
  std::uint64_t reserved_bytes_;      // The file size, including preallocated space.
  std::string record_;                // A reusable buffer for encoding records.

  mutable std::mutex mutex_;
  std::condition_variable synced_;
  std::uint64_t synced_bytes_ = SyncMark::kBytes;
  std::uint64_t idle_bytes_ = 0;  // The size at the previous call of sync_mark_if_idle().
  SyncMark mark_;                 // Used by the thread that has set `is_syncing_`.
  bool is_syncing_ = false;
  bool is_broken_ = false;
};

struct ReadLogOptions {
  // The log is known to have been synced. Otherwise a crash may have interrupted its creation.
  bool must_exist = false;
  // Replays all intact batches, instead of reporting damage.
  bool salvages = false;
};

// Calls `replay` for each batch in order, stopping at an unsynced tail that was torn by a crash.
// Returns kCorruption if synced bytes are damaged or missing.
Status read_log(const std::string& path, const ReadLogOptions& options,
                const std::function<void(const WriteBatch& batch)>& replay);

// Removes the file durably. A missing file is not an error.
Status remove_log(const std::string& path);
// Syncs log files left by a previous run. Missing files are ignored.
Status sync_logs(const std::vector<std::string>& paths);
// Lists the log files in `dir`, oldest first. A missing directory is treated as empty.
Status list_logs(const std::string& dir, std::vector<std::string>* paths);
// Returns the path of the log file with the given sequence number.
std::string log_path(const std::string& dir, std::uint64_t number);
// Returns the sequence number in a log file's name, or 0 if `path` is not a log file.
std::uint64_t log_number(std::string_view path);

}  // namespace kindred::plugins::buffer

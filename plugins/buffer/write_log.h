// A file of batches that an engine has yet to take.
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

#include "plugins/api/status.h"
#include "plugins/api/write_batch.h"

namespace kindred::plugins::buffer {

// Only ever appended to. Each batch has a checksum, so one that a loss of power cut short is known.
// Zeros lie ahead of what is written: a sync of a file that does not grow costs a third less CPU,
// and the file system need not write its journal for it.
// append() is for one thread at a time, sync() for any.
class WriteLog {
 public:
  // Makes the file, which must not exist, and its entry in the directory durable.
  static Status create(const std::string& path, std::unique_ptr<WriteLog>* log);
  ~WriteLog();
  WriteLog(const WriteLog&) = delete;
  WriteLog& operator=(const WriteLog&) = delete;

  // Handed to the operating system. After an error the next batch takes the same place.
  Status append(const WriteBatch& batch);
  // Everything up to `bytes` is on the device. Concurrent calls share syncs.
  Status sync(std::uint64_t bytes);
  std::uint64_t bytes() const { return bytes_.load(std::memory_order_acquire); }
  // Nothing may be appended any more: what is there is read as far as it is intact.
  bool is_broken() const;

 private:
  WriteLog(int file, std::uint64_t seed);
  Status reserve(std::uint64_t bytes);

  const int file_;
  const std::uint64_t seed_;
  std::atomic<std::uint64_t> bytes_;  // written whole
  std::uint64_t reserved_bytes_;      // the file's size
  std::string record_;                // its memory is used again

  mutable std::mutex mutex_;
  std::condition_variable synced_;
  std::uint64_t synced_bytes_ = 0;
  bool is_syncing_ = false;
  bool is_broken_ = false;
};

// Calls `replay` with each batch, in order, up to where a crash or a loss of power left nothing
// whole. Damage that these can't explain is kCorruption; if it is to be borne, whatever is intact
// is replayed.
Status read_log(const std::string& path, bool bears_damage,
                const std::function<void(const WriteBatch& batch)>& replay);

// Durably. Those that are not there are no error.
Status remove_logs(const std::vector<std::string>& paths);
// Puts what a run before wrote on the device. Those that are not there are no error.
Status sync_logs(const std::vector<std::string>& paths);
// Durably. One that is there is no error.
Status make_directory(const std::string& dir);
// The files that lie in `dir`, the oldest first; none where there is no such directory.
Status list_logs(const std::string& dir, std::vector<std::string>* paths);
// How the log with that number is called.
std::string log_path(const std::string& dir, std::uint64_t number);
// The number of that name; 0: it is no log.
std::uint64_t log_number(std::string_view path);

}  // namespace kindred::plugins::buffer

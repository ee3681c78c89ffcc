// Records of what has been synced, by which an engine tells lost data from a write that a crash
// interrupted. See docs/design/storage.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "plugins/api/files.h"
#include "plugins/api/status.h"

namespace kindred::plugins {

// The names of the default engine's two lists of synced files.
inline constexpr char kListOfWriteLogs[] = "/WRITE-LOGS";
inline constexpr char kListOfRocksdbFiles[] = "/SYNCED";

// A small value at the start of a file that is overwritten in place. It has two slots, and the one
// that the last sync made durable is never written, so a power failure leaves at least that one.
// Not thread-safe.
class SyncMark {
 public:
  static constexpr std::size_t kBytes = 4096;  // The size of both slots.

  // Returns the first kBytes of a new file. The file must be synced before write() is called.
  static std::string initial_bytes(std::string_view value);
  // Returns the newest intact value in a file's contents.
  static std::optional<std::string_view> read(std::string_view file);
  static bool fits(std::string_view value);

  // Returns 0 or an errno value.
  int write(const File& file, std::string_view value);
  // Call this after each sync of the file. No write() may overlap with the sync.
  void synced() { durable_ += std::exchange(is_dirty_, false) ? 1 : 0; }
  // Returns whether a value has been written since the last sync.
  bool is_dirty() const { return is_dirty_; }

 private:
  std::uint64_t durable_ = 0;  // The version of the durable value. Its parity selects the slot.
  bool is_dirty_ = false;
};

// A durable list of the numbered files that must exist in a directory. Add a file after it has been
// synced, and remove it before it is deleted. Thread-safe.
class SyncedFiles {
 public:
  struct Entry {
    std::uint64_t bytes = 0;     // The length of a prefix that no longer changes.
    std::uint64_t checksum = 0;  // That of the prefix.
    bool operator==(const Entry&) const = default;
  };
  using Entries = std::map<std::uint64_t, Entry>;

  // The list starts empty, and replaces any file at `path` when it is first saved.
  explicit SyncedFiles(std::string path) : path_(std::move(path)) {}

  // Reads the list of the previous run. Returns kCorruption if it is missing or damaged. That run
  // may have been killed before it synced the list, so the list does not count as saved.
  Status load();
  Entries entries() const;

  // These return once the list is durable. After an error, the disk has the old or the new list.
  Status set(std::uint64_t number, const Entry& entry);
  Status remove(std::uint64_t number);
  Status save();

 private:
  Status save_locked();

  const std::string path_;
  mutable std::mutex mutex_;
  Entries entries_;
  bool is_saved_ = false;
  std::optional<File> file_;  // Open once this run has replaced the file.
  SyncMark mark_;
};

}  // namespace kindred::plugins

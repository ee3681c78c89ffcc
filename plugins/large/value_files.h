// Files that hold one value each.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"

namespace kindred::plugins::large {

// The reference that an engine stores in place of a file-backed value.
struct Reference {
  std::uint64_t file = 0;   // The file number.
  std::uint64_t bytes = 0;  // The size of the value.

  // Returns true if `value` has the format of a reference. An ordinary value that happens to match
  // must be stored in a file, so that it is not mistaken for a reference when it is read.
  static bool is_reference(std::string_view value);
  static Reference decode(std::string_view value);
  std::string encode() const;

  bool operator==(const Reference&) const = default;
};

// A directory of write-once value files. The caller assigns file numbers, starting at 1. Calls to
// write() must be serialized, and the other methods are thread-safe.
// Values are not checksummed here, because the server's records carry their own checksums.
class ValueFiles {
 public:
  // Called after each chunk of a large value is read or written. See OpenOptions::on_progress.
  using OnProgress = std::function<void(const Progress&)>;
  explicit ValueFiles(std::string dir, OnProgress on_progress = {})
      : dir_(std::move(dir)), on_progress_(std::move(on_progress)) {}

  // Deletes a partial file left by a crash. Errors are ignored.
  void remove_unfinished() const;
  // Lists the file numbers in ascending order. A missing directory is treated as empty.
  Status list(std::vector<std::uint64_t>* files) const;

  // Writes and syncs a file, leaving nothing behind on failure. It writes in small chunks, so that
  // a sync of another file waits for at most one chunk.
  Status write(std::uint64_t file, std::string_view key, std::string_view value) const;
  // Reads a value. Returns kNotFound if the file is missing, or kCorruption if it is truncated.
  Status read(const Reference& reference, std::string_view key, std::string* value) const;
  // Reads the key stored in a file and the size of its value.
  Status read_key(std::uint64_t file, std::string* key, std::uint64_t* value_bytes) const;
  // Deletes a file. A missing file is not an error.
  Status remove(std::uint64_t file) const;

  // Creates `dir` and durably hard-links or copies all files into it. Must not run concurrently
  // with remove().
  Status link_to(const std::string& dir) const;

 private:
  std::string path_of(std::uint64_t file) const;
  void report_progress(const Progress& progress) const;

  const std::string dir_;
  const OnProgress on_progress_;
};

}  // namespace kindred::plugins::large

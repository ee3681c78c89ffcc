#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <span>
#include <string>
#include <string_view>

namespace kindred::transfer {

/// A queue of bytes on disk. Its files have no names, so they disappear with the process, and each
/// is freed once it has been read. Thread-safe.
class Spool {
 public:
  explicit Spool(std::string directory, uint64_t file_bytes = 256 << 20)
      : directory_(std::move(directory)), file_bytes_(file_bytes) {}
  ~Spool();

  void append(std::string_view bytes);
  /// Removes the oldest bytes and returns their number, which is 0 if the queue is empty or has
  /// failed.
  size_t read(std::span<char> to);

  /// Returns the number of bytes ever appended.
  uint64_t appended() const;
  /// Returns the first I/O error, or an empty string.
  std::string error() const;

 private:
  bool add_file();
  void note_failure();

  const std::string directory_;
  const uint64_t file_bytes_;
  mutable std::mutex mutex_;
  std::deque<int> files_;
  uint64_t appended_ = 0;
  uint64_t read_ = 0;
  std::string error_;
};

}  // namespace kindred::transfer

#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace kindred::transfer {

/// Records the progress of an import in FILE.imported, so that it can be resumed.
class Bookmark {
 public:
  struct ResumePoint {
    /// All keys before this file offset have been imported, except those in `left_over`.
    uint64_t position = 0;
    std::set<uint64_t> left_over;  // The offsets of keys that failed or are unacknowledged.
  };

  /// `identity` distinguishes this import from others. It must not contain whitespace.
  Bookmark(const std::string& file, std::string identity)
      : path_(file + ".imported"), identity_(std::move(identity)) {}

  /// Returns the saved progress, or nullopt if there is none for this import.
  [[nodiscard]] std::optional<ResumePoint> read() const;
  [[nodiscard]] bool write(const ResumePoint& resume_point) const;
  void remove() const;

 private:
  std::string path_;
  std::string identity_;
};

}  // namespace kindred::transfer

#pragma once

#include <memory>
#include <string>

namespace kindred::restore {

/// A private directory for unpacked checkpoints, which is removed with this object.
class ScratchDirectory {
 public:
  /// Creates a directory in `parent`, and removes those that killed processes left there. Returns
  /// null and sets `error` on failure.
  static std::unique_ptr<ScratchDirectory> create(const std::string& parent, std::string* error);
  ~ScratchDirectory();
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  const std::string& path() const { return path_; }

 private:
  explicit ScratchDirectory(std::string path);

  std::string path_;
  int descriptor_;
  bool is_locked_;  // The lock shows other processes that the directory is in use.
};

}  // namespace kindred::restore

#pragma once

#include <atomic>
#include <string>

#include "server/backup/files.h"

namespace kindred::backup {

/// Writes one node's part of one backup. The methods block, and return an error message or an empty
/// string. Only cancel() may be called while another method runs.
class PartWriter {
 public:
  enum class Layout : uint8_t {
    kShared,  // The files are copied to a directory that successive backups share.
    kLinked,  // The backup holds its own files, as hard links where possible.
  };

  /// The backup is `root`/`name`. The caller fills in all of `manifest` except the files.
  PartWriter(Path root, std::string name, Layout layout, Manifest manifest);

  /// Checks that the name is valid and unused, and that `root` is writable.
  [[nodiscard]] std::string prepare();
  /// Stores the files under `checkpoint`, and then the manifest.
  [[nodiscard]] std::string store(const Path& checkpoint);
  /// Records that all nodes have stored their parts.
  [[nodiscard]] std::string confirm();
  /// Removes what store() has written, except for files that other backups use.
  [[nodiscard]] std::string discard();
  /// Makes store() fail soon.
  void cancel() { is_cancelled_ = true; }
  bool is_cancelled() const { return is_cancelled_; }

  const Path& root() const { return root_; }
  Path path() const { return root_ / name_; }
  const Manifest& manifest() const { return manifest_; }
  /// Returns the size of the files that store() did not find in an earlier backup.
  uint64_t added_bytes() const { return added_bytes_; }

 private:
  std::string store_directory(const Path& checkpoint, const Path& relative);
  std::string store_file(const Path& source, StoredFile* file);

  const Path root_;
  const std::string name_;
  const Layout layout_;
  Manifest manifest_;
  const Path pool_;
  uint64_t added_bytes_ = 0;
  bool has_written_ = false;
  std::atomic<bool> is_cancelled_ = false;
};

}  // namespace kindred::backup

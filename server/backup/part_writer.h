#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <string>

#include "server/backup/manifest.h"

namespace kindred::backup {

/// Writes one node's part of one backup. The methods block, and only cancel() may be called while
/// another one runs. Other nodes and other clusters may be using the same root directory.
class PartWriter {
 public:
  enum class Layout : uint8_t {
    kShared,  // The files are copied to a directory that successive backups share.
    kLinked,  // The backup holds its own files, as hard links where possible.
  };

  /// The backup is `root`/`name`. The caller fills in all of `manifest` except the files.
  PartWriter(Path root, std::string name, Layout layout, Manifest manifest);

  /// Checks that the name is valid and unused, and that `root` is writable.
  Result<> prepare();
  /// Stores the files under `checkpoint`, and then the manifest.
  Result<> store(const Path& checkpoint);
  /// Records that all nodes have stored their parts.
  Result<> confirm();
  /// Call this after confirm(). It removes this cluster's automatic backups that are older than the
  /// latest `keep` confirmed ones, unless `keep` is 0. It then removes the unused files of this
  /// node and of nodes that are no longer `members`.
  Result<> apply_retention(uint32_t keep, std::span<const uint64_t> members) const;
  /// Removes what store() has written, except for files that other backups use.
  Result<> discard();
  /// Makes store() fail soon.
  void cancel() { is_cancelled_ = true; }
  bool is_cancelled() const { return is_cancelled_; }

  Path path() const { return root_ / name_; }
  const Manifest& manifest() const { return manifest_; }
  /// Returns the size of the files that store() did not find in an earlier backup.
  uint64_t added_bytes() const { return added_bytes_; }

 private:
  Result<> store_directory(const Path& checkpoint, const Path& relative);
  Result<> store_file(const Path& source, StoredFile* file);
  Result<> remove_expired(uint32_t keep) const;
  Result<> remove_unused_files(const Path& pool) const;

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

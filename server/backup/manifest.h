// The contents of a backup directory (docs/design/formats.md), and the operations on them that its
// reader and writer share. The operations block.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/storage/files.h"

namespace kindred::backup {

using storage::Path;

inline constexpr char kFilesDirectory[] = "files";
inline constexpr char kManifestSuffix[] = ".manifest";
inline constexpr char kConfirmedSuffix[] = ".confirmed";
/// Operators exclude files with this suffix when they copy a backup directory.
inline constexpr char kUnfinishedSuffix[] = ".part";

/// One file of a node's checkpoint.
struct StoredFile {
  std::string path = {};  // Relative to the checkpoint, such as "data-rocksdb/000012.sst".
  uint64_t bytes = 0;
  std::string sha256 = {};  // 64 hexadecimal digits, which also name the stored copy.

  friend bool operator==(const StoredFile&, const StoredFile&) = default;
};

/// A node that took part in a backup.
struct Participant {
  uint64_t id = 0;
  std::string name = {};

  friend bool operator==(const Participant&, const Participant&) = default;
};

/// Describes one node's part of a backup.
struct Manifest {
  // These fields are the same in all parts of a backup.
  uint64_t backup_id = 0;     // A random number that distinguishes backups of the same name.
  std::string cluster = {};   // The cluster's ID in hexadecimal.
  uint64_t time_ms = 0;       // The Unix time at which the backup began.
  bool is_automatic = false;  // True if Kindred chose the name, so that retention applies.
  std::vector<Participant> participants = {};  // Members that were down are not listed.

  Participant node = {};
  std::string engine = {};
  std::vector<StoredFile> files = {};
  bool is_partial = false;  // The same in all parts. See snapshot::Plan.

  friend bool operator==(const Manifest&, const Manifest&) = default;
};

/// Returns the path of a node's manifest or confirmation in the directory of one backup.
Path node_file(const Path& backup, uint64_t node, std::string_view suffix);
/// Returns the directory under `parent` that holds the file contents of one node.
Path pool_of(const Path& parent, const std::string& cluster, uint64_t node);

/// Writes a manifest file into the directory of a backup: JSON, and a line with its checksum.
Result<> write_manifest(const Path& backup, const Manifest& manifest);
/// Fails if the file is damaged, has an unknown format version, or names a file outside the
/// checkpoint.
Result<Manifest> read_manifest(const Path& path);

/// Sets the size and checksum of `*file` from `source`. Unless `copy` is empty, it also writes and
/// syncs a copy there. It fails as soon as `*cancelled` is set.
Result<> digest_file(const Path& source, const Path& copy, StoredFile* file,
                     const std::atomic<bool>* cancelled = nullptr);
/// Like digest_file(), but fails unless the size and checksum are those of `expected`.
Result<> check_file(const Path& source, const Path& copy, const StoredFile& expected,
                    const std::atomic<bool>* cancelled = nullptr);

}  // namespace kindred::backup

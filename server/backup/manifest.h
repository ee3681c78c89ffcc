#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::backup {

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
  bool is_partial = false;  // The same in all parts. See snapshot::is_partial().

  friend bool operator==(const Manifest&, const Manifest&) = default;
};

/// Returns the contents of a manifest file: JSON, followed by a line with its checksum.
std::string encode_manifest(const Manifest& manifest);

/// Returns false if `text` is damaged, has an unknown format version, or names a file outside the
/// checkpoint.
[[nodiscard]] bool decode_manifest(std::string_view text, Manifest* manifest);

}  // namespace kindred::backup

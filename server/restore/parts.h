#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "replication/catalog/catalog.h"
#include "replication/membership/node_record.h"
#include "server/backup/manifest.h"

// These functions hide the difference between a backup with manifests and a plain checkpoint
// directory, which SAVE writes. They block, and return an error message, or an empty string on
// success.

namespace kindred::restore {

/// One node's part of a backup.
struct Part {
  std::string path = {};
  std::string cluster = {};  // The hexadecimal id of the cluster that was backed up.
  std::string node_name = {};
  std::string engine = {};
  std::optional<backup::Manifest> manifest = {};  // A plain checkpoint has none.

  uint64_t backup_id() const { return manifest ? manifest->backup_id : 0; }
};

/// The files of a checkpoint other than the engine's data.
struct CheckpointMetadata {
  std::string engine;
  membership::NodeRecord record;  // It has a valid cluster configuration that lists the node.
  std::vector<catalog::CatalogUpdate> catalog;  // The scripts and function libraries.
};

/// Appends the parts in `path` to `*parts`. The directory is a backup, a plain checkpoint or a
/// directory of plain checkpoints. Fails if the parts do not all belong to one backup.
[[nodiscard]] std::string find_parts(const std::string& path, std::vector<Part>* parts);

/// Creates the directory `target` with a synced, writable checkpoint of the part, and reads its
/// metadata. After a failure, the caller must remove the directory.
[[nodiscard]] std::string unpack_part(const Part& part, const std::string& target,
                                      CheckpointMetadata* metadata);

}  // namespace kindred::restore

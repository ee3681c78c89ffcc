// A checkpoint is a directory with a snapshot of one node's engine and copies of its other files.
// SAVE writes one, and a backup stores the files of one for each node. These functions block.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "plugins/api/engine.h"
#include "replication/catalog/catalog.h"
#include "replication/membership/node_record.h"
#include "server/storage/files.h"

namespace kindred::backup {

/// These files have the same names in a node's data directory.
inline constexpr char kNodeRecordFile[] = "node";
inline constexpr char kLibrariesFile[] = "functions";  // catalog_bytes.h defines the format.
inline constexpr char kScriptsFile[] = "scripts";      // catalog_bytes.h defines the format.
/// This file marks a checkpoint as complete and names its storage engine. It is written last.
inline constexpr char kMarkerFile[] = "backup";

/// Returns the data directory of a storage engine. `index` is 0 unless each worker has its own
/// engine.
std::string engine_directory(const std::string& dir, const std::string& engine, unsigned index = 0);

/// The encoded contents of the files that accompany the engine's data.
struct CheckpointFiles {
  std::string engine;
  std::string node_record;
  std::string libraries;
  std::string scripts;
  uint64_t time_ms = 0;  // The cluster time at which the checkpoint was asked for.
};

/// Atomically and durably creates the directory `target` with a checkpoint. If only the last sync
/// fails, the complete directory remains. See Engine::checkpoint_and_notify() for `captured`.
Result<> write_checkpoint(const std::string& target, plugins::Engine& engine,
                          const CheckpointFiles& files, const std::function<void()>& captured);

/// Removes everything in the parent directory of `kept` except `kept` itself.
Result<> remove_other_checkpoints(const storage::Path& kept);

/// The decoded form of CheckpointFiles.
struct CheckpointMetadata {
  std::string engine;
  membership::NodeRecord record;  // It has a valid cluster configuration that lists the node.
  std::vector<catalog::CatalogUpdate> catalog;  // The scripts and function libraries.
  uint64_t time_ms = 0;  // See CheckpointFiles. It is 0 in the checkpoints of 0.10 and 1.0.
  /// True if the engine's files are shorter than they were written, which an engine can take for a
  /// crash.
  bool is_truncated = false;
};

Result<CheckpointMetadata> read_checkpoint(const std::string& directory);

}  // namespace kindred::backup

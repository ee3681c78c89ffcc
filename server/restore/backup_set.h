// Finds and unpacks a backup. This hides the difference between a backup with manifests and the
// plain checkpoint directories that SAVE writes. The functions block.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "plugins/api/files.h"
#include "server/backup/manifest.h"
#include "server/restore/checkpoint.h"

namespace kindred::restore {

/// One node's part of a backup.
struct Part {
  std::string path = {};
  std::string cluster = {};  // The hexadecimal id of the cluster that was backed up.
  std::string node_name = {};
  std::string engine = {};
  std::optional<backup::Manifest> manifest = {};  // A plain checkpoint has none.
  bool is_truncated = false;  // See CheckpointMetadata. A manifest has checksums instead.

  uint64_t backup_id() const { return manifest ? manifest->backup_id : 0; }
};

/// Returns the parts in these directories, each of which is a backup, a plain checkpoint or a
/// directory of plain checkpoints. Fails if the parts do not all belong to one backup.
Result<std::vector<Part>> find_parts(const std::vector<std::string>& paths);

/// Creates the directory `target` with a writable checkpoint of the part, and reads its metadata.
/// After a failure, the caller must remove the directory.
Result<backup::CheckpointMetadata> unpack_part(const Part& part, const std::string& target);

/// The checkpoints of all nodes of one backup, unpacked and verified.
class BackupSet {
 public:
  struct Options {
    std::string work_directory = {};  // It needs as much free space as the parts have in total.
    bool skips_bad_parts = false;     // Whether to go on without missing or damaged parts.
    std::function<void(const std::string&)> report = {};  // Receives lines of progress.
  };

  /// Unpacks a result of find_parts() into a private directory, which is removed with this object.
  /// Fails if the backup is damaged or incomplete.
  static Result<std::unique_ptr<BackupSet>> open(const std::vector<Part>& parts,
                                                 const plugins::Registry& engines,
                                                 const Options& options);
  ~BackupSet();

  const Checkpoints& checkpoints() const { return checkpoints_; }
  /// Returns the newest cluster configuration of any node.
  const membership::ClusterConfig& config() const;
  /// Returns the scripts and function libraries of all nodes.
  catalog::Catalog merged_catalog() const;

 private:
  BackupSet() = default;
  Result<> make_scratch_directory(const std::string& parent);
  Result<> add(const Part& part, const std::string& directory, const plugins::Registry& engines);
  Result<> check_complete(const Part& any_part) const;
  Result<> check_one_moment() const;
  bool has_one_side_of_migrations() const;

  std::string scratch_;
  /// The lock shows other processes that the directory is in use.
  std::optional<plugins::File> scratch_lock_;
  Checkpoints checkpoints_;
};

}  // namespace kindred::restore

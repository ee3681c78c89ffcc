#include "server/node/disk/node_restore.h"

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "protocol/peer/membership/node_record_codec.h"
#include "replication/membership/formation/restore_formation.h"
#include "server/backup/reader.h"
#include "server/io/random_number.h"
#include "server/node/disk/backup_files.h"
#include "server/node/disk/node_directory.h"
#include "server/restore/checkpoint.h"
#include "server/restore/scratch_directory.h"

namespace kindred::node {
namespace {

namespace fs = std::filesystem;

/// These files in a data directory name the backup that has been, or is being, restored there.
constexpr char kRestoredFile[] = "restored";
constexpr char kRestoringFile[] = "restoring";

std::string choose_own_part(const config::Config& config, restore::Part* own) {
  std::vector<restore::Part> parts;
  if (std::string error = restore::find_parts(config.restore, &parts); !error.empty()) {
    return error;
  }
  std::string names;
  std::vector<backup::Manifest> manifests;
  for (const restore::Part& part : parts) {
    names += (names.empty() ? "" : ", ") + part.node_name;
    if (part.manifest) {
      manifests.push_back(*part.manifest);
    }
  }
  if (parts.size() > 1 &&
      std::ranges::count(parts, config.node_name, &restore::Part::node_name) != 1) {
    return "'" + config.restore + "' holds the backups of " + names +
           ": choose one with the directive 'node-name', or load them all into a new cluster with "
           "kindred-ctl restore";
  }
  *own = parts.size() == 1 ? parts.front()
                           : *std::ranges::find(parts, config.node_name, &restore::Part::node_name);
  // Nodes that back up to their own disks see only their own parts.
  const bool stands_alone =
      !own->manifest || (parts.size() == 1 && backup::is_confirmed(own->path, *own->manifest));
  return stands_alone ? "" : backup::check_complete(own->path, manifests);
}

std::string check_unpacked_part(const restore::Part& part, const std::string& unpacked,
                                const restore::CheckpointMetadata& metadata,
                                const config::Config& config, const plugins::Registry& engines) {
  if (metadata.engine != config.storage_engine) {
    return "'" + part.path + "' is a backup of another storage engine: set 'storage-engine' to " +
           metadata.engine + ", or use kindred-ctl restore";
  }
  if (part.manifest) {
    return part.manifest->participants.size() >= metadata.record.cluster_config->members.size()
               ? ""
               : "a member was down when '" + part.path +
                     "' was taken, so it cannot be restored node by node: start an empty cluster "
                     "and use kindred-ctl restore";
  }
  // A plain checkpoint has no file checksums, so only reading it reveals damage.
  std::string error;
  const auto checkpoint =
      restore::Checkpoint::open(unpacked, metadata, engines, config.engine_settings, &error);
  return checkpoint != nullptr ? checkpoint->verify() : error;
}

std::string install_unpacked_part(const fs::path& unpacked, const membership::NodeRecord& record,
                                  const config::Config& config) {
  const fs::path directory = config.dir;
  std::string error = replace_file(directory / kRestoringFile, config.restore + "\n");
  // A checkpoint has no boot file, so a leftover one is only removed.
  const std::string names[] = {"data-" + config.storage_engine, kLibrariesFile, kScriptsFile,
                               kBootFile};
  std::error_code failure;
  for (size_t i = 0; i < std::size(names) && error.empty(); ++i) {
    fs::remove_all(directory / names[i], failure);
    if (!failure && fs::exists(unpacked / names[i], failure)) {
      fs::rename(unpacked / names[i], directory / names[i], failure);
    }
    error = failure
                ? "can't restore '" + (directory / names[i]).string() + "': " + failure.message()
                : "";
  }
  std::string bytes;
  peer::encode_node_record(record, &bytes);
  error = error.empty() ? replace_file(directory / kNodeRecordFile, bytes) : error;
  if (error.empty()) {
    // The rename becomes durable with the boot file, which is written before any new data.
    fs::rename(directory / kRestoringFile, directory / kRestoredFile, failure);
    error = failure ? "can't finish the restore in '" + config.dir + "': " + failure.message() : "";
  }
  return error;
}

}  // namespace

std::string restore_node(const config::Config& config, const plugins::Registry& engines) {
  const fs::path directory = config.dir;
  std::error_code failure;
  if (!fs::exists(directory / kRestoringFile, failure) &&
      (fs::exists(directory / kNodeRecordFile, failure) ||
       fs::exists(engine_directory(config.dir, config.storage_engine, 0), failure))) {
    std::string restored;
    std::getline(std::ifstream(directory / kRestoredFile), restored);
    return restored == config.restore
               ? ""
               : "'" + config.dir +
                     "' holds a node's data already, and its file 'restored' does not name this "
                     "backup: restore into an empty directory, or remove the directive 'restore' "
                     "to keep the existing data";
  }
  restore::Part part;
  std::string error = choose_own_part(config, &part);
  const auto scratch =
      error.empty() ? restore::ScratchDirectory::create(config.dir, &error) : nullptr;
  if (scratch == nullptr) {
    return error;
  }
  const std::string unpacked = scratch->path() + "/checkpoint";
  restore::CheckpointMetadata metadata;
  error = restore::unpack_part(part, unpacked, &metadata);
  error = error.empty() ? check_unpacked_part(part, unpacked, metadata, config, engines) : error;
  if (!error.empty()) {
    return error;
  }
  return install_unpacked_part(
      unpacked,
      membership::record_after_restore(metadata.record, part.backup_id(), io::random_number()),
      config);
}

}  // namespace kindred::node

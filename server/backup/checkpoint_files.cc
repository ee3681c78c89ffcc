#include "server/backup/checkpoint_files.h"

#include <filesystem>
#include <sstream>
#include <string_view>
#include <utility>

#include "plugins/api/identity.h"
#include "plugins/api/registry.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/conversion.h"
#include "protocol/record/hash.h"
#include "protocol/scripts/catalog_bytes.h"

namespace kindred::backup {
namespace {

constexpr std::string_view kMarkerHeader = "kindred-backup 1\nengine ";

/// Returns the total size of the files in a directory tree, without those that cannot be read.
uint64_t bytes_in(const storage::Path& directory) {
  uint64_t bytes = 0;
  std::error_code failure;
  for (std::filesystem::recursive_directory_iterator entry(directory, failure), end; entry != end;
       entry.increment(failure)) {
    const uint64_t size = entry->file_size(failure);
    bytes += failure ? 0 : size;
  }
  return bytes;
}

/// Returns the contents of kMarkerFile, which end with their checksum.
std::string marker_of(const std::string& engine, uint64_t time_ms, uint64_t bytes) {
  const std::string text = std::string(kMarkerHeader) + engine + "\ntime " +
                           std::to_string(time_ms) + "\nbytes " + std::to_string(bytes) + "\n";
  return text + "checksum " + std::to_string(record::hash64(text)) + "\n";
}

Result<> fill_checkpoint(const storage::Path& directory, plugins::Engine& engine,
                         const CheckpointFiles& files, const std::function<void()>& captured) {
  KINDRED_TRY(storage::remove_tree(directory));
  // Transactions wait until `captured` is called, so the new directories are synced later.
  std::error_code code;
  std::filesystem::create_directories(directory, code);
  KINDRED_TRY(storage::file_result("create", directory, code));
  KINDRED_TRY(storage::engine_result(
      engine.checkpoint_and_notify(engine_directory(directory, files.engine), captured)));
  KINDRED_TRY(storage::replace_file(directory / kNodeRecordFile, files.node_record));
  KINDRED_TRY(storage::replace_file(directory / kLibrariesFile, files.libraries));
  KINDRED_TRY(storage::replace_file(directory / kScriptsFile, files.scripts));
  const uint64_t bytes = bytes_in(engine_directory(directory, files.engine));
  return storage::replace_file(directory / kMarkerFile,
                               marker_of(files.engine, files.time_ms, bytes));
}

/// Gives a finished checkpoint its name. That must be durable before older checkpoints are removed.
Result<> publish_checkpoint(const storage::Path& temporary, const storage::Path& target) {
  // fill_checkpoint() may have created the parent directory.
  KINDRED_TRY(storage::sync_directory(target.parent_path().parent_path()));
  return storage::rename_durably(temporary, target);
}

}  // namespace

std::string engine_directory(const std::string& dir, const std::string& engine, unsigned index) {
  return dir + "/data-" + engine + (index == 0 ? "" : "-" + std::to_string(index));
}

Result<> write_checkpoint(const std::string& target, plugins::Engine& engine,
                          const CheckpointFiles& files, const std::function<void()>& captured) {
  if (storage::is_present(target)) {
    return make_error("there is a backup '" + target + "' already");
  }
  const std::string temporary = target + ".part";
  Result<> written = fill_checkpoint(temporary, engine, files, captured);
  if (written) {
    written = publish_checkpoint(temporary, target);
  }
  if (!written) {
    static_cast<void>(storage::remove_tree(temporary));  // Cleanup is best effort.
  }
  return written;
}

Result<> remove_other_checkpoints(const storage::Path& kept) {
  const auto others = storage::list_directory(kept.parent_path());
  KINDRED_TRY(others);
  for (const storage::Path& other : *others) {
    if (other.filename() != kept.filename()) {
      KINDRED_TRY(storage::remove_tree(other));
    }
  }
  return {};
}

Result<CheckpointMetadata> read_checkpoint(const std::string& directory) {
  const auto contents_of = [&directory](const char* file) {
    return storage::read_file(directory + "/" + file).value_or("");
  };
  const auto damaged = [&directory](const char* file) {
    return make_error(
        "'" + directory + "/" + file +
        "' is damaged, or was written by a later version of Kindred: restore another backup");
  };
  CheckpointMetadata metadata;
  const std::string marker = contents_of(kMarkerFile);
  if (marker.starts_with(kMarkerHeader) && marker.ends_with('\n')) {
    std::string label;
    uint64_t bytes = 0;
    std::istringstream(marker.substr(kMarkerHeader.size())) >> metadata.engine >> label >>
        metadata.time_ms >> label >> bytes;
    // Kindred 0.10 and 1.0 wrote only the engine.
    if (marker != std::string(kMarkerHeader) + metadata.engine + "\n" &&
        marker != marker_of(metadata.engine, metadata.time_ms, bytes)) {
      return damaged(kMarkerFile);
    }
    metadata.is_truncated = bytes_in(engine_directory(directory, metadata.engine)) < bytes;
  }
  plugins::Identity identity;
  if (!plugins::is_plugin_name(metadata.engine) ||
      !plugins::read_identity(engine_directory(directory, metadata.engine), &identity).ok()) {
    return make_error(
        "'" + directory +
        "' is not a complete backup, or is damaged: check the path, or restore another backup");
  }
  membership::NodeRecord& node = metadata.record;
  const auto decoded = peer::decode_node_record(contents_of(kNodeRecordFile), &node);
  if (decoded == peer::NodeRecordBytes::kVersionOlder) {
    return make_error("the backup " + std::string(record::kTooOldText));
  }
  if (decoded != peer::NodeRecordBytes::kValid || node.cluster_config == nullptr ||
      !is_valid(*node.cluster_config) ||
      node.cluster_config->find_member(node.node_id) == nullptr) {
    return damaged(kNodeRecordFile);
  }
  for (const auto& [file, kind] : {std::pair(kScriptsFile, catalog::CatalogKind::kScripts),
                                   std::pair(kLibrariesFile, catalog::CatalogKind::kLibraries)}) {
    metadata.catalog.push_back({kind});
    if (!scripts::decode_catalog_file(contents_of(file), &metadata.catalog.back())) {
      return damaged(file);
    }
  }
  return metadata;
}

}  // namespace kindred::backup

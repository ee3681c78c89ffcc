#include "server/restore/parts.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "plugins/api/files.h"
#include "plugins/api/identity.h"
#include "plugins/api/plugin_name.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/conversion.h"
#include "protocol/scripts/catalog_bytes.h"
#include "server/backup/reader.h"
#include "server/restore/engine_files.h"

namespace kindred::restore {
namespace {

namespace fs = std::filesystem;

std::string contents_of(const std::string& path) {
  std::ifstream stream(path, std::ios::binary);
  std::ostringstream content;
  content << stream.rdbuf();
  return content.str();
}

std::string read_engine_name(const std::string& directory, std::string* engine) {
  constexpr std::string_view kHeader = "kindred-backup 1\nengine ";
  const std::string marker = contents_of(directory + "/backup");
  if (marker.starts_with(kHeader) && marker.ends_with('\n')) {
    *engine = marker.substr(kHeader.size(), marker.size() - kHeader.size() - 1);
  }
  plugins::Identity identity;
  if (!plugins::is_plugin_name(*engine) ||
      !plugins::read_identity(directory + "/data-" + *engine, &identity).ok()) {
    return "'" + directory +
           "' is not a complete backup, or is damaged: check the path, or restore another backup";
  }
  return "";
}

std::string read_metadata(const std::string& directory, CheckpointMetadata* metadata) {
  const auto damaged = [&directory](const char* file) {
    return "'" + directory + "/" + file +
           "' is damaged, or was written by a later version of Kindred: restore another backup";
  };
  if (std::string error = read_engine_name(directory, &metadata->engine); !error.empty()) {
    return error;
  }
  membership::NodeRecord& record = metadata->record;
  const auto decoded = peer::decode_node_record(contents_of(directory + "/node"), &record);
  if (decoded == peer::NodeRecordBytes::kVersionOlder) {
    return "the backup " + std::string(record::kTooOldText);
  }
  if (decoded != peer::NodeRecordBytes::kValid || record.cluster_config == nullptr ||
      !is_valid(*record.cluster_config) ||
      record.cluster_config->find_member(record.node_id) == nullptr) {
    return damaged("node");
  }
  for (const auto& [file, kind] : {std::pair("scripts", catalog::CatalogKind::kScripts),
                                   std::pair("functions", catalog::CatalogKind::kLibraries)}) {
    const std::string bytes = contents_of(directory + "/" + file);
    metadata->catalog.push_back({kind});
    if (!scripts::decode_catalog_file(bytes, &metadata->catalog.back())) {
      return damaged(file);
    }
  }
  return "";
}

/// Returns the subdirectories of `path` that are checkpoints, or `path` itself if there are none.
std::vector<std::string> plain_checkpoints(const std::string& path) {
  std::vector<std::string> found;
  std::error_code failure;
  for (fs::directory_iterator entry(path, failure), end; entry != end; entry.increment(failure)) {
    if (fs::is_regular_file(entry->path() / "backup", failure)) {
      found.push_back(entry->path());
    }
  }
  return found.empty() ? std::vector{path} : found;
}

std::string list_parts(const std::string& path, std::vector<Part>* parts) {
  if (backup::has_manifests(path)) {
    std::vector<backup::Manifest> manifests;
    std::string error = backup::read_parts(path, &manifests);
    for (const backup::Manifest& manifest : manifests) {
      parts->push_back({path, manifest.cluster, manifest.node.name, manifest.engine, manifest});
    }
    return error;
  }
  std::error_code failure;
  for (fs::directory_iterator entry(path, failure), end; entry != end; entry.increment(failure)) {
    if (backup::has_manifests(entry->path())) {
      return "'" + path +
             "' is a directory of backups: name one of them, which kindred-server --verify-backup "
             "lists";
    }
  }
  for (const std::string& directory : plain_checkpoints(path)) {
    CheckpointMetadata metadata;
    if (std::string error = read_metadata(directory, &metadata); !error.empty()) {
      return error;
    }
    parts->push_back({directory, membership::id_text(metadata.record.cluster_config->cluster_id),
                      metadata.record.name, metadata.engine});
  }
  return "";
}

std::error_code sync_copy(const fs::path& path) {
  return {plugins::sync_path(path), std::generic_category()};
}

/// Unlike fs::copy(), this syncs the copy, and makes it writable even if the original is not.
std::error_code copy_tree(const fs::path& from, const fs::path& to) {
  std::error_code failure;
  if (!fs::is_directory(from, failure)) {
    if (fs::copy_file(from, to, failure)) {
      fs::permissions(to, fs::perms::owner_read | fs::perms::owner_write, failure);
    }
  } else if (fs::create_directories(to, failure)) {
    for (fs::directory_iterator entry(from, failure), end; entry != end; entry.increment(failure)) {
      if (const std::error_code inner = copy_tree(entry->path(), to / entry->path().filename())) {
        return inner;
      }
    }
  }
  return failure ? failure : sync_copy(to);
}

}  // namespace

std::string find_parts(const std::string& path, std::vector<Part>* parts) {
  if (std::string error = list_parts(path, parts); !error.empty()) {
    return error;
  }
  const auto odd = std::ranges::adjacent_find(*parts, [](const Part& a, const Part& b) {
    return a.cluster != b.cluster || a.backup_id() != b.backup_id();
  });
  return odd == parts->end()
             ? ""
             : "'" + odd[0].path + "' and '" + odd[1].path +
                   "' belong to different backups: name the directories of one backup";
}

std::string unpack_part(const Part& part, const std::string& target, CheckpointMetadata* metadata) {
  std::string error;
  if (part.manifest) {
    error = backup::extract_part(part.path, *part.manifest, target);
  } else if (!has_complete_engine_files(part.engine, part.path + "/data-" + part.engine)) {
    error = "a data file in '" + part.path + "' is missing or truncated: restore another backup";
  } else if (const std::error_code failure = copy_tree(part.path, target)) {
    error = "can't copy '" + part.path + "' to '" + target + "': " + failure.message();
  }
  return error.empty() ? read_metadata(target, metadata) : error;
}

}  // namespace kindred::restore

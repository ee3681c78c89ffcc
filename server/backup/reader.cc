#include "server/backup/reader.h"

#include <algorithm>
#include <set>

#include "server/backup/files.h"

namespace kindred::backup {
namespace {

constexpr char kRemedy[] = "; copy the backup again, or use another backup";

bool is_manifest(const Path& path) {
  return path.extension() == kManifestSuffix;
}

/// A backup either holds the contents of its files, or shares them with the backups beside it.
Path find_pool(const Path& backup, const Manifest& part) {
  std::error_code code;
  const Path own = pool_of(backup, part.cluster, part.node.id);
  return std::filesystem::exists(own, code) ? own
                                            : pool_of(backup / "..", part.cluster, part.node.id);
}

std::string describe_file_error(const Path& pool, const Manifest& part, const StoredFile& file,
                                const std::string& error) {
  if (std::error_code code; !std::filesystem::exists(pool, code) && !code) {
    return "the backup is incomplete: '" + pool.string() +
           "' is missing; copy the whole backup-dir of node " + part.node.name +
           ", including 'files'";
  }
  return "file '" + file.path + "' of node " + part.node.name + ": " + error +
         "; remove the cause, or use another backup";
}

}  // namespace

bool has_manifests(const std::string& path) {
  std::vector<Path> entries;
  return list_directory(path, &entries).empty() && std::ranges::any_of(entries, is_manifest);
}

std::string read_parts(const std::string& path, std::vector<Manifest>* parts) {
  parts->clear();
  std::vector<Path> entries;
  if (std::string error = list_directory(path, &entries); !error.empty()) {
    return error;
  }
  for (const Path& entry : entries) {
    if (!is_manifest(entry)) {
      continue;
    }
    if (const std::string error = read_manifest(entry, &parts->emplace_back()); !error.empty()) {
      return error + kRemedy;
    }
    if (parts->back().backup_id != parts->front().backup_id) {
      return "'" + path + "' mixes the parts of different backups" + kRemedy;
    }
  }
  std::ranges::sort(*parts, {}, [](const Manifest& part) { return part.node.name; });
  return parts->empty()
             ? "'" + path + "' holds no backup manifest; name a directory that RING BACKUP reported"
             : "";
}

std::string check_complete(const std::string& path, const std::vector<Manifest>& parts) {
  std::string missing;
  for (const Participant& node : parts.front().participants) {
    if (std::ranges::count(parts, node, &Manifest::node) == 0) {
      missing += (missing.empty() ? "" : ", ") + node.name;
    }
  }
  return missing.empty()
             ? ""
             : "'" + path + "' is incomplete: it lacks the parts of " + missing +
                   "; copy the backup directories of all nodes into one, or use another backup";
}

bool is_confirmed(const std::string& path, const Manifest& part) {
  std::error_code code;
  return std::filesystem::exists(node_file(path, part.node.id, kConfirmedSuffix), code);
}

std::string verify_part(const std::string& path, const Manifest& part) {
  const Path pool = find_pool(path, part);
  for (const StoredFile& file : part.files) {
    if (const std::string error = check_file(pool / file.sha256, {}, file); !error.empty()) {
      return describe_file_error(pool, part, file, error);
    }
  }
  return "";
}

std::string verify_backup(const std::string& path, std::vector<Manifest>* parts) {
  std::string error = read_parts(path, parts);
  if (error.empty()) {
    error = check_complete(path, *parts);
  }
  for (size_t i = 0; i < parts->size() && error.empty(); ++i) {
    error = verify_part(path, (*parts)[i]);
  }
  return error;
}

std::string extract_part(const std::string& path, const Manifest& part, const std::string& target) {
  const Path pool = find_pool(path, part);
  std::set<Path> directories;
  for (const StoredFile& file : part.files) {
    const Path copy = Path(target) / file.path;
    directories.insert(copy.parent_path());
    std::string error = make_directories(copy.parent_path());
    if (error.empty()) {
      error = check_file(pool / file.sha256, copy, file);
    }
    if (!error.empty()) {
      return describe_file_error(pool, part, file, error);
    }
  }
  for (const Path& directory : directories) {
    if (std::string error = sync_directory(directory); !error.empty()) {
      return error;
    }
  }
  return "";
}

}  // namespace kindred::backup

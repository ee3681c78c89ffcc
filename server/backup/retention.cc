#include "server/backup/retention.h"

#include <fnmatch.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>

#include "server/backup/reader.h"

namespace kindred::backup {
namespace {

/// Returns false for a copy, link or renamed backup, which an operator wants to keep.
bool is_named_after_time(const Path& backup) {
  return ::fnmatch("[0-9][0-9][0-9][0-9]-*T*.[0-9][0-9][0-9]Z", backup.filename().c_str(), 0) == 0;
}

std::string remove_expired(const Path& root, const Manifest& latest, uint32_t keep) {
  struct Candidate {
    Path path;
    bool is_confirmed = false;
  };
  std::multimap<uint64_t, Candidate, std::greater<>> newest_first;
  std::vector<Path> paths;
  std::string error = list_directory(root, &paths);
  for (const Path& path : paths) {
    std::vector<Manifest> parts;
    if (is_named_after_time(path) && read_parts(path, &parts).empty() &&
        parts.front().is_automatic && parts.front().cluster == latest.cluster &&
        parts.front().time_ms <= latest.time_ms) {
      const auto confirms = [&path](const Manifest& part) { return is_confirmed(path, part); };
      newest_first.emplace(parts.front().time_ms,
                           Candidate{path, std::ranges::any_of(parts, confirms)});
    }
  }
  uint32_t kept = 0;
  for (const auto& [time_ms, candidate] : newest_first) {
    if (kept < keep) {
      kept += candidate.is_confirmed ? 1 : 0;
    } else if (error.empty()) {
      error = remove_tree(candidate.path);
    }
  }
  return error.empty() ? sync_directory(root) : error;
}

/// Collects the checksums in all manifests with the given file name.
std::string find_used_files(const Path& root, const std::string& manifest_name,
                            std::set<std::string>* used) {
  std::vector<Path> paths;
  if (std::string error = list_directory(root, &paths); !error.empty()) {
    return error;
  }
  std::erase(paths, root / "lost+found");  // Only the superuser can read this directory.
  for (const Path& path : paths) {
    Manifest manifest;
    const std::string error = read_manifest(path / manifest_name, &manifest);
    std::error_code code;
    if (!error.empty() && (std::filesystem::exists(path / manifest_name, code) || code)) {
      return error + "; repair or delete '" + path.string() + "'";
    }
    for (const StoredFile& file : manifest.files) {
      used->insert(file.sha256);
    }
  }
  return "";
}

}  // namespace

std::string remove_unused_files(const Path& root, const Path& pool) {
  std::vector<Path> files;
  std::set<std::string> used;
  std::string error = list_directory(pool, &files);
  if (error.empty()) {
    error = find_used_files(root, pool.filename().string() + kManifestSuffix, &used);
  }
  for (size_t i = 0; i < files.size() && error.empty(); ++i) {
    error = used.contains(files[i].filename()) ? "" : remove_tree(files[i]);
  }
  return error;
}

std::string apply_retention(const Path& root, const Manifest& latest, uint32_t keep,
                            std::span<const uint64_t> members) {
  std::vector<Path> pools;
  std::string error = keep != 0 ? remove_expired(root, latest, keep) : "";
  if (error.empty()) {
    error = list_directory(pool_of(root, latest.cluster, latest.node.id).parent_path(), &pools);
  }
  for (const uint64_t member : members) {
    if (member != latest.node.id) {
      std::erase(pools, pool_of(root, latest.cluster, member));
    }
  }
  for (size_t i = 0; i < pools.size() && error.empty(); ++i) {
    error = remove_unused_files(root, pools[i]);
  }
  return error;
}

}  // namespace kindred::backup

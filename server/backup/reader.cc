#include "server/backup/reader.h"

#include <algorithm>
#include <utility>

namespace kindred::backup {
namespace {

constexpr char kRemedy[] = "; copy the backup again, or use another backup";

bool is_manifest(const Path& path) {
  return path.extension() == kManifestSuffix;
}

Result<> read_stored_file(const Path& pool, const StoredFile& file, const Path& target) {
  const Path copy = target.empty() ? Path() : target / file.path;
  KINDRED_TRY(storage::make_directories(copy.parent_path()));
  return check_file(pool / file.sha256, copy, file);
}

/// Checks that `parts`, a result of read_parts(), includes every node that took part.
Result<> check_participants(const std::string& path, const std::vector<Manifest>& parts) {
  std::string missing;
  for (const Participant& node : parts.front().participants) {
    if (std::ranges::count(parts, node, &Manifest::node) == 0) {
      missing += (missing.empty() ? "" : ", ") + node.name;
    }
  }
  if (!missing.empty()) {
    return make_error("'" + path + "' is incomplete: it lacks the parts of " + missing +
                      "; copy the backup directories of all nodes into one, or use another backup");
  }
  return {};
}

}  // namespace

bool has_manifests(const std::string& path) {
  const auto entries = storage::list_directory(path);
  return entries && std::ranges::any_of(*entries, is_manifest);
}

Result<std::vector<Manifest>> read_parts(const std::string& path) {
  const auto entries = storage::list_directory(path);
  KINDRED_TRY(entries);
  std::vector<Manifest> parts;
  for (const Path& entry : *entries) {
    if (!is_manifest(entry)) {
      continue;
    }
    Result<Manifest> part = read_manifest(entry);
    if (!part) {
      return make_error(part.error() + kRemedy);
    }
    parts.push_back(std::move(*part));
    if (parts.back().backup_id != parts.front().backup_id) {
      return make_error("'" + path + "' mixes the parts of different backups" + kRemedy);
    }
  }
  if (parts.empty()) {
    return make_error("'" + path +
                      "' holds no backup manifest; name a directory that RING BACKUP reported");
  }
  std::ranges::sort(parts, {}, [](const Manifest& part) { return part.node.name; });
  return parts;
}

Result<> read_files(const std::string& path, const Manifest& part, const Path& target) {
  // A backup either holds the contents of its files, or shares them with the backups beside it.
  const Path own = pool_of(path, part.cluster, part.node.id);
  const Path pool =
      storage::is_present(own) ? own : pool_of(Path(path) / "..", part.cluster, part.node.id);
  for (const StoredFile& file : part.files) {
    const Result<> read = read_stored_file(pool, file, target);
    if (!read && storage::is_missing(pool)) {
      return make_error("the backup is incomplete: '" + pool.string() +
                        "' is missing; copy the whole backup-dir of node " + part.node.name +
                        ", including 'files'");
    }
    if (!read) {
      return make_error("file '" + file.path + "' of node " + part.node.name + ": " + read.error() +
                        "; remove the cause, or use another backup");
    }
  }
  return {};
}

std::vector<std::string> backups_to_verify(const std::string& path) {
  auto backups = storage::list_directory(path).value_or(std::vector<Path>());
  std::erase_if(backups, [](const Path& entry) { return !has_manifests(entry); });
  if (backups.empty() || has_manifests(path)) {
    return {path};
  }
  return {backups.begin(), backups.end()};
}

Result<std::string> verify_backup(const std::string& path) {
  const auto parts = read_parts(path);
  KINDRED_TRY(parts);
  KINDRED_TRY(check_participants(path, *parts));
  uint64_t bytes = 0;
  std::string nodes;
  for (const Manifest& part : *parts) {
    KINDRED_TRY(read_files(path, part, {}));
    nodes += (nodes.empty() ? "" : ", ") + part.node.name;
    for (const StoredFile& file : part.files) {
      bytes += file.bytes;
    }
  }
  const Manifest& first = parts->front();
  return std::to_string(bytes) + " bytes from " + nodes + " of cluster " + first.cluster +
         (first.is_partial ? "; it is partial, and lacks the writes that only the other nodes held"
                           : "");
}

bool verify_and_report(const std::string& path, std::ostream& out) {
  bool all_are_good = true;
  for (const std::string& one : backups_to_verify(path)) {
    const Result<std::string> verdict = verify_backup(one);
    out << (verdict ? "OK " : "FAILED ") << one << ": " << (verdict ? *verdict : verdict.error())
        << std::endl;
    all_are_good &= verdict.has_value();
  }
  return all_are_good;
}

}  // namespace kindred::backup

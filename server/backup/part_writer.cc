#include "server/backup/part_writer.h"

#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "server/backup/reader.h"

namespace kindred::backup {
namespace {

/// Returns false for a copy, link or renamed backup, which an operator wants to keep.
bool is_named_after_time(const Path& backup) {
  return ::fnmatch("[0-9][0-9][0-9][0-9]-*T*.[0-9][0-9][0-9]Z", backup.filename().c_str(), 0) == 0;
}

/// Returns whether the node that wrote `part` learned that all other nodes had stored theirs. This
/// is the only evidence of success in a directory that holds the part of a single node.
bool is_confirmed(const Path& backup, const Manifest& part) {
  return storage::is_present(node_file(backup, part.node.id, kConfirmedSuffix));
}

Result<> check_writable(const Path& probe) {
  KINDRED_TRY(storage::make_directories(probe.parent_path()));
  KINDRED_TRY(storage::replace_file(probe, "", kUnfinishedSuffix));
  return storage::remove_tree(probe);
}

}  // namespace

PartWriter::PartWriter(Path root, std::string name, Layout layout, Manifest manifest)
    : root_(std::move(root)),
      name_(std::move(name)),
      layout_(layout),
      manifest_(std::move(manifest)),
      pool_(pool_of(layout == Layout::kShared ? root_ : path(), manifest_.cluster,
                    manifest_.node.id)) {}

Result<> PartWriter::prepare() {
  // The name may come from a peer, and becomes part of a path.
  if (name_.empty() || name_.front() == '.' || name_ == kFilesDirectory ||
      name_.find_first_of(std::string_view("/\0", 2)) != std::string::npos) {
    return make_error("a backup cannot have this name; choose another");
  }
  const Result<> writable = check_writable(node_file(root_, manifest_.node.id, ".probe"));
  const auto entries = storage::list_directory(path());
  if (!writable || !entries) {
    return make_error((writable ? entries.error() : writable.error()) +
                      "; check the directive backup-dir and that directory's permissions");
  }
  if (!entries->empty()) {
    return make_error("there is a backup '" + path().string() +
                      "' already; choose another name, or delete it");
  }
  return {};
}

Result<> PartWriter::store(const Path& checkpoint) {
  has_written_ = true;
  KINDRED_TRY(storage::make_directories(pool_));
  KINDRED_TRY(store_directory(checkpoint, {}));
  if (manifest_.files.empty()) {
    return make_error("the checkpoint '" + checkpoint.string() + "' has disappeared");
  }
  KINDRED_TRY(storage::sync_directory(pool_));
  KINDRED_TRY(storage::make_directories(path()));
  return write_manifest(path(), manifest_);
}

Result<> PartWriter::store_directory(const Path& checkpoint, const Path& relative) {
  const auto entries = storage::list_directory(checkpoint / relative);
  KINDRED_TRY(entries);
  for (const Path& entry : *entries) {
    const Path name = relative / entry.filename();
    std::error_code code;
    KINDRED_TRY(std::filesystem::is_directory(entry, code)
                    ? store_directory(checkpoint, name)
                    : store_file(entry, &manifest_.files.emplace_back(StoredFile{name})));
  }
  return {};
}

Result<> PartWriter::store_file(const Path& source, StoredFile* file) {
  KINDRED_TRY(digest_file(source, {}, file, &is_cancelled_));
  // Read an existing copy instead of trusting it. Otherwise one damaged file would spoil every
  // later backup.
  const Path stored = pool_ / file->sha256;
  if (check_file(stored, {}, *file, &is_cancelled_)) {
    return {};
  }
  added_bytes_ += file->bytes;
  if (layout_ == Layout::kLinked && ::link(source.c_str(), stored.c_str()) == 0) {
    return {};
  }
  const Path temporary = stored.string() + kUnfinishedSuffix;
  KINDRED_TRY(check_file(source, temporary, *file, &is_cancelled_));
  return storage::rename_path(temporary, stored);
}

Result<> PartWriter::confirm() {
  return storage::replace_file(node_file(path(), manifest_.node.id, kConfirmedSuffix), "",
                               kUnfinishedSuffix);
}

Result<> PartWriter::discard() {
  if (!has_written_) {
    return {};
  }
  if (layout_ == Layout::kLinked) {
    return storage::remove_tree(path());
  }
  KINDRED_TRY(storage::remove_tree(node_file(path(), manifest_.node.id, kManifestSuffix)));
  ::rmdir(path().c_str());  // This succeeds for the last node that removes its manifest.
  return remove_unused_files(pool_);
}

Result<> PartWriter::apply_retention(uint32_t keep, std::span<const uint64_t> members) const {
  if (keep != 0) {
    KINDRED_TRY(remove_expired(keep));
  }
  auto pools =
      storage::list_directory(pool_of(root_, manifest_.cluster, manifest_.node.id).parent_path());
  KINDRED_TRY(pools);
  for (const uint64_t member : members) {
    if (member != manifest_.node.id) {
      std::erase(*pools, pool_of(root_, manifest_.cluster, member));
    }
  }
  for (const Path& pool : *pools) {
    KINDRED_TRY(remove_unused_files(pool));
  }
  return {};
}

Result<> PartWriter::remove_expired(uint32_t keep) const {
  struct Candidate {
    Path backup;
    bool is_confirmed = false;
  };
  std::multimap<uint64_t, Candidate, std::greater<>> newest_first;
  auto backups = storage::list_directory(root_);
  KINDRED_TRY(backups);
  std::erase_if(*backups, std::not_fn(is_named_after_time));
  for (const Path& backup : *backups) {
    const auto parts = read_parts(backup);
    if (parts && parts->front().is_automatic && parts->front().cluster == manifest_.cluster &&
        parts->front().time_ms <= manifest_.time_ms) {
      newest_first.emplace(
          parts->front().time_ms,
          Candidate{backup, std::ranges::any_of(*parts, std::bind_front(is_confirmed, backup))});
    }
  }
  uint32_t kept = 0;
  for (const auto& [time_ms, candidate] : newest_first) {
    if (kept < keep) {
      kept += candidate.is_confirmed ? 1 : 0;
    } else {
      KINDRED_TRY(storage::remove_tree(candidate.backup));
    }
  }
  return storage::sync_directory(root_);
}

/// Removes the files in `pool`, a result of pool_of(), that no backup uses. It removes nothing if a
/// manifest of that node is unreadable. The node must not be storing a backup.
Result<> PartWriter::remove_unused_files(const Path& pool) const {
  const auto files = storage::list_directory(pool);
  KINDRED_TRY(files);
  auto backups = storage::list_directory(root_);
  KINDRED_TRY(backups);
  std::erase(*backups, root_ / "lost+found");  // Only the superuser can read this directory.
  std::set<std::string> used;
  for (const Path& backup : *backups) {
    const Path manifest_path = backup / (pool.filename().string() + kManifestSuffix);
    if (const Result<Manifest> part = read_manifest(manifest_path)) {
      for (const StoredFile& file : part->files) {
        used.insert(file.sha256);
      }
    } else if (!storage::is_missing(manifest_path)) {
      return make_error(part.error() + "; repair or delete '" + backup.string() + "'");
    }
  }
  for (const Path& file : *files) {
    if (!used.contains(file.filename())) {
      KINDRED_TRY(storage::remove_tree(file));
    }
  }
  return {};
}

}  // namespace kindred::backup

#include "server/backup/part_writer.h"

#include <unistd.h>

#include <utility>

#include "server/backup/retention.h"

namespace kindred::backup {

PartWriter::PartWriter(Path root, std::string name, Layout layout, Manifest manifest)
    : root_(std::move(root)),
      name_(std::move(name)),
      layout_(layout),
      manifest_(std::move(manifest)),
      pool_(pool_of(layout == Layout::kShared ? root_ : path(), manifest_.cluster,
                    manifest_.node.id)) {}

std::string PartWriter::prepare() {
  // The name may come from a peer, and becomes part of a path.
  if (name_.empty() || name_.front() == '.' || name_ == kFilesDirectory ||
      name_.find_first_of(std::string_view("/\0", 2)) != std::string::npos) {
    return "a backup cannot have this name; choose another";
  }
  const Path probe = node_file(root_, manifest_.node.id, ".probe");
  std::vector<Path> entries;
  std::string error = make_directories(root_);
  error = error.empty() ? publish_file(probe, "") : error;
  error = error.empty() ? remove_tree(probe) : error;
  error = error.empty() ? list_directory(path(), &entries) : error;
  if (!error.empty()) {
    return error + "; check the directive backup-dir and that directory's permissions";
  }
  return entries.empty() ? ""
                         : "there is a backup '" + path().string() +
                               "' already; choose another name, or delete it";
}

std::string PartWriter::store(const Path& checkpoint) {
  has_written_ = true;
  std::string error = make_directories(pool_);
  error = error.empty() ? store_directory(checkpoint, {}) : error;
  if (error.empty() && manifest_.files.empty()) {
    error = "the checkpoint '" + checkpoint.string() + "' has disappeared";
  }
  error = error.empty() ? sync_directory(pool_) : error;
  error = error.empty() ? make_directories(path()) : error;
  return error.empty() ? publish_file(node_file(path(), manifest_.node.id, kManifestSuffix),
                                      encode_manifest(manifest_))
                       : error;
}

std::string PartWriter::store_directory(const Path& checkpoint, const Path& relative) {
  std::vector<Path> entries;
  std::string error = list_directory(checkpoint / relative, &entries);
  for (size_t i = 0; i < entries.size() && error.empty(); ++i) {
    const Path name = relative / entries[i].filename();
    std::error_code code;
    error = std::filesystem::is_directory(entries[i], code)
                ? store_directory(checkpoint, name)
                : store_file(entries[i], &manifest_.files.emplace_back(StoredFile{name}));
  }
  return error;
}

std::string PartWriter::store_file(const Path& source, StoredFile* file) {
  if (std::string error = digest_file(source, {}, file, &is_cancelled_); !error.empty()) {
    return error;
  }
  // Read an existing copy instead of trusting it. Otherwise one damaged file would spoil every
  // later backup.
  const Path stored = pool_ / file->sha256;
  if (check_file(stored, {}, *file, &is_cancelled_).empty()) {
    return "";
  }
  added_bytes_ += file->bytes;
  if (layout_ == Layout::kLinked && ::link(source.c_str(), stored.c_str()) == 0) {
    return "";
  }
  const Path temporary = stored.string() + ".part";
  if (std::string error = check_file(source, temporary, *file, &is_cancelled_); !error.empty()) {
    return error;
  }
  std::error_code code;
  std::filesystem::rename(temporary, stored, code);
  return file_error("rename", temporary, code);
}

std::string PartWriter::confirm() {
  return publish_file(node_file(path(), manifest_.node.id, kConfirmedSuffix), "");
}

std::string PartWriter::discard() {
  if (!has_written_) {
    return "";
  }
  if (layout_ == Layout::kLinked) {
    return remove_tree(path());
  }
  const std::string error = remove_tree(node_file(path(), manifest_.node.id, kManifestSuffix));
  ::rmdir(path().c_str());  // This succeeds for the last node that removes its manifest.
  return error.empty() ? remove_unused_files(root_, pool_) : error;
}

}  // namespace kindred::backup

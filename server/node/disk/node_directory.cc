#include "server/node/disk/node_directory.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "plugins/api/identity.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/conversion.h"

namespace kindred::node {

namespace {

constexpr char kLockFile[] = "lock";

/// Returns whether an entry of the data directory belongs to the server.
bool is_own_entry(const std::filesystem::path& path) {
  constexpr std::string_view kFiles[] = {kBackupHistoryFile, kBootFile,       kLibrariesFile,
                                         kLockFile,          kNodeRecordFile, kPasswordsFile,
                                         kScriptsFile};
  constexpr std::string_view kDirectories[] = {kBackupStagingDirectory, kBackupsDirectory,
                                               kSavesDirectory};
  const std::string name = path.filename();
  std::error_code missing;
  if (std::filesystem::is_regular_file(path, missing)) {
    return std::ranges::count(kFiles, name) != 0;
  }
  return std::filesystem::is_regular_file(path.parent_path() / kNodeRecordFile, missing) &&
         (std::ranges::count(kDirectories, name) != 0 ||
          (name.starts_with("data-") && storage::is_present(path / plugins::kIdentityFile)));
}

/// Removes the permissions of the group and of others. A private directory is not searched.
std::error_code close_to_others(const std::filesystem::path& path, bool with_contents) {
  namespace fs = std::filesystem;
  constexpr fs::perms kShared = fs::perms::group_all | fs::perms::others_all;
  std::error_code failure;
  const fs::file_status status = fs::status(path, failure);
  if (failure || (status.permissions() & kShared) == fs::perms::none ||
      (status.permissions() & fs::perms::sticky_bit) != fs::perms::none) {
    return failure;
  }
  fs::permissions(path, kShared, fs::perm_options::remove, failure);
  if (!failure && with_contents && fs::is_directory(status)) {
    for (fs::directory_iterator entry(path, failure);
         !failure && entry != fs::directory_iterator();) {
      failure = entry->is_symlink(failure) ? failure : close_to_others(entry->path(), true);
      if (!failure) {
        entry.increment(failure);
      }
    }
  }
  return failure;
}

}  // namespace

Result<std::unique_ptr<NodeDirectory>> NodeDirectory::open(const std::string& path) {
  const int created = ::mkdir(path.c_str(), 0700) == 0 || errno == EEXIST ? 0 : errno;
  KINDRED_TRY(storage::file_result("create the directory", path, created));
  std::unique_ptr<NodeDirectory> directory(new NodeDirectory(path));
  const std::string lock_path = directory->path_of(kLockFile);
  std::optional<plugins::File>& file = directory->lock_;
  if (file.emplace(lock_path, O_RDWR | O_CREAT).error() == EROFS) {
    // On a read-only file system, use the lock file left by an earlier run.
    file.emplace(lock_path, O_RDONLY);
  }
  KINDRED_TRY(storage::file_result("open", lock_path, file->error()));
  const int locked = file->lock();
  if (locked == EWOULDBLOCK) {
    return make_error("the directory '" + path + "' is in use by another kindred-server");
  }
  KINDRED_TRY(storage::file_result("lock", lock_path, locked));
  return directory;
}

Result<std::optional<std::string>> NodeDirectory::read(const std::string& name) const {
  if (storage::is_missing(path_of(name))) {
    return std::optional<std::string>();
  }
  Result<std::string> content = storage::read_file(path_of(name));
  KINDRED_TRY(content);
  return std::optional(std::move(*content));
}

Result<membership::NodeRecord> NodeDirectory::read_node_record() const {
  const auto bytes = read(kNodeRecordFile);
  KINDRED_TRY(bytes);
  membership::NodeRecord found;
  const std::string path = path_of(kNodeRecordFile);
  auto decoded = *bytes ? peer::decode_node_record(**bytes, &found) : peer::NodeRecordBytes::kValid;
  // Kindred 0.10 kept this file while it moved a backup's files into place, the record last.
  if (storage::is_present(path_of("restoring")) && storage::is_missing(path_of(kBootFile))) {
    decoded = peer::NodeRecordBytes::kRestoring;
  }
  switch (decoded) {
    case peer::NodeRecordBytes::kValid:
      return found;
    case peer::NodeRecordBytes::kVersionNewer:
      return make_error("'" + path +
                        "' was written by a later version of Kindred: start that version (see "
                        "\"Upgrading\" in docs/operations.md)");
    case peer::NodeRecordBytes::kVersionOlder:
      return make_error("'" + path + "' " + std::string(record::kTooOldText));
    case peer::NodeRecordBytes::kRestoring:
      return make_error("Kindred 0.10 was stopped while it restored a backup into '" + path_ +
                        "' node by node, which this version cannot continue: finish the restore "
                        "with 0.10 and then upgrade, or start the nodes with empty directories "
                        "and run kindred-ctl restore");
    case peer::NodeRecordBytes::kForeign:
    case peer::NodeRecordBytes::kDamaged:
      break;
  }
  return make_error(lost_identity_text("damaged"));
}

std::string NodeDirectory::lost_identity_text(const std::string& how) const {
  return "'" + path_of(kNodeRecordFile) + "', the node's identity file, is " + how +
         ": move the whole directory away and start with an empty one to bootstrap from the other "
         "members; if there are none, restore the file 'node' from the last backup or save (see "
         "\"Damaged\" in docs/disks.md)";
}

Result<NodeFiles> NodeDirectory::read_node_files() const {
  auto node_record = read_node_record();
  KINDRED_TRY(node_record);
  NodeFiles files;
  files.record = std::move(*node_record);
  const auto boot = read(kBootFile).value_or("");  // An unreadable file counts as damaged.
  sync::BootRecord before;
  if (boot && sync::decode_boot_record(*boot, &before)) {
    files.boot = before;
  } else if (boot) {
    files.warning = "'" + path_of(kBootFile) +
                    "', which records how the last run ended, is damaged: assuming a crash, "
                    "bootstrapping the replicas from other members and rewriting the file";
  }
  return files;
}

Result<> NodeDirectory::make_private(const std::string& socket) const {
  const auto entries = storage::list_directory(path_);
  KINDRED_TRY(entries);
  std::error_code unknown;
  bool is_shared = !socket.empty() &&
                   std::filesystem::equivalent(storage::Path(socket).parent_path(), path_, unknown);
  Result<> result;
  for (const storage::Path& entry : *entries) {
    if (!is_own_entry(entry)) {
      is_shared = true;
    } else if (const std::error_code cause = close_to_others(entry, /*with_contents=*/true)) {
      result = make_error("can't make '" + entry.string() + "' private: " + cause.message());
    }
  }
  if (!is_shared) {
    // A mounted volume often belongs to another user. Its private contents are enough then.
    static_cast<void>(close_to_others(path_, /*with_contents=*/false));
  }
  return result;
}

}  // namespace kindred::node

#include "server/node/disk/node_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "plugins/api/files.h"
#include "plugins/api/identity.h"
#include "server/node/disk/backup_files.h"

namespace kindred::node {

namespace {

std::string directory_failure(const std::string& what, const std::string& path) {
  return what + " '" + path + "': " + std::strerror(errno);
}

/// Returns whether an entry of the data directory belongs to the server.
bool is_own_entry(const std::filesystem::path& path) {
  // Kindred 0.10 left the file `restored` after a restore.
  constexpr std::string_view kFiles[] = {"boot", "functions", "last-backup", "lock",
                                         "node", "restored",  "scripts"};
  constexpr std::string_view kDirectories[] = {"backup-staging", "backups", "saves"};
  const std::string name = path.filename();
  std::error_code missing;
  if (std::filesystem::is_regular_file(path, missing)) {
    return std::ranges::count(kFiles, name) != 0;
  }
  return std::filesystem::is_regular_file(path.parent_path() / kNodeRecordFile, missing) &&
         (std::ranges::count(kDirectories, name) != 0 ||
          (name.starts_with("data-") &&
           std::filesystem::exists(path / plugins::kIdentityFile, missing)));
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

std::unique_ptr<NodeDirectory> NodeDirectory::open(const std::string& path, std::string* error) {
  if (::mkdir(path.c_str(), 0700) != 0 && errno != EEXIST) {
    *error = directory_failure("can't create the directory", path);
    return nullptr;
  }
  const std::string lock_path = path + "/lock";
  int lock = ::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  if (lock < 0 && errno == EROFS) {
    // On a read-only file system, use the lock file left by an earlier run.
    lock = ::open(lock_path.c_str(), O_RDONLY | O_CLOEXEC);
  }
  if (lock < 0) {
    *error = directory_failure("can't open", lock_path);
    return nullptr;
  }
  if (::flock(lock, LOCK_EX | LOCK_NB) != 0) {
    *error = errno == EWOULDBLOCK
                 ? "the directory '" + path + "' is in use by another kindred-server"
                 : directory_failure("can't lock", lock_path);
    ::close(lock);
    return nullptr;
  }
  return std::unique_ptr<NodeDirectory>(new NodeDirectory(path, lock));
}

NodeDirectory::~NodeDirectory() {
  ::close(lock_);
}

std::optional<std::string> NodeDirectory::read(const std::string& name, std::string* error) const {
  error->clear();
  errno = 0;
  std::ifstream stream(path_of(name), std::ios::binary);
  std::ostringstream content;
  if (!stream) {
    if (errno != ENOENT) {
      *error = directory_failure("can't read", path_of(name));
    }
    return std::nullopt;
  }
  content << stream.rdbuf();
  if (stream.bad()) {
    *error = directory_failure("can't read", path_of(name));
    return std::nullopt;
  }
  return content.str();
}

std::string NodeDirectory::write(const std::string& name, std::string_view content) const {
  return replace_file(path_of(name), content);
}

std::string NodeDirectory::make_private(const std::string& socket) const {
  namespace fs = std::filesystem;
  std::error_code failure;
  std::string error;
  bool is_shared =
      !socket.empty() && fs::equivalent(fs::path(socket).parent_path(), path_, failure);
  for (fs::directory_iterator entry(path_, failure), end; entry != end; entry.increment(failure)) {
    if (!is_own_entry(entry->path())) {
      is_shared = true;
    } else if (const std::error_code cause =
                   close_to_others(entry->path(), /*with_contents=*/true)) {
      error = "can't make '" + entry->path().string() + "' private: " + cause.message();
    }
  }
  if (!is_shared && !failure) {
    // A mounted volume often belongs to another user. Its private contents are enough then.
    static_cast<void>(close_to_others(path_, /*with_contents=*/false));
  }
  return failure ? "can't list '" + path_ + "': " + failure.message() : error;
}

bool NodeDirectory::remove(const std::string& name) const {
  return ::unlink(path_of(name).c_str()) == 0;
}

std::string replace_file(const std::string& path, std::string_view content) {
  errno = plugins::replace_synced(path, content);
  return errno == 0 ? "" : directory_failure("can't write", path);
}

std::string machine_boot_id() {
  std::ifstream stream("/proc/sys/kernel/random/boot_id");
  std::string id;
  std::getline(stream, id);
  return id;
}

}  // namespace kindred::node

#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "plugins/api/files.h"
#include "replication/membership/node_record.h"
#include "replication/sync/boot_record.h"
#include "server/backup/checkpoint_files.h"

namespace kindred::node {

/// The names of the files in a node's data directory.
using backup::kLibrariesFile;
using backup::kNodeRecordFile;
using backup::kScriptsFile;
inline constexpr char kBootFile[] = "boot";  // boot_record.h defines the format.
inline constexpr char kBackupHistoryFile[] = "last-backup";
inline constexpr char kPasswordsFile[] = "password-history";  // See PasswordHistory.
inline constexpr char kBackupsDirectory[] = "backups";
/// Checkpoints are made inside the data directory, where the engines can use hard links.
inline constexpr char kBackupStagingDirectory[] = "backup-staging";
/// The directory for SAVE and BGSAVE. It holds the latest checkpoint and any checkpoint in
/// progress.
inline constexpr char kSavesDirectory[] = "saves";

/// The node metadata read from the data directory at startup.
struct NodeFiles {
  membership::NodeRecord record;  // Default-constructed if the directory has no node record.
  /// How the previous run ended, or nullopt if the boot file is missing or damaged. In that case
  /// the node assumes that it lost writes, and copies its data from other nodes.
  std::optional<sync::BootRecord> boot;
  std::string warning;  // A message to log, if any.
};

/// A node's data directory, locked against other processes while this object exists. Files are
/// replaced atomically by writing, syncing and renaming a temporary file. Errors name the file.
class NodeDirectory {
 public:
  /// Creates the directory if necessary and locks it. Its parent must exist.
  static Result<std::unique_ptr<NodeDirectory>> open(const std::string& path);

  /// Returns a file's contents, or nullopt if it is missing.
  Result<std::optional<std::string>> read(const std::string& name) const;
  /// Reads the node record and the boot file. An error is one line that includes a remedy.
  Result<NodeFiles> read_node_files() const;
  /// Returns the error for a node record that is `how`, such as "missing".
  std::string lost_identity_text(const std::string& how) const;
  /// Replaces a file and waits until it is durable. Any thread may call this, but not concurrently
  /// for the same file.
  Result<> write(const std::string& name, std::string_view content) const {
    return storage::replace_file(path_of(name), content);
  }
  /// Takes all permissions on the node's files from other users. The directory may be shared with
  /// other programs, so it becomes private itself only if it holds nothing else and not `socket`.
  Result<> make_private(const std::string& socket) const;
  /// Removes a file, which may be missing.
  Result<> remove(const std::string& name) const { return storage::remove_tree(path_of(name)); }

  std::string path_of(const std::string& name) const { return path_ + "/" + name; }

 private:
  explicit NodeDirectory(const std::string& path) : path_(path) {}
  Result<membership::NodeRecord> read_node_record() const;

  const std::string path_;
  std::optional<plugins::File> lock_;
};

}  // namespace kindred::node

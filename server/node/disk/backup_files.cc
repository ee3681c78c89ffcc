#include "server/node/disk/backup_files.h"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>

#include "plugins/api/plugin_name.h"
#include "protocol/peer/membership/node_record_codec.h"

namespace kindred::node {

namespace {

namespace fs = std::filesystem;

/// This file marks a backup as complete and names its storage engine. It is written last.
constexpr char kBackupFile[] = "backup";
constexpr std::string_view kHeader = "kindred-backup 1\nengine ";
/// This file in a data directory records the backup from which the directory was restored.
constexpr char kRestoredFile[] = "restored";
constexpr char kRestoringFile[] = "restoring";

std::string read_file(const std::string& path) {
  std::ifstream stream(path, std::ios::binary);
  std::ostringstream content;
  content << stream.rdbuf();
  return stream ? content.str() : std::string();
}

std::string describe_failure(const std::string& what, const std::string& path,
                             const std::error_code& error) {
  return what + " '" + path + "': " + error.message();
}

/// Returns whether `name` is a data directory of `engine`, such as "data-rocksdb" or
/// "data-rocksdb-1".
bool is_engine_data(const std::string& name, const std::string& engine) {
  return name == "data-" + engine || name.starts_with("data-" + engine + "-");
}

/// Validates a backup before it is restored. Returns an error message, or an empty string if it is
/// valid.
std::string check_backup(const std::string& backup, const std::string& engine) {
  const std::string marked = read_file(backup + "/" + kBackupFile);
  std::string_view backup_engine = marked;
  const bool is_marked = backup_engine.starts_with(kHeader) && backup_engine.ends_with('\n');
  if (is_marked) {
    backup_engine = backup_engine.substr(kHeader.size(), backup_engine.size() - kHeader.size() - 1);
  }
  if (!is_marked || !plugins::is_plugin_name(backup_engine)) {
    return "'" + backup +
           "' is not a complete backup, or its file 'backup' is damaged: restore another "
           "backup";
  }
  if (backup_engine != engine) {
    return "'" + backup + "' is a backup of another storage engine: " + std::string(backup_engine);
  }
  const std::string record = backup + "/" + kNodeRecordFile;
  membership::NodeRecord unused;
  if (peer::decode_node_record(read_file(record), &unused) == peer::NodeRecordBytes::kValid) {
    return "";
  }
  return "'" + record +
         "' is damaged, or was written by a later version of Kindred: restore another backup";
}

}  // namespace

std::string engine_directory(const std::string& dir, const std::string& engine, unsigned index) {
  return dir + "/data-" + engine + (index == 0 ? "" : "-" + std::to_string(index));
}

std::string write_backup(const std::string& target, const std::string& engine,
                         const std::vector<std::unique_ptr<plugins::Engine>>& engines,
                         std::string_view node_record, std::string_view libraries,
                         std::string_view scripts) {
  const std::string temporary = target + ".part";
  std::error_code failure;
  if (fs::exists(target, failure)) {
    return "there is a backup '" + target + "' already";
  }
  fs::remove_all(temporary, failure);
  fs::create_directories(temporary, failure);
  if (failure) {
    return describe_failure("can't create", temporary, failure);
  }
  std::string error;
  for (unsigned i = 0; i < engines.size() && error.empty(); ++i) {
    const plugins::Status status = engines[i]->checkpoint(engine_directory(temporary, engine, i));
    error = status.ok() ? "" : status.text();
  }
  const std::string marker = std::string(kHeader) + engine + "\n";
  const std::pair<const char*, std::string_view> files[] = {{kNodeRecordFile, node_record},
                                                            {kLibrariesFile, libraries},
                                                            {kScriptsFile, scripts},
                                                            {kBackupFile, marker}};
  for (const auto& [name, content] : files) {
    error = error.empty() ? replace_file(temporary + "/" + name, content) : error;
  }
  if (error.empty()) {
    fs::rename(temporary, target, failure);
    error = failure ? describe_failure("can't rename", temporary, failure) : "";
  }
  if (!error.empty()) {
    fs::remove_all(temporary, failure);  // Cleanup is best effort.
  }
  return error;
}

std::string remove_other_backups(const std::string& kept) {
  const fs::path kept_path(kept);
  std::vector<fs::path> others;
  std::error_code failure;
  for (const fs::directory_entry& entry :
       fs::directory_iterator(kept_path.parent_path(), failure)) {
    if (entry.path().filename() != kept_path.filename()) {
      others.push_back(entry.path());
    }
  }
  if (failure) {
    return describe_failure("can't list", kept_path.parent_path().string(), failure);
  }
  for (const fs::path& other : others) {
    fs::remove_all(other, failure);
    if (failure) {
      return describe_failure("can't remove", other.string(), failure);
    }
  }
  return "";
}

std::string restore_backup(const std::string& backup, const std::string& dir,
                           const std::string& engine) {
  std::error_code failure;
  fs::create_directories(dir, failure);
  const std::string restoring = dir + "/" + kRestoringFile;
  const bool was_interrupted = fs::exists(restoring, failure);
  if (!was_interrupted && read_file(dir + "/" + kRestoredFile) == backup + "\n") {
    return "";
  }
  if (!was_interrupted && fs::exists(dir + "/" + kNodeRecordFile, failure)) {
    return "'" + dir +
           "' holds a node's data already, and its file 'restored' does not name this backup: "
           "restore into an empty directory, or remove the directive 'restore' to keep the "
           "existing data";
  }
  std::string error = check_backup(backup, engine);
  if (!error.empty()) {
    return error;
  }
  error = replace_file(restoring, backup + "\n");
  if (!error.empty()) {
    return error;
  }
  for (const fs::directory_entry& entry : fs::directory_iterator(backup, failure)) {
    const std::string name = entry.path().filename().string();
    if (is_engine_data(name, engine)) {
      const fs::path copy = fs::path(dir) / name;
      fs::remove_all(copy, failure);
      fs::copy(entry.path(), copy, fs::copy_options::recursive, failure);
    }
    if (failure) {
      return describe_failure("can't restore", entry.path().string(), failure);
    }
  }
  for (const char* name : {kLibrariesFile, kScriptsFile}) {
    // Skip empty files, which older versions wrote if there were no scripts or functions.
    if (error.empty() && fs::exists(fs::path(backup) / name, failure) &&
        !fs::is_empty(fs::path(backup) / name, failure)) {
      error = replace_file(fs::path(dir) / name, read_file(fs::path(backup) / name));
    }
  }
  if (error.empty()) {
    error = replace_file(dir + "/" + kNodeRecordFile, read_file(backup + "/" + kNodeRecordFile));
  }
  if (error.empty()) {
    error = replace_file(dir + "/" + kRestoredFile, backup + "\n");
  }
  if (error.empty()) {
    fs::remove(restoring, failure);
  }
  return error;
}

}  // namespace kindred::node

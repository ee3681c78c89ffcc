#include "server/node/backup_files.h"

#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>

#include "plugins/api/plugin_name.h"
#include "protocol/membership/node_record_codec.h"

namespace kindred {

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

std::string words(const std::string& what, const std::string& path, const std::error_code& error) {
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
  std::string_view told = marked;
  const bool is_marked = told.starts_with(kHeader) && told.ends_with('\n');
  if (is_marked) {
    told = told.substr(kHeader.size(), told.size() - kHeader.size() - 1);
  }
  if (!is_marked || !plugins::is_plugin_name(told)) {
    return "'" + backup +
           "' is not a complete backup, or its file 'backup' is damaged: restore another "
           "backup";
  }
  if (told != engine) {
    return "'" + backup + "' is a backup of another storage engine: " + std::string(told);
  }
  const std::string record = backup + "/" + kNodeRecordFile;
  NodeRecord unused;
  if (decode_node_record(read_file(record), &unused) == NodeRecordBytes::kValid) {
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
  const std::string aside = target + ".part";
  std::error_code failure;
  if (fs::exists(target, failure)) {
    return "there is a backup '" + target + "' already";
  }
  fs::remove_all(aside, failure);
  fs::create_directories(aside, failure);
  if (failure) {
    return words("can't create", aside, failure);
  }
  std::string error;
  for (unsigned i = 0; i < engines.size() && error.empty(); ++i) {
    const plugins::Status status = engines[i]->checkpoint(engine_directory(aside, engine, i));
    error = status.ok() ? "" : status.text();
  }
  if (error.empty()) {
    error = replace_file(aside + "/" + kNodeRecordFile, node_record);
  }
  if (error.empty()) {
    error = replace_file(aside + "/" + kLibrariesFile, libraries);
  }
  // Skip an empty scripts file, which would be reported as damaged at startup.
  if (error.empty() && !scripts.empty()) {
    error = replace_file(aside + "/" + kScriptsFile, scripts);
  }
  if (error.empty()) {
    error = replace_file(aside + "/" + kBackupFile, std::string(kHeader) + engine + "\n");
  }
  if (error.empty()) {
    fs::rename(aside, target, failure);
    error = failure ? words("can't rename", aside, failure) : "";
  }
  if (!error.empty()) {
    fs::remove_all(aside, failure);  // Cleanup is best effort.
  }
  return error;
}

std::string remove_other_backups(const std::string& kept) {
  const fs::path place(kept);
  std::vector<fs::path> others;
  std::error_code failure;
  for (const fs::directory_entry& entry : fs::directory_iterator(place.parent_path(), failure)) {
    if (entry.path().filename() != place.filename()) {
      others.push_back(entry.path());
    }
  }
  if (failure) {
    return words("can't list", place.parent_path().string(), failure);
  }
  for (const fs::path& other : others) {
    fs::remove_all(other, failure);
    if (failure) {
      return words("can't remove", other.string(), failure);
    }
  }
  return "";
}

std::string restore_backup(const std::string& backup, const std::string& dir,
                           const std::string& engine) {
  std::error_code failure;
  fs::create_directories(dir, failure);
  const std::string restoring = dir + "/" + kRestoringFile;
  const bool was_cut_short = fs::exists(restoring, failure);
  if (!was_cut_short && read_file(dir + "/" + kRestoredFile) == backup + "\n") {
    return "";
  }
  if (!was_cut_short && fs::exists(dir + "/" + kNodeRecordFile, failure)) {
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
      return words("can't restore", entry.path().string(), failure);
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

}  // namespace kindred

#include "server/node/disk/backup_files.h"

#include <filesystem>
#include <system_error>

namespace kindred::node {

namespace {

namespace fs = std::filesystem;

/// This file marks a backup as complete and names its storage engine. It is written last.
constexpr char kBackupFile[] = "backup";
constexpr std::string_view kHeader = "kindred-backup 1\nengine ";

std::string describe_failure(const std::string& what, const std::string& path,
                             const std::error_code& error) {
  return what + " '" + path + "': " + error.message();
}

}  // namespace

std::string engine_directory(const std::string& dir, const std::string& engine, unsigned index) {
  return dir + "/data-" + engine + (index == 0 ? "" : "-" + std::to_string(index));
}

std::string write_backup(const std::string& target, const std::string& engine,
                         const std::vector<std::unique_ptr<plugins::Engine>>& engines,
                         std::string_view node_record, std::string_view libraries,
                         std::string_view scripts, const std::function<void()>& captured) {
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
    const std::string dir = engine_directory(temporary, engine, i);
    const plugins::Status status = i + 1 < engines.size()
                                       ? engines[i]->checkpoint(dir)
                                       : engines[i]->checkpoint_and_notify(dir, captured);
    error = status.ok() ? "" : status.text();
  }
  const std::string marker = std::string(kHeader) + engine + "\n";
  const std::pair<const char*, std::string_view> files[] = {{kNodeRecordFile, node_record},
                                                            {kLibrariesFile, libraries},
                                                            {kScriptsFile, scripts},
                                                            {kBackupFile, marker}};
  for (const auto& [name, content] : files) {
    error = error.empty() ? replace_file(fs::path(temporary) / name, content) : error;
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

}  // namespace kindred::node

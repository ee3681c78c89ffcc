#include "server/backup/verify_command.h"

#include "server/backup/files.h"
#include "server/backup/reader.h"

namespace kindred::backup {
namespace {

bool report_one(const std::string& path, std::ostream& out) {
  std::vector<Manifest> parts;
  if (const std::string error = verify_backup(path, &parts); !error.empty()) {
    out << "FAILED " << path << ": " << error << std::endl;
    return false;
  }
  uint64_t bytes = 0;
  std::string nodes;
  for (const Manifest& part : parts) {
    nodes += (nodes.empty() ? "" : ", ") + part.node.name;
    for (const StoredFile& file : part.files) {
      bytes += file.bytes;
    }
  }
  out << "OK " << path << ": " << bytes << " bytes from " << nodes << " of cluster "
      << parts.front().cluster << std::endl;
  return true;
}

}  // namespace

bool verify_and_report(const std::string& path, std::ostream& out) {
  std::vector<Path> backups;
  if (has_manifests(path) || !list_directory(path, &backups).empty()) {
    return report_one(path, out);
  }
  std::erase_if(backups, [](const Path& entry) { return !has_manifests(entry); });
  bool all_are_good = !backups.empty() || report_one(path, out);
  for (const Path& one : backups) {
    all_are_good = report_one(one, out) && all_are_good;
  }
  return all_are_good;
}

}  // namespace kindred::backup

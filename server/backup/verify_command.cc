#include "server/backup/verify_command.h"

#include "server/backup/files.h"
#include "server/backup/reader.h"

namespace kindred::backup {

std::vector<std::string> backups_to_verify(const std::string& path) {
  std::vector<Path> backups;
  if (has_manifests(path) || !list_directory(path, &backups).empty()) {
    return {path};
  }
  std::erase_if(backups, [](const Path& entry) { return !has_manifests(entry); });
  if (backups.empty()) {
    return {path};
  }
  return {backups.begin(), backups.end()};
}

Verdict verify_and_describe(const std::string& path) {
  std::vector<Manifest> parts;
  if (const std::string error = verify_backup(path, &parts); !error.empty()) {
    return {false, error};
  }
  uint64_t bytes = 0;
  std::string nodes;
  for (const Manifest& part : parts) {
    nodes += (nodes.empty() ? "" : ", ") + part.node.name;
    for (const StoredFile& file : part.files) {
      bytes += file.bytes;
    }
  }
  return {true,
          std::to_string(bytes) + " bytes from " + nodes + " of cluster " + parts.front().cluster +
              (parts.front().is_partial ? "; it is partial, because a data centre was unreachable"
                                        : "")};
}

bool verify_and_report(const std::string& path, std::ostream& out) {
  bool all_are_good = true;
  for (const std::string& one : backups_to_verify(path)) {
    const Verdict verdict = verify_and_describe(one);
    out << (verdict.is_good ? "OK " : "FAILED ") << one << ": " << verdict.description << std::endl;
    all_are_good &= verdict.is_good;
  }
  return all_are_good;
}

}  // namespace kindred::backup

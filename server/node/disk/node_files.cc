#include "server/node/disk/node_files.h"

#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/conversion.h"
#include "server/node/disk/backup_files.h"

namespace kindred::node {
namespace {

std::string read_node_record(const std::string& path, std::string_view bytes,
                             membership::NodeRecord* record) {
  switch (peer::decode_node_record(bytes, record)) {
    case peer::NodeRecordBytes::kValid:
      return "";
    case peer::NodeRecordBytes::kVersionNewer:
      return "'" + path +
             "' was written by a later version of Kindred: start that version (see \"Upgrading\" "
             "in docs/operations.md)";
    case peer::NodeRecordBytes::kVersionOlder:
      return "'" + path + "' " + std::string(record::kTooOldText);
    case peer::NodeRecordBytes::kForeign:
    case peer::NodeRecordBytes::kDamaged:
      break;
  }
  return "'" + path +
         "', the node's identity file, is damaged: move the whole directory away and start "
         "with an empty one to bootstrap from the other members; if there are none, restore "
         "the file 'node' from the last backup or save (see \"Damaged\" in docs/disks.md)";
}

}  // namespace

std::string read_node_files(const NodeDirectory& directory, NodeFiles* files) {
  std::string error;
  const std::optional<std::string> record = directory.read(kNodeRecordFile, &error);
  if (record) {
    error = read_node_record(directory.path_of(kNodeRecordFile), *record, &files->record);
  }
  if (!error.empty()) {
    return error;
  }
  const std::optional<std::string> boot = directory.read(kBootFile, &error);
  sync::BootRecord before;
  if (boot && sync::decode_boot_record(*boot, &before)) {
    files->boot = before;
  } else if (boot) {
    files->warning = "'" + directory.path_of(kBootFile) +
                     "', which records how the last run ended, is damaged: assuming a crash, "
                     "bootstrapping the replicas from other members and rewriting the file";
  }
  return error;
}

}  // namespace kindred::node

#pragma once

#include <optional>
#include <string>

#include "replication/membership/node_record.h"
#include "replication/sync/boot_record.h"
#include "server/node/disk/node_directory.h"

namespace kindred::node {

/// The node metadata read from the data directory at startup.
struct NodeFiles {
  membership::NodeRecord record;  // Default-constructed if the directory has no node record.
  /// How the previous run ended, or nullopt if the boot file is missing or damaged. In that case
  /// the node assumes that it lost writes, and copies its data from other nodes.
  std::optional<sync::BootRecord> boot;
  std::string warning;  // A message to log, if any.
};

/// Reads the node record and boot file. Returns an empty string on success, or a one-line error
/// that names the file and a remedy.
[[nodiscard]] std::string read_node_files(const NodeDirectory& directory, NodeFiles* files);

}  // namespace kindred::node

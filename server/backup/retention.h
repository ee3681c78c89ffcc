#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "server/backup/files.h"

// These functions clean up the backup directory `root`, which other nodes and other clusters may be
// using too. They block, and return an error message or an empty string.

namespace kindred::backup {

/// Removes the automatic backups that are older than the latest `keep` confirmed ones, unless
/// `keep` is 0. It then removes the unused files of this node and of nodes that are no longer
/// `members`. `latest` is the part that this node has just confirmed. Other clusters' backups are
/// left alone.
[[nodiscard]] std::string apply_retention(const Path& root, const Manifest& latest, uint32_t keep,
                                          std::span<const uint64_t> members);

/// Removes the files in `pool`, a result of pool_of(), that no backup uses. It removes nothing if a
/// manifest of that node is unreadable. The node must not be storing a backup.
[[nodiscard]] std::string remove_unused_files(const Path& root, const Path& pool);

}  // namespace kindred::backup

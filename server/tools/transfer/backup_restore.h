#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "plugins/api/registry.h"
#include "server/tools/transfer/copying.h"

namespace kindred::transfer {

/// What a restore does if the target already has keys.
enum class ExistingKeys : uint8_t { kRefuse, kKeep, kReplace };

struct RestoreOptions {
  /// The backup, or one directory for each node's part of it. There must be at least one.
  std::vector<std::string> paths;
  /// A restore that selects keys leaves out the keyspaces, scripts, functions and users.
  Selection keys;
  ExistingKeys existing = ExistingKeys::kRefuse;
  bool allows_source_cluster = false;
  bool is_unchecked = false;  // Whether to go on without missing or damaged parts.
  /// The backup is unpacked below this directory, and removed from it at the end.
  std::string work_directory;
};

/// Loads a backup into the running cluster of which `target` is a node (docs/design/tools.md).
/// Nothing is written until the whole backup has been verified. The call blocks and prints its
/// progress to stderr.
Result<> restore_backup(const RestoreOptions& options, const plugins::Registry& engines,
                        const client::Endpoint& target, Progress& progress);

}  // namespace kindred::transfer

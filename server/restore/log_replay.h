#pragma once

#include <functional>
#include <string>
#include <vector>

#include "replication/ports/log_entry.h"
#include "server/restore/checkpoint.h"

namespace kindred::restore {

/// Says whether to use a node's log of a partition.
using LogFilter = std::function<bool(NodeId, PartitionIndex)>;

/// Appends to `*effects` the writes that new leaders would recover from the checkpoints' logs,
/// including those of prepared transactions whose commit was decided. Returns an error message, or
/// an empty string on success.
[[nodiscard]] std::string read_logged_effects(const Checkpoints& checkpoints,
                                              const LogFilter& is_usable,
                                              std::vector<KeyEffect>* effects);

}  // namespace kindred::restore

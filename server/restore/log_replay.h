#pragma once

#include <functional>
#include <vector>

#include "replication/ports/log_entry.h"
#include "server/restore/checkpoint.h"

namespace kindred::restore {

/// Says whether to use a node's log of a partition.
using LogFilter = std::function<bool(NodeId, PartitionIndex)>;

/// Returns the writes that new leaders would recover from the checkpoints' logs, including those of
/// prepared transactions whose commit was decided.
Result<std::vector<KeyEffect>> read_logged_effects(const Checkpoints& checkpoints,
                                                   const LogFilter& is_usable);

}  // namespace kindred::restore

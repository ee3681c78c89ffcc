#pragma once

#include <cstdint>
#include <vector>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

/// Compares and repairs all replicas of the given partitions, or of every partition if none is
/// given. It connects to other members for the partitions that `node` does not hold.
ExitCode run_repair(NodeClient& node, Output& out, std::vector<uint64_t> partitions);

}  // namespace kindred::ctl

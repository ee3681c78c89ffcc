#pragma once

#include <string>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

/// Prints the cluster's diagnosis and nodes. The exit code reflects the worst problem.
ExitCode run_status(NodeClient& node, Output& out);

/// Prints each node's share and resources, and optionally each partition's replicas.
ExitCode run_ring(NodeClient& node, Output& out, bool with_partitions);

/// Prints whether a member may stop. An empty name means the connected node.
ExitCode run_can_stop(NodeClient& node, Output& out, const std::string& name);

}  // namespace kindred::ctl

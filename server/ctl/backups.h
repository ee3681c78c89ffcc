#pragma once

#include <string>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

/// Backs up the cluster. With an empty name, the cluster chooses one and applies its retention.
ExitCode run_backup(NodeClient& node, Output& out, const std::string& name);

/// Checks the backup `path`, or every backup in the directory `path`, without a server.
ExitCode run_verify(Output& out, const std::string& path);

}  // namespace kindred::ctl

#pragma once

#include <string>
#include <vector>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

struct ChangeOptions {
  std::vector<std::string> nodes;  // Names or addresses.
  std::string datacenter;          // If set, the change applies to all nodes of this data centre.
  unsigned replicas = 0;           // The new N, or 0 to let the cluster decide.
  bool is_confirmed = false;
  bool is_dry_run = false;
  bool skips_waiting = false;
  unsigned stall_timeout_s = 60;
};

/// These functions show a plan, ask for confirmation on stdin, commit the change and wait for its
/// end. If the change is already under way, they only wait. Without names, run_join() adds all
/// waiting nodes.
ExitCode run_join(NodeClient& node, Output& out, const ChangeOptions& options);
ExitCode run_leave(NodeClient& node, Output& out, const ChangeOptions& options);

}  // namespace kindred::ctl

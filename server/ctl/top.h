#pragma once

#include <string>

#include "server/ctl/node_client.h"
#include "server/ctl/output.h"

namespace kindred::ctl {

struct TopOptions {
  std::string subject = "keys";    // "keys", "partitions" or "large".
  std::string order = "requests";  // "requests" or "bytes".
  unsigned count = 10;
  bool is_once = false;
};

/// Prints the hot keys, hot partitions or large keys. On a terminal, it refreshes the list until
/// the process is interrupted.
ExitCode run_top(NodeClient& node, Output& out, const TopOptions& options);

}  // namespace kindred::ctl

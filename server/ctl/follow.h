#pragma once

#include "server/ctl/output.h"
#include "server/transfer/follow/live_import.h"

namespace kindred::ctl {

/// Runs `import --follow`. It takes requests from the terminal and from signals, and exits the
/// process on SIGINT or SIGTERM.
ExitCode run_follow(const transfer::FollowOptions& options, Output& out);

}  // namespace kindred::ctl

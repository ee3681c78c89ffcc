#pragma once

#include "server/config/config.h"
#include "server/config/problems.h"

namespace kindred::node {

/// Adds the problems that a node would have with the files and addresses that `config` names. It
/// writes no file and listens on no port, so it can run beside a server with that configuration.
void check_files_and_addresses(const config::Config& config, config::Problems* problems);

}  // namespace kindred::node

#pragma once

#include <string>

#include "plugins/api/registry.h"
#include "server/config/config.h"
#include "server/config/load.h"
#include "server/log/log.h"

namespace kindred::node {

/// Adds the problems that a node would have with the files and addresses that `config` names. It
/// writes no file and listens on no port, so it can run beside a server with that configuration.
void check_files_and_addresses(const config::Config& config, config::Problems* problems);

/// Runs a node on this thread until it stops, reopening it whenever it requests a restart. Returns
/// the process exit code, or an error if the node cannot be opened.
Result<int> serve(config::Config config, const std::string& version,
                  const plugins::Registry& engines, const plugins::ResolverRegistry& resolvers,
                  logging::Log& log);

}  // namespace kindred::node

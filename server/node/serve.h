#pragma once

#include <string>

#include "plugins/api/registry.h"
#include "server/config/config.h"
#include "server/log/log.h"

namespace kindred::node {

/// Runs a node on this thread until it stops, reopening it whenever it requests a restart. Returns
/// the process exit code. Sets `error` if the node cannot be opened.
int serve(config::Config config, const std::string& version, const plugins::Registry& engines,
          const plugins::ResolverRegistry& resolvers, logging::Log& log, std::string* error);

}  // namespace kindred::node

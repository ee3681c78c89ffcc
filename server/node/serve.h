#pragma once

#include <string>

#include "plugins/api/registry.h"
#include "plugins/api/resolver_registry.h"
#include "server/config/config.h"
#include "server/log/log.h"

namespace kindred {

/// Runs a node on this thread until it is told to stop, and opens it anew where it asks for that.
/// Returns the process's exit code. Where the node can't be opened, `error` says why.
int serve(const Config& config, const std::string& version, const plugins::Registry& engines,
          const plugins::ResolverRegistry& resolvers, Log& log, std::string* error);

}  // namespace kindred

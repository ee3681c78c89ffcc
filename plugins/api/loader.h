// Loads engines and resolvers from shared objects through the C ABI.
#pragma once

#include <string>

#include "plugins/api/registry.h"
#include "plugins/api/status.h"

namespace kindred::plugins {

// Loads the shared object at `path` and registers the engine and the resolver that it exports. It
// must export at least one of them, with a matching ABI version and all mandatory functions.
// Loading runs the file's initialisers, so it must be trusted. It is never unloaded, because its
// libraries may leave threads and handlers behind. Error messages include the path.
Status register_plugin(const std::string& path, Registry* engines, ResolverRegistry* resolvers);

}  // namespace kindred::plugins

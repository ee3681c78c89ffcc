// Loads engines and resolvers from shared objects through the C ABI.
#pragma once

#include <memory>
#include <string>

#include "plugins/api/registry.h"
#include "plugins/api/resolver_registry.h"
#include "plugins/api/status.h"

namespace kindred::plugins {

// The result of load_plugin(). `name` and `factory` are set if `status` is ok. Error messages
// include the plugin's path.
struct [[nodiscard]] LoadedPlugin {
  Status status;
  std::string name;
  EngineFactory factory;
};

// Loads an engine plugin and checks its ABI version, table size and mandatory functions. Loading
// runs the shared object's initialisers, so the file must be trusted. It is never unloaded, because
// its libraries may leave threads and handlers behind.
LoadedPlugin load_plugin(const std::string& path);

// The result of load_resolver(). `name` and `resolver` are set if `status` is ok.
struct [[nodiscard]] LoadedResolver {
  Status status;
  std::string name;
  std::shared_ptr<const Resolver> resolver;
};

// Loads a resolver plugin with the same checks as load_plugin().
LoadedResolver load_resolver(const std::string& path);

// Loads the shared object at `path` and registers the engine and the resolver that it exports. It
// must export at least one of them.
Status register_plugin(const std::string& path, Registry* engines, ResolverRegistry* resolvers);

}  // namespace kindred::plugins

// The registries of storage engines and conflict resolvers by name. main() registers each plugin
// explicitly. Registration is single-threaded. Afterwards the const methods are thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/engine.h"
#include "plugins/api/resolver.h"

namespace kindred::plugins {

// Returns true if `name` is non-empty and contains only a-z, 0-9, '-' and '_'.
bool is_plugin_name(std::string_view name);

template <typename Plugin>
class NamedPlugins {
 public:
  bool knows(std::string_view name) const { return plugins_.contains(name); }

  // Returns the registered names in sorted order.
  std::vector<std::string> names() const {
    std::vector<std::string> sorted;
    for (const auto& [name, unused] : plugins_) {
      sorted.push_back(name);
    }
    return sorted;
  }

 protected:
  // Returns kInvalidArgument if the name is taken or invalid. The messages call the plugin a
  // `kind`.
  Status add(const std::string& article, const std::string& kind, const std::string& name,
             Plugin plugin) {
    if (!is_plugin_name(name)) {
      return Status(StatusCode::kInvalidArgument, "'" + name + "' is not " + article + " " + kind +
                                                      " name: use a-z, 0-9, '-' and '_'");
    }
    return plugins_.emplace(name, std::move(plugin)).second
               ? Status()
               : Status(StatusCode::kInvalidArgument,
                        kind + " '" + name + "' is registered already");
  }

  std::map<std::string, Plugin, std::less<>> plugins_;
};

struct EngineFactory {
  // The on-disk format version. Increase it when the engine can no longer read its older files.
  std::uint32_t format_version = 1;
  // The capabilities of the engine's instances, available before any is opened.
  Capabilities capabilities;
  std::function<OpenedEngine(const OpenOptions&)> open;
};

class Registry : public NamedPlugins<EngineFactory> {
 public:
  Status register_engine(const std::string& name, EngineFactory factory);

  // Returns the factory, which the registry owns, or null if the name is unknown.
  const EngineFactory* find(std::string_view name) const;

  // Opens the named engine. For a persistent engine it first checks the directory's identity (see
  // identity.h). The error for an unknown name lists the registered engines.
  OpenedEngine open(std::string_view name, const OpenOptions& options) const;
};

class ResolverRegistry : public NamedPlugins<std::shared_ptr<const Resolver>> {
 public:
  // "lww" and "siblings" are known from the start, because the server implements them itself.
  ResolverRegistry() { plugins_ = {{"lww", nullptr}, {"siblings", nullptr}}; }

  Status register_resolver(const std::string& name, std::shared_ptr<const Resolver> resolver);

  // Returns the resolver, which the registry owns, or null for an unknown name, "lww" or
  // "siblings".
  const Resolver* find(std::string_view name) const;
};

}  // namespace kindred::plugins

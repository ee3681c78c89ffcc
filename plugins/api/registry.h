// The registry of storage engines by name. main() registers each engine explicitly.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "plugins/api/engine.h"

namespace kindred::plugins {

struct EngineFactory {
  // The on-disk format version. Increase it when the engine can no longer read its older files.
  std::uint32_t format_version = 1;
  // The capabilities of the engine's instances, available before any is opened.
  Capabilities capabilities;
  std::function<OpenedEngine(const OpenOptions&)> open;
};

// Registration is single-threaded. Afterwards the const methods are thread-safe.
class Registry {
 public:
  // Registers an engine. Returns kInvalidArgument if the name is taken, empty, or contains anything
  // but a-z, 0-9, '-' and '_'.
  Status register_engine(std::string name, EngineFactory factory);

  // Returns the factory, which the registry owns, or null if the name is unknown.
  const EngineFactory* find(std::string_view name) const;

  // Opens the named engine. For a persistent engine it first checks the directory's identity (see
  // identity.h). The error for an unknown name lists the registered engines.
  OpenedEngine open(std::string_view name, const OpenOptions& options) const;

  // Returns the registered names in sorted order.
  std::vector<std::string> names() const;

 private:
  std::map<std::string, EngineFactory, std::less<>> factories_;
};

}  // namespace kindred::plugins

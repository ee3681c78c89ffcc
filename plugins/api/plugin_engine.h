// An Engine whose work is done by a plugin's C functions.
#pragma once

#include <memory>

#include "plugins/api/abi.h"
#include "plugins/api/engine.h"

namespace kindred::plugins {

// A copy of a plugin's function table. Functions added to the ABI after the plugin was built are
// null.
using PluginTable = std::shared_ptr<const kindred_engine_plugin>;

Capabilities capabilities_from_bits(std::uint64_t bits);

// Opens an engine through a function table that the loader has validated.
OpenedEngine open_plugin_engine(const PluginTable& table, const OpenOptions& options);

}  // namespace kindred::plugins

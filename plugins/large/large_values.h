// Stores each large value in a separate file, so that it does not delay other writes and the engine
// does not have to log, sort or compact it.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::large {

// Wraps an engine and adds the setting file-value-bytes [1048576]. Values of at least that size are
// stored in the `large-values` subdirectory, and the engine stores references to them.
// The engine must be persistent, thread-safe and able to sync. Its capabilities are unchanged.
EngineFactory with_large_values(EngineFactory factory);

}  // namespace kindred::plugins::large

// The in-memory storage engine. Its data is lost on a restart.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::memory {

// The engine never blocks and is not thread-safe, so the server opens one instance per worker. The
// setting `memory-bytes-max` limits the memory of each instance, and puts beyond it return
// kNoSpace. The default of 0 means no limit.
inline constexpr Capabilities kCapabilities = {
    .try_get = true, .nonblocking = true, .thread_bound = true};

OpenedEngine open_memory_engine(const OpenOptions& options);

// Returns the factory that is registered as "memory".
EngineFactory memory_engine_factory();

}  // namespace kindred::plugins::memory

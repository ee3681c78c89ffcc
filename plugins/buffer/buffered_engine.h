// A write buffer in front of a storage engine (Dynamo paper, section 6.1). Writes are logged and
// visible immediately. They are flushed to the engine later, sorted and deduplicated.
#pragma once

#include <cstdint>

#include "plugins/api/registry.h"

namespace kindred::plugins::buffer {

// Wraps an engine in a write buffer and a read cache, and adds two settings:
// - buffer-bytes [64 MiB]: the amount of data buffered before a flush to the engine.
// - read-cache-bytes [128 MiB]: the size of the cache of flushed and recently read records.
//
// During a flush, memory use can reach three times buffer-bytes. Logs can reach eight times
// buffer-bytes if keys are overwritten repeatedly. They are kept in the `write-log` subdirectory
// and removed on a clean close.
// The engine must be persistent, thread-safe and able to sync. Its capabilities are unchanged.
EngineFactory with_buffer(EngineFactory factory);

}  // namespace kindred::plugins::buffer

// A storage engine that keeps a node's data in an external Redis, Valkey or Kvrocks server.
#pragma once

#include "plugins/api/registry.h"

namespace kindred::plugins::redis {

// The engine is thread-safe and pipelines concurrent calls. It uses these keys on the server:
//   <prefix>r<key>      one record
//   <prefix>i<2 bytes>  an index: a sorted set of the keys that start with these two bytes
//   <prefix>d           a sorted set that lists all indexes
//   <prefix>owner       the owner id from the local ledger
//   <prefix>sequence    the number of the last batch
//
// Each batch is one MULTI that updates the records, indexes and sequence number. If a new
// connection finds that the server has lost acknowledged batches, for example after a failover, all
// later calls return kCorruption. The engine cannot sync the server's disk, so kGroup is not
// supported.
//
// Settings:
// - url [redis://127.0.0.1:6379/0]: the server's address; see address.h.
// - prefix [kindred:<id>:]: the default includes the owner id, so nodes can share a server.
// - timeout-ms [5000]: the timeout of each request.
inline constexpr Capabilities kCapabilities = {.persistent = true};

OpenedEngine open_redis_engine(const OpenOptions& options);

// Returns the factory that is registered as "redis".
EngineFactory redis_engine_factory();

}  // namespace kindred::plugins::redis

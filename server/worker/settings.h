#pragma once

#include "plugins/api/engine.h"
#include "replication/core/shard_core.h"
#include "server/config/config.h"
#include "server/session/settings.h"

namespace kindred::worker {

// These functions derive the settings of a worker's components from the node's directives.

/// Returns the configured durability, reduced to the strongest level that the engine supports.
Durability effective_durability(config::DurabilityDirective configured,
                                const plugins::Capabilities& engine);

/// Returns true if every write is synced to disk before it is acknowledged.
bool syncs_all(const config::Config& config, const plugins::Capabilities& engine);

session::SessionSettings session_settings(const config::Config& config,
                                          const plugins::Capabilities& engine,
                                          uint8_t worker_count);
core::QuorumDefaults quorum_defaults(const config::Config& config);
core::ShardConfig shard_config(const config::Config& config, const plugins::Capabilities& engine,
                               uint8_t index, uint8_t shard_count);

}  // namespace kindred::worker

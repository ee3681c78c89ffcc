#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "plugins/api/engine.h"
#include "protocol/record/saved_replica.h"
#include "replication/membership/cluster.h"

// Saves each replica's Merkle tree and key counts on a clean shutdown, so that the next start can
// skip scanning its records (see docs/design/repair.md). These functions block and need
// exclusive use of the engine.

namespace kindred::storage {

/// Returns true if Merkle trees and key counts can be saved in this engine across restarts. The
/// engine must be persistent and able to sync to disk, because the saved state has to be durably
/// invalidated before any new write makes it stale.
[[nodiscard]] bool can_save_replicas(const plugins::Capabilities& engine);

/// Saves each replica's Merkle tree and key counts, followed by the clean-shutdown marker that
/// declares them valid. Call it after the last data write. Partitions for which `saved` returns
/// nullopt are skipped.
[[nodiscard]] plugins::Status save_replicas(
    plugins::Engine& engine, const record::ShutdownMarker& mark,
    const std::function<std::optional<entropy::SavedReplica>(uint16_t partition)>& saved);

/// The clean-shutdown marker, if a valid one was found and durably removed.
struct TakenShutdownMarker {
  plugins::Status status;
  std::optional<record::ShutdownMarker> mark;
};
/// Reads and removes the clean-shutdown marker. Call it at startup before the first write.
[[nodiscard]] TakenShutdownMarker take_shutdown_marker(plugins::Engine& engine);

/// Returns true if the state saved at shutdown still applies to the cluster configuration, which
/// requires that the partition count and the time of the last database flush are unchanged.
[[nodiscard]] bool fits(const record::ShutdownMarker& mark,
                        const membership::ClusterConfig& config);

/// Loads a replica's saved Merkle tree and key counts. Returns false if they are missing or
/// corrupt.
[[nodiscard]] bool load_saved_replica(plugins::Engine& engine, const record::ShutdownMarker& mark,
                                      uint16_t partition, entropy::SavedReplica* replica);

/// Deletes all saved Merkle trees and key counts, and the clean-shutdown marker.
[[nodiscard]] plugins::Status drop_saved_replicas(plugins::Engine& engine);

}  // namespace kindred::storage

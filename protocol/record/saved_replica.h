#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/causal/state.h"
#include "replication/entropy/saved_replica.h"

namespace kindred {

/// The clean-shutdown marker, stored with each replica's saved Merkle tree and key counts. Startup
/// removes it before any other write, so its presence proves that they match the records.
struct ShutdownMarker {
  uint64_t id = 0;  // A random id that is repeated in each saved replica summary.
  uint32_t partition_count = 0;
  Stamp flush_stamp = 0;
  friend bool operator==(const ShutdownMarker&, const ShutdownMarker&) = default;
};

/// These functions return the engine keys of the marker, of one replica's summary, and of both
/// kinds together.
[[nodiscard]] std::string shutdown_marker_key();
[[nodiscard]] std::string saved_replica_key(uint16_t partition);
[[nodiscard]] StoredKeyRange all_saved_range();

/// The encoders overwrite `out`. See docs/design/formats.md for the format.
void encode_shutdown_marker(const ShutdownMarker& mark, std::string* out);
void encode_saved_replica(uint64_t save_id, uint16_t partition, const SavedReplica& copy,
                          std::string* out);

/// The decoders return false if the bytes are corrupt, have another version, or belong to another
/// save or partition.
[[nodiscard]] bool decode_shutdown_marker(std::string_view bytes, ShutdownMarker* mark);
[[nodiscard]] bool decode_saved_replica(std::string_view bytes, uint64_t save_id,
                                        uint16_t partition, SavedReplica* copy);

}  // namespace kindred

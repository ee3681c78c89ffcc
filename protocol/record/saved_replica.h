#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/entropy/saved_replica.h"

namespace kindred::record {

/// A marker that a clean shutdown writes together with each replica's Merkle tree and key counts.
/// Startup removes it before any other write, so if it is present, the saved trees and counts still
/// match the stored data.
struct ShutdownMarker {
  /// A random id for this shutdown. Each SavedReplica is stored with it, so that those from other
  /// shutdowns can be rejected.
  uint64_t id = 0;
  uint32_t partition_count = 0;
  Stamp flush_stamp = 0;
  friend bool operator==(const ShutdownMarker&, const ShutdownMarker&) = default;
};

/// These functions return the engine key of the shutdown marker, and that of one partition's saved
/// Merkle tree and key counts.
[[nodiscard]] std::string shutdown_marker_key();
[[nodiscard]] std::string saved_replica_key(uint16_t partition);

/// The encoders overwrite `out`. See docs/design/formats.md for the format.
void encode_shutdown_marker(const ShutdownMarker& mark, std::string* out);
void encode_saved_replica(uint64_t save_id, uint16_t partition,
                          const entropy::SavedReplica& replica, std::string* out);

/// The decoders return false if the bytes are corrupt, have another format version, or were saved
/// by another shutdown or for another partition.
[[nodiscard]] bool decode_shutdown_marker(std::string_view bytes, ShutdownMarker* mark);
[[nodiscard]] bool decode_saved_replica(std::string_view bytes, uint64_t save_id,
                                        uint16_t partition, entropy::SavedReplica* replica);

}  // namespace kindred::record

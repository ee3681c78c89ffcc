#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/node_record.h"

namespace kindred::peer {

/// Encodes `record` into `out` in its on-disk format: magic, version, fields and checksum.
/// Thread-safe.
void encode_node_record(const membership::NodeRecord& record, std::string* out);

enum class NodeRecordBytes : uint8_t {
  kValid,
  kForeign,       // The bytes are not a node record.
  kVersionNewer,  // The record was written by a newer version of Kindred.
  kVersionOlder,  // The record was written by a version before 0.10.
  kRestoring,     // Kindred 0.10 wrote the record during a node-by-node restore.
  kDamaged,       // The record is truncated, fails its checksum or has invalid fields.
};

/// Decodes a node record. `record` is unspecified unless the result is kValid. Thread-safe.
[[nodiscard]] NodeRecordBytes decode_node_record(std::string_view bytes,
                                                 membership::NodeRecord* record);

}  // namespace kindred::peer

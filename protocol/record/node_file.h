#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred::record {

/// Encodes the cluster configuration into `out`, for files and frames alike: magic, version, fields
/// and checksum (see docs/design/formats.md). Thread-safe.
void encode_cluster(const membership::ClusterConfig& cluster, std::string* out);

enum class ClusterBytes : uint8_t {
  kValid,
  kForeign,       // The bytes are not a cluster configuration.
  kVersionNewer,  // The configuration was written by a newer version of Kindred.
  kVersionOlder,  // The configuration was written by a version before 0.10.
  kDamaged,       // The input is truncated, fails its checksum or has invalid fields.
};

/// Decodes a cluster configuration, and converts one that Kindred 0.10 stored. `cluster` is
/// unspecified unless the result is kValid, and must then still pass membership::is_valid().
/// Thread-safe.
[[nodiscard]] ClusterBytes decode_cluster(std::string_view bytes,
                                          membership::ClusterConfig* cluster);

}  // namespace kindred::record

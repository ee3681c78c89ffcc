#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/membership/cluster.h"

namespace kindred::record {

/// Size limits of a cluster configuration. decode_cluster() enforces them, but encode_cluster()
/// does not.
inline constexpr size_t kClusterMembersMax = 1024;
inline constexpr size_t kClusterTagKeysMax = 8;
inline constexpr size_t kClusterTextBytesMax = 255;  // The limit for node names, zones and hosts.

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
/// unspecified unless the result is kValid. Thread-safe.
[[nodiscard]] ClusterBytes decode_cluster(std::string_view bytes,
                                          membership::ClusterConfig* cluster);

}  // namespace kindred::record

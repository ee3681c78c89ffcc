#pragma once

#include <cstdint>
#include <string_view>

#include "replication/membership/cluster.h"

// Converts what Kindred 0.10 stored, and identifies older data. All such code belongs here. See
// docs/design/upgrades.md.
namespace kindred::record {

/// Kindred 0.10 wrote a cluster configuration in this format if it had no directives or eviction
/// rules. The current format only appends those.
inline constexpr uint16_t kClusterFormatWithoutSettings = 6;

/// Completes an error message that begins with the name of a file or backup.
inline constexpr std::string_view kTooOldText =
    "was written by a version of Kindred before 0.10, whose data this version cannot read: run "
    "the old version on it, and copy the keys to a new cluster with kindred-ctl copy";

/// Updates a configuration that Kindred 0.10 stored, and leaves a later one unchanged. Returns
/// false for an earlier one. All members compute the same result, so its epoch does not change.
[[nodiscard]] bool convert_cluster(membership::ClusterConfig* cluster);

}  // namespace kindred::record

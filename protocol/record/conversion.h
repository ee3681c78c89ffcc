#pragma once

#include <cstdint>
#include <string_view>

#include "protocol/record/node_file.h"
#include "replication/membership/cluster.h"

// Converts what Kindred 0.10 stored, and identifies older data. The node record and log records
// differ so little that their own decoders convert them.
namespace kindred::record {

/// Completes an error message that begins with the name of a file or backup.
inline constexpr std::string_view kTooOldText =
    "was written by a version of Kindred before 0.10, whose data this version cannot read: run "
    "the old version on it, and copy the keys to a new cluster with kindred-ctl copy";

/// Decodes the fields of a configuration in an earlier format into the empty `cluster`. All members
/// compute the same result, so its epoch does not change.
[[nodiscard]] ClusterBytes convert_cluster(uint16_t format, std::string_view bytes,
                                           membership::ClusterConfig* cluster);

}  // namespace kindred::record

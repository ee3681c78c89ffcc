#pragma once

#include <optional>

#include "replication/types/geo/geo_hash.h"
#include "server/session/call.h"

// Argument parsing and reply formatting that the geo commands share.

namespace kindred::commands {

/// Parses a longitude and latitude starting at argument `index`. On failure, writes an error reply
/// and returns nullopt.
[[nodiscard]] std::optional<types::GeoPoint> point_argument(Call& call, size_t index);

/// Parses a distance unit and returns its length in metres. On failure, writes an error reply and
/// returns nullopt.
[[nodiscard]] std::optional<double> unit_argument(Call& call, size_t index);

/// Writes a distance rounded to four decimals, as Redis does.
void write_distance(double distance, resp::ReplyWriter& reply);
void write_point(const types::GeoPoint& point, resp::ReplyWriter& reply);

}  // namespace kindred::commands

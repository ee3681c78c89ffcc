#pragma once

#include <cstdint>
#include <numbers>
#include <string>

namespace kindred::types {

/// A geographic location, in degrees.
struct GeoPoint {
  double longitude = 0;
  double latitude = 0;
};

// As in Redis, locations are sorted set members whose score is a 52-bit geohash of interleaved
// longitude and latitude bits. The valid range excludes the poles (EPSG:3857).
inline constexpr double kLongitudeMax = 180;
inline constexpr double kLatitudeMax = 85.05112878;

inline constexpr double kRadiansPerDegree = std::numbers::pi / 180.0;
inline constexpr double kEarthRadiusM = 6372797.560856;  // The value that Redis uses.

/// The number of bits that a geohash score has for each of longitude and latitude.
inline constexpr unsigned kGeoBits = 26;

[[nodiscard]] bool is_on_map(const GeoPoint& point);

/// Returns the geohash score of a point, which must satisfy `is_on_map()`.
[[nodiscard]] double geo_score(const GeoPoint& point);
/// Returns the centre of the score's grid cell. As in Redis, any score is accepted.
[[nodiscard]] GeoPoint geo_point(double score);
/// Returns the standard 11-character geohash string, as GEOHASH does.
[[nodiscard]] std::string geo_text(double score);

/// Returns the great-circle distance in metres.
[[nodiscard]] double distance_m(const GeoPoint& a, const GeoPoint& b);
/// Returns the north-south distance between two latitudes in metres.
[[nodiscard]] double latitude_distance_m(double a, double b);

/// A cell of a grid that divides the map into 2^bits by 2^bits cells. `north` and `east` count
/// cells from the south-west corner.
struct GeoCell {
  uint32_t north = 0;
  uint32_t east = 0;
  unsigned bits = kGeoBits;

  friend bool operator==(const GeoCell&, const GeoCell&) = default;
};
struct GeoBounds {
  GeoPoint low;   // The south-west corner.
  GeoPoint high;  // The north-east corner.
};

[[nodiscard]] GeoCell geo_cell(const GeoPoint& point, unsigned bits);
[[nodiscard]] GeoBounds bounds_of(const GeoCell& cell);
/// Returns the cell at the given offsets, each from -1 to 1. The grid wraps around.
[[nodiscard]] GeoCell neighbour_of(const GeoCell& cell, int north, int east);
/// The half-open range [first, end) of the scores in a cell.
struct GeoScores {
  double first = 0;
  double end = 0;
};
[[nodiscard]] GeoScores scores_in(const GeoCell& cell);

}  // namespace kindred::types

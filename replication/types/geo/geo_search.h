#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/key.h"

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

[[nodiscard]] bool is_on_map(const GeoPoint& point);

/// Returns the geohash score of a point, which must satisfy `is_on_map()`.
[[nodiscard]] double geo_score(const GeoPoint& point);
/// Returns the centre of the score's grid cell. As in Redis, any score is accepted.
[[nodiscard]] GeoPoint geo_point(double score);
/// Returns the standard 11-character geohash string, as GEOHASH does.
[[nodiscard]] std::string geo_text(double score);

/// Returns the great-circle distance in metres.
[[nodiscard]] double distance_m(const GeoPoint& a, const GeoPoint& b);

/// The parameters of GEOSEARCH and GEORADIUS.
struct GeoSearch {
  enum class Order : uint8_t { kNone, kNearest, kFarthest };

  /// The member at the centre of the search. If unset, `center` is used.
  std::optional<std::string_view> member;
  GeoPoint center;
  /// The search radius. If unset, the area is a box. All lengths are in units of `unit_m` metres.
  std::optional<double> radius;
  double width = 0;
  double height = 0;
  double unit_m = 1;
  Order order = Order::kNone;
  int64_t count = 0;    // The maximum number of results, or 0 for no limit.
  bool is_any = false;  // The ANY option, which keeps the first `count` matches found.
  /// If not empty, the vertices of the search area, and `center` is their centroid_of().
  std::vector<GeoPoint> polygon = {};
};

/// Returns the mean direction of the points from the centre of the Earth.
[[nodiscard]] GeoPoint centroid_of(const std::vector<GeoPoint>& points);

struct GeoMatch {
  Element element;  // The member and its score.
  double distance_m = 0;
};

/// Visits the members of a sorted set within the search area, in the requested order. It reads only
/// the grid cells around that area, and unsorted results come in the order in which Redis visits
/// them. Returns false if the key exists but lacks the member at the centre.
[[nodiscard]] bool search_area(Key& key, GeoSearch search,
                               FunctionRef<void(const GeoMatch&)> visit);

}  // namespace kindred::types

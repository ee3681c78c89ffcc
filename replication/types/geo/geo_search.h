#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/collections/elements.h"
#include "replication/types/geo/geo_hash.h"
#include "replication/types/key.h"

namespace kindred::types {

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

/// Returns the members within the search area around `center`, in the requested order. Unsorted
/// results come in the order in which Redis visits the grid cells.
[[nodiscard]] std::vector<GeoMatch> find_geo_matches(const GeoSearch& search,
                                                     const GeoPoint& center,
                                                     const std::vector<Element>& members);

/// Visits the matches of a search in a sorted set. Of a large one, it reads only the grid cells
/// around the search area. Returns false if the key exists but lacks the member at the centre.
[[nodiscard]] bool search_area(Key& key, GeoSearch search,
                               FunctionRef<void(const GeoMatch&)> visit);

}  // namespace kindred::types

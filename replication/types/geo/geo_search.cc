#include "replication/types/geo/geo_search.h"

#include <algorithm>
#include <cmath>
#include <numbers>
#include <string_view>

#include "replication/pages/page_access.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::types {

namespace {

// The floating-point operations follow the same order as in Redis 7.0, so that scores, distances
// and geohash strings match to the last digit.

constexpr double kRadiansPerDegree = std::numbers::pi / 180.0;
constexpr double kEarthRadiusM = 6372797.560856;  // The value that Redis uses.

/// The number of bits that a geohash score has for each of longitude and latitude.
constexpr unsigned kGeoBits = 26;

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
/// The half-open range [first, end) of the scores in a cell.
struct GeoScores {
  double first = 0;
  double end = 0;
};

constexpr double kPoleLatitude = 90;  // Standard geohashes extend to the poles.
constexpr std::string_view kTextDigits = "0123456789bcdefghjkmnpqrstuvwxyz";
constexpr size_t kTextDigitsKnown = 10;  // The number of full 5-bit digits in a 52-bit score.

/// Moves bit i to bit 2i, for interleaving.
uint64_t spread(uint32_t bits) {
  uint64_t wide = bits;
  wide = (wide | wide << 16) & 0x0000ffff0000ffffULL;
  wide = (wide | wide << 8) & 0x00ff00ff00ff00ffULL;
  wide = (wide | wide << 4) & 0x0f0f0f0f0f0f0f0fULL;
  wide = (wide | wide << 2) & 0x3333333333333333ULL;
  return (wide | wide << 1) & 0x5555555555555555ULL;
}

/// Extracts the even bits, which reverses spread().
uint32_t gather(uint64_t wide) {
  wide &= 0x5555555555555555ULL;
  wide = (wide | wide >> 1) & 0x3333333333333333ULL;
  wide = (wide | wide >> 2) & 0x0f0f0f0f0f0f0f0fULL;
  wide = (wide | wide >> 4) & 0x00ff00ff00ff00ffULL;
  wide = (wide | wide >> 8) & 0x0000ffff0000ffffULL;
  return static_cast<uint32_t>(wide | wide >> 16);
}

uint64_t cell_number_of(const GeoCell& cell) {
  return spread(cell.north) | spread(cell.east) << 1;
}

/// Converts a score to geohash bits. ZADD can store out-of-range scores, which are converted as an
/// x86-64 cast would, but without undefined behaviour.
uint64_t bits_of(double score) {
  constexpr double kHalf = 0x1p63;
  constexpr uint64_t kHighBit = uint64_t{1} << 63;
  const auto as_signed = [](double number) {
    const bool fits = number >= -kHalf && number < kHalf;
    return fits ? static_cast<uint64_t>(static_cast<int64_t>(number)) : kHighBit;
  };
  return score >= kHalf ? as_signed(score - kHalf) ^ kHighBit : as_signed(score);
}

uint32_t grid_index(double value, double limit, unsigned bits) {
  const double part = (value + limit) / (limit + limit);
  return static_cast<uint32_t>(part * static_cast<double>(uint64_t{1} << bits));
}

double edge_of(uint32_t index, double limit, unsigned bits) {
  return -limit + (index / static_cast<double>(uint64_t{1} << bits)) * (limit + limit);
}

double radians(double degrees) {
  return degrees * kRadiansPerDegree;
}

GeoCell geo_cell(const GeoPoint& point, unsigned bits) {
  return {grid_index(point.latitude, kLatitudeMax, bits),
          grid_index(point.longitude, kLongitudeMax, bits), bits};
}

GeoBounds bounds_of(const GeoCell& cell) {
  return {
      {edge_of(cell.east, kLongitudeMax, cell.bits), edge_of(cell.north, kLatitudeMax, cell.bits)},
      {edge_of(cell.east + 1, kLongitudeMax, cell.bits),
       edge_of(cell.north + 1, kLatitudeMax, cell.bits)}};
}

/// Returns the cell at the given offsets, each from -1 to 1. The grid wraps around.
GeoCell neighbour_of(const GeoCell& cell, int north, int east) {
  const uint32_t mask = (uint32_t{1} << cell.bits) - 1;
  // A point exactly on the map's north or east edge has a cell index one beyond the grid. To
  // preserve that index, wrap a coordinate around only if its offset is nonzero.
  const auto moved = [mask](uint32_t index, int by) {
    return by == 0 ? index : (index + static_cast<uint32_t>(by)) & mask;
  };
  return {moved(cell.north, north), moved(cell.east, east), cell.bits};
}

GeoScores scores_in(const GeoCell& cell) {
  const unsigned finer = 2 * (kGeoBits - cell.bits);
  const uint64_t number = cell_number_of(cell);
  return {static_cast<double>(number << finer), static_cast<double>((number + 1) << finer)};
}

/// Returns the north-south distance between two latitudes in metres.
double latitude_distance_m(double a, double b) {
  return kEarthRadiusM * std::abs(radians(b) - radians(a));
}

constexpr double kMapHalfM = 20037726.37;  // Half the length of the equator, in metres.

/// Estimates the finest grid precision at which a cell and its neighbours cover the radius.
unsigned bits_for(double radius_m, double latitude) {
  if (radius_m == 0) {
    return kGeoBits;
  }
  int bits = -1;
  for (double reach_m = radius_m; reach_m < kMapHalfM; reach_m *= 2) {
    ++bits;
  }
  // Cells get narrower towards the poles, so use a coarser grid beyond these latitudes.
  constexpr double kNarrow = 66;
  constexpr double kNarrower = 80;
  bits -= (std::abs(latitude) > kNarrow ? 1 : 0) + (std::abs(latitude) > kNarrower ? 1 : 0);
  return static_cast<unsigned>(std::clamp(bits, 1, static_cast<int>(kGeoBits)));
}

/// Returns a bounding box of the search area.
GeoBounds bounds_around(const GeoSearch& search, const GeoPoint& center) {
  if (!search.polygon.empty()) {
    const auto [west, east] = std::ranges::minmax(search.polygon, {}, &GeoPoint::longitude);
    const auto [south, north] = std::ranges::minmax(search.polygon, {}, &GeoPoint::latitude);
    return {{west.longitude, south.latitude}, {east.longitude, north.latitude}};
  }
  const double half_height_m = search.unit_m * search.radius.value_or(search.height / 2);
  const double half_width_m = search.unit_m * search.radius.value_or(search.width / 2);
  const double up = half_height_m / kEarthRadiusM / kRadiansPerDegree;
  // Compute the width in degrees at the edge nearer to the pole, where the same distance spans the
  // most longitude.
  const double edge = center.latitude < 0 ? center.latitude - up : center.latitude + up;
  const double across =
      half_width_m / kEarthRadiusM / std::cos(edge * kRadiansPerDegree) / kRadiansPerDegree;
  return {{center.longitude - across, center.latitude - up},
          {center.longitude + across, center.latitude + up}};
}

double enclosing_radius_m(const GeoSearch& search, const GeoPoint& center, const GeoBounds& box) {
  if (!search.polygon.empty()) {
    return std::max({distance_m(center, box.low), distance_m(center, box.high),
                     distance_m(center, {box.low.longitude, box.high.latitude}),
                     distance_m(center, {box.high.longitude, box.low.latitude})});
  }
  return search.unit_m *
         search.radius.value_or(std::sqrt((search.width / 2) * (search.width / 2) +
                                          (search.height / 2) * (search.height / 2)));
}

/// Applies the even-odd rule to a ray that leads east from the point.
bool is_in_polygon(const std::vector<GeoPoint>& polygon, const GeoPoint& point) {
  pages::charge_work(0, polygon.size() * sizeof(GeoPoint) / 4);
  size_t crossings = 0;
  GeoPoint from = polygon.back();
  for (const GeoPoint& to : polygon) {
    if ((from.latitude > point.latitude) != (to.latitude > point.latitude)) {
      const double along = (point.latitude - from.latitude) / (to.latitude - from.latitude);
      crossings += std::lerp(from.longitude, to.longitude, along) > point.longitude ? 1 : 0;
    }
    from = to;
  }
  return crossings % 2 == 1;
}

/// The score ranges of the grid cells that may contain matches, starting with the centre cell.
class SearchedCells {
 public:
  static constexpr size_t kNone = SIZE_MAX;

  SearchedCells(const GeoSearch& search, const GeoPoint& center) {
    const GeoBounds wanted = bounds_around(search, center);
    unsigned bits = bits_for(enclosing_radius_m(search, center, wanted), center.latitude);
    if (bits > 1 && !covers(geo_cell(center, bits), wanted)) {
      --bits;
    }
    const GeoCell middle = geo_cell(center, bits);
    const GeoBounds inner = bounds_of(middle);
    GeoCell last = middle;
    for (const auto& [north, east] : kAround) {
      const bool is_needless =
          bits > 1 && ((north < 0 && inner.low.latitude < wanted.low.latitude) ||
                       (north > 0 && inner.high.latitude > wanted.high.latitude) ||
                       (east < 0 && inner.low.longitude < wanted.low.longitude) ||
                       (east > 0 && inner.high.longitude > wanted.high.longitude));
      const GeoCell cell = neighbour_of(middle, north, east);
      // On the coarsest grid, opposite neighbours wrap around to the same cell, so skip the
      // duplicate.
      if (!is_needless && (ranges_.empty() || cell != last)) {
        ranges_.push_back(scores_in(cell));
        last = cell;
      }
    }
  }

  const std::vector<GeoScores>& ranges() const { return ranges_; }

  /// Returns the index of the range that contains the score, or kNone.
  size_t find(double score) const {
    for (size_t i = 0; i < ranges_.size(); ++i) {
      if (score >= ranges_[i].first && score < ranges_[i].end) {
        return i;
      }
    }
    return kNone;
  }

 private:
  struct Direction {
    int north;
    int east;
  };
  static constexpr Direction kAround[] = {{0, 0}, {1, 0},  {-1, 0}, {0, 1},  {0, -1},
                                          {1, 1}, {1, -1}, {-1, 1}, {-1, -1}};

  /// Returns whether the cell and its neighbours cover the bounding box.
  static bool covers(const GeoCell& cell, const GeoBounds& wanted) {
    return bounds_of(neighbour_of(cell, 1, 0)).high.latitude >= wanted.high.latitude &&
           bounds_of(neighbour_of(cell, -1, 0)).low.latitude <= wanted.low.latitude &&
           bounds_of(neighbour_of(cell, 0, 1)).high.longitude >= wanted.high.longitude &&
           bounds_of(neighbour_of(cell, 0, -1)).low.longitude <= wanted.low.longitude;
  }

  std::vector<GeoScores> ranges_;
};

/// Returns the point's distance from the centre, or nullopt if it is outside the search area.
std::optional<double> distance_within(const GeoSearch& search, const GeoPoint& center,
                                      const GeoPoint& point) {
  if (!search.polygon.empty()) {
    return is_in_polygon(search.polygon, point) ? std::optional(distance_m(center, point))
                                                : std::nullopt;
  }
  if (search.radius) {
    const double distance = distance_m(center, point);
    return distance > *search.radius * search.unit_m ? std::nullopt : std::optional(distance);
  }
  if (latitude_distance_m(point.latitude, center.latitude) > search.height * search.unit_m / 2 ||
      distance_m(point, {center.longitude, point.latitude}) > search.width * search.unit_m / 2) {
    return std::nullopt;
  }
  return distance_m(center, point);
}

/// Returns the matches around `search.center`, cell by cell.
std::vector<GeoMatch> find_geo_matches(const GeoSearch& search, const Elements& members) {
  const SearchedCells cells(search, search.center);
  const ElementRange by_score = members.index(Index::kSecondary);
  const size_t wanted = search.is_any ? static_cast<size_t>(search.count) : SIZE_MAX;
  std::vector<GeoMatch> found;
  for (size_t cell = 0; cell < cells.ranges().size() && found.size() < wanted; ++cell) {
    by_score.from(score_key(cells.ranges()[cell].first)).visit([&](const Sibling& member) {
      const double score = score_of(element_of(member).value);
      if (cells.find(score) != cell) {
        return false;
      }
      if (const auto distance = distance_within(search, search.center, geo_point(score))) {
        found.push_back({members.keep(member), *distance});
      }
      return found.size() < wanted;
    });
  }
  return found;
}

}  // namespace

bool is_on_map(const GeoPoint& point) {
  return std::abs(point.longitude) <= kLongitudeMax && std::abs(point.latitude) <= kLatitudeMax;
}

double geo_score(const GeoPoint& point) {
  return static_cast<double>(cell_number_of(geo_cell(point, kGeoBits)));
}

GeoPoint geo_point(double score) {
  const uint64_t bits = bits_of(score);
  const GeoBounds bounds = bounds_of({gather(bits), gather(bits >> 1), kGeoBits});
  return {
      std::clamp((bounds.low.longitude + bounds.high.longitude) / 2, -kLongitudeMax, kLongitudeMax),
      std::clamp((bounds.low.latitude + bounds.high.latitude) / 2, -kLatitudeMax, kLatitudeMax)};
}

std::string geo_text(double score) {
  const GeoPoint point = geo_point(score);
  const uint64_t number =
      cell_number_of({grid_index(point.latitude, kPoleLatitude, kGeoBits),
                      grid_index(point.longitude, kLongitudeMax, kGeoBits), kGeoBits});
  std::string text;
  for (size_t i = 1; i <= kTextDigitsKnown; ++i) {
    text.push_back(kTextDigits[(number >> (2 * kGeoBits - 5 * i)) & 31U]);
  }
  text.push_back(kTextDigits.front());
  return text;
}

double distance_m(const GeoPoint& a, const GeoPoint& b) {
  const double across = std::sin((radians(b.longitude) - radians(a.longitude)) / 2);
  if (across == 0) {
    return latitude_distance_m(a.latitude, b.latitude);
  }
  const double from = radians(a.latitude);
  const double to = radians(b.latitude);
  const double up = std::sin((to - from) / 2);
  const double haversine = up * up + std::cos(from) * std::cos(to) * across * across;
  return 2.0 * kEarthRadiusM * std::asin(std::sqrt(haversine));
}

GeoPoint centroid_of(const std::vector<GeoPoint>& points) {
  double x = 0;
  double y = 0;
  double z = 0;
  for (const GeoPoint& point : points) {
    const double from_axis = std::cos(point.latitude * kRadiansPerDegree);
    x += from_axis * std::cos(point.longitude * kRadiansPerDegree);
    y += from_axis * std::sin(point.longitude * kRadiansPerDegree);
    z += std::sin(point.latitude * kRadiansPerDegree);
  }
  const double latitude = std::atan2(z, std::sqrt(x * x + y * y)) / kRadiansPerDegree;
  return {std::atan2(y, x) / kRadiansPerDegree, std::clamp(latitude, -kLatitudeMax, kLatitudeMax)};
}

bool search_area(Key& key, GeoSearch search, FunctionRef<void(const GeoMatch&)> visit) {
  if (!key.holds(kTypeSortedSet)) {
    return true;
  }
  const Elements members = key.read(kTypeSortedSet);
  if (search.member) {
    const std::optional<Element> around = members.find(*search.member);
    if (!around) {
      return false;
    }
    search.center = geo_point(score_of(around->value));
  }
  std::vector<GeoMatch> found = find_geo_matches(search, members);
  if (search.order != GeoSearch::Order::kNone) {
    const bool is_nearest = search.order == GeoSearch::Order::kNearest;
    std::ranges::stable_sort(found, [is_nearest](const GeoMatch& a, const GeoMatch& b) {
      return is_nearest ? a.distance_m < b.distance_m : a.distance_m > b.distance_m;
    });
  }
  if (const auto most = static_cast<size_t>(search.count); most != 0 && found.size() > most) {
    found.resize(most);
  }
  std::ranges::for_each(found, visit);
  return true;
}

}  // namespace kindred::types

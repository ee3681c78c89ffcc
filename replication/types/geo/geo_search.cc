#include "replication/types/geo/geo_search.h"

#include <algorithm>
#include <cmath>

#include "replication/pages/page_access.h"
#include "replication/types/collections/collection_subset.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred::types {

namespace {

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

struct Found {
  size_t cell = 0;
  double score = 0;
  GeoMatch match;
};

bool is_before(const Found& a, const Found& b) {
  if (a.cell != b.cell) {
    return a.cell < b.cell;
  }
  return a.score != b.score ? a.score < b.score : a.match.element.name < b.match.element.name;
}

}  // namespace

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

std::vector<GeoMatch> find_geo_matches(const GeoSearch& search, const GeoPoint& center,
                                       const std::vector<Element>& members) {
  const SearchedCells cells(search, center);
  std::vector<Found> found;
  for (const Element& member : members) {
    const double score = score_of(member.value);
    const size_t cell = cells.find(score);
    if (cell == SearchedCells::kNone) {
      continue;
    }
    if (const auto distance = distance_within(search, center, geo_point(score)); distance) {
      found.push_back({cell, score, {member, *distance}});
    }
  }
  std::sort(found.begin(), found.end(), is_before);
  const auto most = static_cast<size_t>(search.count);
  if (search.is_any && found.size() > most) {
    found.resize(most);
  }
  if (search.order != GeoSearch::Order::kNone) {
    const bool is_nearest = search.order == GeoSearch::Order::kNearest;
    std::stable_sort(found.begin(), found.end(), [is_nearest](const Found& a, const Found& b) {
      return is_nearest ? a.match.distance_m < b.match.distance_m
                        : a.match.distance_m > b.match.distance_m;
    });
  }
  if (most != 0 && found.size() > most) {
    found.resize(most);
  }
  std::vector<GeoMatch> matches;
  matches.reserve(found.size());
  std::ranges::transform(found, std::back_inserter(matches), &Found::match);
  return matches;
}

namespace {

bool select_geo_matches(GeoSearch search, CollectionSubset* subset) {
  const pages::ElementTree& by_score = subset->source().secondary();
  if (search.member) {
    const auto score = find_score(subset->source(), *search.member);
    if (!score) {
      subset->add_ranks(by_score, 0, 1);  // Any member shows that the key exists.
      return true;
    }
    subset->add_name(*search.member);
    search.center = geo_point(*score);
  }
  const SearchedCells cells(search, search.center);
  size_t left = search.is_any ? static_cast<size_t>(search.count) : SIZE_MAX;
  for (size_t cell = 0; cell < cells.ranges().size() && left > 0; ++cell) {
    by_score.visit(by_score.lower_bound(score_key(cells.ranges()[cell].first)),
                   [&](const Sibling& member) {
                     const double score = score_of(element_of(member).value);
                     if (cells.find(score) != cell) {
                       return false;
                     }
                     if (distance_within(search, search.center, geo_point(score))) {
                       subset->add_element(member);
                       --left;
                     }
                     return left > 0;
                   });
  }
  return true;
}

}  // namespace

bool search_area(Key& key, GeoSearch search, FunctionRef<void(const GeoMatch&)> visit) {
  const KeyPart part = key.read(
      kTypeSortedSet, [&](CollectionSubset& some) { return select_geo_matches(search, &some); });
  const Elements elements(part.state(), kTypeSortedSet, key.now_ms());
  const std::vector<Element> members = elements.all();
  if (search.member && !members.empty()) {
    const auto around = elements.find(*search.member);
    if (!around) {
      return false;
    }
    search.center = geo_point(score_of(around->value));
  }
  std::ranges::for_each(find_geo_matches(search, search.center, members), visit);
  return true;
}

}  // namespace kindred::types

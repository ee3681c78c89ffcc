#include <gtest/gtest.h>

#include <limits>
#include <string>
#include <vector>

#include "replication/types/geo/geo_search.h"
#include "replication/types/zset/sorted_set.h"

namespace kindred {

using namespace types;

namespace {

constexpr GeoPoint kPalermo{13.361389, 38.115556};
constexpr GeoPoint kCatania{15.087269, 37.502669};

// The expected scores, coordinates, geohashes and distances come from Redis 7.0.15.

TEST(GeoHash, GivesRedisScores) {
  EXPECT_EQ(geo_score(kPalermo), 3479099956230698);
  EXPECT_EQ(geo_score(kCatania), 3479447370796909);
  EXPECT_EQ(geo_score({0, 0}), 3377699720527872);
  EXPECT_EQ(geo_score({-180, -85.05112878}), 0);
  EXPECT_EQ(geo_score({180, 85.05112878}), 13510798882111488);
}

TEST(GeoHash, ReadsScoresBack) {
  EXPECT_DOUBLE_EQ(geo_point(3479099956230698).longitude, 13.36138933897018433);
  EXPECT_DOUBLE_EQ(geo_point(3479099956230698).latitude, 38.11555639549629859);
  EXPECT_DOUBLE_EQ(geo_point(13510798882111488).longitude, 180);
}

TEST(GeoHash, DecodesInvalidScoresAsRedisDoes) {
  EXPECT_DOUBLE_EQ(geo_point(-1).longitude, 180);
  EXPECT_DOUBLE_EQ(geo_point(-1).latitude, 85.05112878);
  EXPECT_DOUBLE_EQ(geo_point(std::numeric_limits<double>::infinity()).latitude,
                   -85.05112751263942528);
}

TEST(GeoHash, FormatsGeohashStrings) {
  EXPECT_EQ(geo_text(geo_score(kPalermo)), "sqc8b49rny0");
  EXPECT_EQ(geo_text(0), "00bh0hbj200");
}

TEST(GeoHash, MeasuresAlongGreatCircles) {
  const auto held = [](const GeoPoint& point) { return geo_point(geo_score(point)); };
  EXPECT_NEAR(distance_m(held(kPalermo), held(kCatania)), 166274.1516, 0.0001);
  EXPECT_NEAR(distance_m(held({179.9, 10}), held({-179.9, 10})), 21907.5, 0.1);
}

class Places {
 public:
  void add(const std::string& name, const GeoPoint& point) {
    state_.siblings.push_back(new_element(kTypeSortedSet, {name, score_bytes(geo_score(point))}));
    state_.siblings.back().dot = {state_.siblings.size(), 1};
  }

  /// Returns the matching names in result order, such as "a b".
  std::string find(const GeoSearch& search) const {
    Key key(state_, /*now_ms=*/0);
    std::string names;
    EXPECT_TRUE(search_area(key, search, [&names](const GeoMatch& match) {
      names += (names.empty() ? "" : " ") + std::string(match.element.name);
    }));
    return names;
  }

 private:
  State state_;
};

GeoSearch circle(const GeoPoint& center, double radius_km) {
  GeoSearch search;
  search.center = center;
  search.radius = radius_km;
  search.unit_m = 1000;
  search.order = GeoSearch::Order::kNearest;
  return search;
}

TEST(GeoSearch, CrossesTheDateLine) {
  Places places;
  places.add("east", {179.9, 10});
  places.add("west", {-179.9, 10});
  places.add("far", {170, 10});
  EXPECT_EQ(places.find(circle({179.95, 10}, 50)), "east west");
}

TEST(GeoSearch, WorksNearThePole) {
  Places places;
  places.add("one side", {0, 85});
  places.add("other side", {90, 85});
  // As in Redis, the cells searched this close to a pole do not cover the whole circle.
  EXPECT_EQ(places.find(circle({45, 85}, 600)), "one side");
  GeoSearch box;
  box.center = {0, 85};
  box.width = 2500;
  box.height = 100;
  box.unit_m = 1000;
  EXPECT_EQ(places.find(box), "one side other side");
}

TEST(GeoSearch, GivesNoMoreThanItsCount) {
  Places places;
  places.add("c", {0.3, 0});
  places.add("a", {0.1, 0});
  places.add("b", {0.2, 0});
  GeoSearch search = circle({0, 0}, 100);
  search.count = 2;
  EXPECT_EQ(places.find(search), "a b");
  search.order = GeoSearch::Order::kFarthest;
  EXPECT_EQ(places.find(search), "c b");
}

}  // namespace
}  // namespace kindred

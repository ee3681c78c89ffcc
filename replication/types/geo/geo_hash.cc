#include "replication/types/geo/geo_hash.h"

#include <algorithm>
#include <cmath>
#include <string_view>

// The floating-point operations follow the same order as in Redis 7.0, so that scores, distances
// and geohash strings match to the last digit.

namespace kindred::types {

namespace {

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

}  // namespace

bool is_on_map(const GeoPoint& point) {
  return std::abs(point.longitude) <= kLongitudeMax && std::abs(point.latitude) <= kLatitudeMax;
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

double latitude_distance_m(double a, double b) {
  return kEarthRadiusM * std::abs(radians(b) - radians(a));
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

}  // namespace kindred::types

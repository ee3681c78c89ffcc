#include "server/commands/data/geo_format.h"

#include <array>
#include <cmath>
#include <cstdio>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/floats.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

void write_coordinate(double degrees, resp::ReplyWriter& reply) {
  const std::string text = types::format_long_double(degrees);
  if (reply.version() == resp::RespVersion::kResp3) {
    reply.raw("," + text + "\r\n");  // number() would format the digits differently from Redis.
  } else {
    reply.bulk(text);
  }
}

}  // namespace

std::optional<types::GeoPoint> point_argument(Call& call, size_t index) {
  const auto longitude = resp::parse_double(call.arg(index));
  const auto latitude = longitude ? resp::parse_double(call.arg(index + 1)) : std::nullopt;
  if (!latitude) {
    return reject_arguments(call, error_text::kNotAFloat);
  }
  const types::GeoPoint point{*longitude, *latitude};
  if (!types::is_on_map(point)) {
    return reject_arguments(call, "ERR invalid longitude,latitude pair " +
                                      std::to_string(point.longitude) + "," +
                                      std::to_string(point.latitude));
  }
  return point;
}

std::optional<double> unit_argument(Call& call, size_t index) {
  struct Unit {
    std::string_view name;
    double metres;
  };
  constexpr Unit kUnits[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
  for (const auto& [name, metres] : kUnits) {
    if (is_word(call.arg(index), name)) {
      return metres;
    }
  }
  return reject_arguments(call, "ERR unsupported unit provided. please use M, KM, FT, MI");
}

void write_distance(double distance, resp::ReplyWriter& reply) {
  constexpr int64_t kScale = 10'000;
  const auto scaled = static_cast<int64_t>(std::llrint(distance * static_cast<double>(kScale)));
  std::array<char, 32> text{};
  const int length = std::snprintf(text.data(), text.size(), "%lld.%04lld",
                                   static_cast<long long>(scaled / kScale),
                                   static_cast<long long>(scaled % kScale));
  reply.bulk({text.data(), static_cast<size_t>(length)});
}

void write_point(const types::GeoPoint& point, resp::ReplyWriter& reply) {
  reply.array(2);
  write_coordinate(point.longitude, reply);
  write_coordinate(point.latitude, reply);
}

}  // namespace kindred::commands

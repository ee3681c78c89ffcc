#include <array>
#include <bit>
#include <cmath>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/floats.h"
#include "replication/types/geo/geo_search.h"
#include "replication/types/items.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

// A location is a sorted set member whose score encodes its coordinates (see geo_hash.h).
namespace {

void write_coordinate(double degrees, resp::ReplyWriter& reply) {
  const std::string text = types::format_long_double(degrees);
  if (reply.version() == resp::RespVersion::kResp3) {
    reply.raw("," + text + "\r\n");  // number() would format the digits differently from Redis.
  } else {
    reply.bulk(text);
  }
}

/// Parses a longitude and latitude starting at argument `index`. On failure, writes an error reply
/// and returns nullopt.
std::optional<types::GeoPoint> point_argument(Arguments& call, size_t index) {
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

/// Parses a distance unit and returns its length in metres. On failure, writes an error reply and
/// returns nullopt.
std::optional<double> unit_argument(Arguments& call, size_t index) {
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

/// Writes a distance rounded to four decimals, as Redis does.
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

void geoadd(KeyCall& call) {
  uint64_t flags = 0;
  size_t first = 2;
  for (; first < call.arg_count(); ++first) {
    const std::string_view word = call.arg(first);
    const uint64_t flag = is_word(word, "nx")   ? types::score_flag::kIfAbsent
                          : is_word(word, "xx") ? types::score_flag::kIfPresent
                          : is_word(word, "ch") ? types::score_flag::kCountChanged
                                                : 0;
    if (flag == 0) {
      break;
    }
    flags |= flag;
  }
  const size_t left = call.arg_count() - first;
  const bool is_both =
      (flags & types::score_flag::kIfAbsent) != 0 && (flags & types::score_flag::kIfPresent) != 0;
  if (left == 0 || left % 3 != 0 || is_both) {
    return call.error(error_text::kSyntax);
  }
  std::vector<types::ScoredMember> members;
  for (size_t i = first; i < call.arg_count(); i += 3) {
    const auto point = point_argument(call, i);
    if (!point) {
      return;
    }
    members.push_back({call.arg(i + 2), types::geo_score(*point)});
  }
  const types::SortedSet::Added result = types::SortedSet(call.key()).add(members, flags);
  call.notify("zadd", result.is_written);
  call.reply().integer(static_cast<int64_t>(
      (flags & types::score_flag::kCountChanged) != 0 ? result.changed : result.added));
}

void geodist(KeyCall& call) {
  if (call.arg_count() > 5) {
    return call.error(error_text::kSyntax);
  }
  const auto unit = call.arg_count() == 5 ? unit_argument(call, 4) : std::optional(1.0);
  if (!unit) {
    return;
  }
  std::vector<types::GeoPoint> points;
  types::SortedSet(call.key()).find(call.args().subspan(2, 2), [&points](auto score) {
    if (score) {
      points.push_back(types::geo_point(types::score_of(*score)));
    }
  });
  points.size() == 2 ? write_distance(types::distance_m(points[0], points[1]) / *unit, call.reply())
                     : call.reply().null();
}

void geopos(KeyCall& call) {
  reply_for_each(call, kTypeSortedSet, call.args().subspan(2), [&call](auto score) {
    score ? write_point(types::geo_point(types::score_of(*score)), call.reply())
          : call.reply().null_array();
  });
}

void geohash(KeyCall& call) {
  reply_for_each(call, kTypeSortedSet, call.args().subspan(2), [&call](auto score) {
    score ? call.reply().bulk(types::geo_text(types::score_of(*score))) : call.reply().null();
  });
}

// --- GEOSEARCH, GEORADIUS and their variants ---

/// The flags for WITHDIST, WITHHASH and WITHCOORD.
enum GeoDetail : int64_t { kDistance = 1, kScore = 2, kPoint = 4 };

struct SearchOptions {
  types::GeoSearch search;
  int64_t details = 0;
  size_t store_at = 0;  // The argument index of the destination key, or 0 to return the matches.
  bool stores_distances = false;
  bool has_center = false;
  bool has_shape = false;
};

bool is_search(CommandId id) {
  return id == CommandId::kGeosearch || id == CommandId::kGeosearchstore;
}

std::optional<double> length_argument(Arguments& call, size_t index, std::string_view name) {
  const auto length = resp::parse_double(call.arg(index));
  if (!length) {
    call.error("ERR need numeric " + std::string(name));
  }
  return length;
}

/// Parses a radius and its unit. On failure, this and the parsers below write an error reply and
/// return false.
bool read_circle(Arguments& call, size_t index, types::GeoSearch* search) {
  search->radius = length_argument(call, index, "radius");
  if (!search->radius) {
    return false;
  }
  if (*search->radius < 0) {
    call.error("ERR radius cannot be negative");
    return false;
  }
  const auto unit = unit_argument(call, index + 1);
  search->unit_m = unit.value_or(1);
  return unit.has_value();
}

bool read_box(Arguments& call, size_t index, types::GeoSearch* search) {
  const auto width = length_argument(call, index, "width");
  const auto height = width ? length_argument(call, index + 1, "height") : std::nullopt;
  if (!height) {
    return false;
  }
  if (*width < 0 || *height < 0) {
    call.error("ERR height or width cannot be negative");
    return false;
  }
  search->width = *width;
  search->height = *height;
  const auto unit = unit_argument(call, index + 2);
  search->unit_m = unit.value_or(1);
  return unit.has_value();
}

bool read_point(Arguments& call, size_t index, types::GeoSearch* search) {
  const auto point = point_argument(call, index);
  search->center = point.value_or(types::GeoPoint());
  return point.has_value();
}

/// Parses the number of vertices and their coordinates, and returns how many arguments they take.
std::optional<size_t> read_polygon(Arguments& call, size_t index, types::GeoSearch* search) {
  const auto count = resp::parse_int64(call.arg(index));
  if (!count) {
    return reject_arguments(call, "ERR invalid number of vertices");
  }
  if (*count < 3 || static_cast<size_t>(*count) > (call.arg_count() - index - 1) / 2) {
    return reject_arguments(call, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
  }
  constexpr int64_t kVerticesMax = 10'000;  // Each member is compared with each edge.
  if (*count > kVerticesMax) {
    return reject_arguments(
        call, "ERR GEOSEARCH BYPOLYGON may have at most 10000 vertices; simplify the polygon");
  }
  for (size_t at = index + 1; std::ssize(search->polygon) < *count; at += 2) {
    const auto vertex = point_argument(call, at);
    if (!vertex) {
      return std::nullopt;
    }
    search->polygon.push_back(*vertex);
  }
  search->center = types::centroid_of(search->polygon);
  return 1 + 2 * search->polygon.size();
}

bool read_count(Arguments& call, size_t index, types::GeoSearch* search) {
  const auto count = integer_argument(call, index);
  if (count && *count <= 0) {
    call.error("ERR COUNT must be > 0");
    return false;
  }
  search->count = count.value_or(0);
  return count.has_value();
}

/// Parses an option that takes no value. Returns false if `word` is not such an option.
bool parse_search_flag(std::string_view word, SearchOptions* options) {
  if (is_word(word, "withdist")) {
    options->details |= kDistance;
  } else if (is_word(word, "withhash")) {
    options->details |= kScore;
  } else if (is_word(word, "withcoord")) {
    options->details |= kPoint;
  } else if (is_word(word, "any")) {
    options->search.is_any = true;
  } else if (is_word(word, "asc")) {
    options->search.order = types::GeoSearch::Order::kNearest;
  } else if (is_word(word, "desc")) {
    options->search.order = types::GeoSearch::Order::kFarthest;
  } else {
    return false;
  }
  return true;
}

/// Parses the option at `index` and returns how many values it consumed. On failure, writes an
/// error reply and returns nullopt.
std::optional<size_t> read_option(Arguments& call, size_t index, SearchOptions* options) {
  types::GeoSearch& search = options->search;
  const CommandId id = call.spec().id;
  const std::string_view word = call.arg(index);
  const size_t left = call.arg_count() - index - 1;
  const auto taken = [](bool is_read, size_t count) {
    return is_read ? std::optional(count) : std::nullopt;
  };
  if (parse_search_flag(word, options)) {
    return 0;
  }
  if (is_word(word, "count") && left >= 1) {
    return taken(read_count(call, index + 1, &search), 1);
  }
  if (id == CommandId::kGeosearchstore && is_word(word, "storedist")) {
    options->stores_distances = true;
    return 0;
  }
  if (call.spec().keys.store_from != 0 && left >= 1 &&
      (is_word(word, "store") || is_word(word, "storedist"))) {
    options->store_at = index + 1;
    options->stores_distances = is_word(word, "storedist");
    return 1;
  }
  if (!is_search(id) || !search.polygon.empty()) {
    return reject_arguments(call, error_text::kSyntax);
  }
  if (is_word(word, "bypolygon") && left >= 1 && !options->has_center && !options->has_shape) {
    options->has_center = options->has_shape = true;
    return read_polygon(call, index + 1, &search);
  }
  if (is_word(word, "frommember") && left >= 1 && (!options->has_center || search.member)) {
    search.member = call.arg(index + 1);
    options->has_center = true;
    return 1;
  }
  if (is_word(word, "fromlonlat") && left >= 2 && !search.member) {
    options->has_center = true;
    return taken(read_point(call, index + 1, &search), 2);
  }
  if (is_word(word, "byradius") && left >= 2 && (!options->has_shape || search.radius)) {
    options->has_shape = true;
    return taken(read_circle(call, index + 1, &search), 2);
  }
  if (is_word(word, "bybox") && left >= 3 && !search.radius) {
    options->has_shape = true;
    return taken(read_box(call, index + 1, &search), 3);
  }
  return reject_arguments(call, error_text::kSyntax);
}

/// Checks for missing and conflicting options. On failure, writes an error reply and returns false.
bool are_compatible(Arguments& call, const SearchOptions& options) {
  const bool searches = is_search(call.spec().id);
  if (options.store_at != 0 && options.details != 0) {
    call.error(std::string("ERR ") + (searches ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS") +
               " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
  } else if (searches && !options.has_center) {
    call.error("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " +
               std::string(call.arg(0)));
  } else if (searches && !options.has_shape) {
    call.error("ERR exactly one of BYRADIUS and BYBOX can be specified for " +
               std::string(call.arg(0)));
  } else if (options.search.is_any && options.search.count == 0) {
    call.error("ERR the ANY argument requires COUNT argument");
  } else {
    return true;
  }
  return false;
}

/// Parses the positional arguments, such as GEORADIUS's centre and radius. Returns the index of the
/// first option.
std::optional<size_t> read_fixed(Arguments& call, SearchOptions* options) {
  switch (call.spec().id) {
    case CommandId::kGeosearch:
      return 2;
    case CommandId::kGeosearchstore:
      options->store_at = 1;
      return 3;
    case CommandId::kGeoradius:
    case CommandId::kGeoradiusRo:
      return read_point(call, 2, &options->search) && read_circle(call, 4, &options->search)
                 ? std::optional<size_t>(6)
                 : std::nullopt;
    default:
      options->search.member = call.arg(2);
      return read_circle(call, 3, &options->search) ? std::optional<size_t>(5) : std::nullopt;
  }
}

std::optional<SearchOptions> search_options(Arguments& call) {
  SearchOptions options;
  auto index = read_fixed(call, &options);
  if (!index) {
    return std::nullopt;
  }
  while (*index < call.arg_count()) {
    const auto taken = read_option(call, *index, &options);
    if (!taken) {
      return std::nullopt;
    }
    *index += 1 + *taken;
  }
  if (!are_compatible(call, options)) {
    return std::nullopt;
  }
  types::GeoSearch& search = options.search;
  if (search.count != 0 && search.order == types::GeoSearch::Order::kNone && !search.is_any) {
    search.order = types::GeoSearch::Order::kNearest;
  }
  return options;
}

void write_geo_match(const SearchOptions& options, const types::GeoMatch& match,
                     resp::ReplyWriter& reply) {
  if (options.details != 0) {
    reply.array(1 + static_cast<size_t>(std::popcount(static_cast<uint64_t>(options.details))));
  }
  reply.bulk(match.element.name);
  const double score = types::score_of(match.element.value);
  if ((options.details & kDistance) != 0) {
    write_distance(match.distance_m / options.search.unit_m, reply);
  }
  if ((options.details & kScore) != 0) {
    reply.integer(static_cast<int64_t>(score));
  }
  if ((options.details & kPoint) != 0) {
    write_point(types::geo_point(score), reply);
  }
}

/// Replies with the matches, or returns them as items if the command stores them.
void search_locations(KeyCall& call) {
  const auto options = search_options(call);
  if (!options) {
    return;
  }
  const size_t header = call.leave_gap();
  size_t count = 0;
  types::ItemWriter items;
  const bool has_center =
      types::search_area(call.key(), options->search, [&](const types::GeoMatch& match) {
        ++count;
        if (options->store_at == 0) {
          return write_geo_match(*options, match, call.reply());
        }
        const std::string distance = types::score_bytes(match.distance_m / options->search.unit_m);
        items.add(match.element.name);
        items.add(options->stores_distances ? distance : match.element.value);
      });
  if (!has_center) {
    call.error("ERR could not decode requested zset member");
  } else if (options->store_at != 0) {
    call.set_result(items.take());
  } else {
    call.fill_gap(header, [count](resp::ReplyWriter& reply) { reply.array(count); });
  }
}

/// Handles the searches that may have a destination key.
void run_storing_search(Call& call) {
  const auto options = search_options(call);
  if (!options) {
    return;
  }
  if (options->store_at == 0) {
    return call.submit(own_read_operation(call, 1), render_reply);
  }
  start_async(call, [store_at = options->store_at](Call& lasting) {
    return store_found_members(lasting, store_at == 1 ? 2 : 1, store_at);
  });
}

constexpr CommandSpec kGeoCommands[] = {
    {.name = "geoadd",
     .id = CommandId::kGeoadd,
     .on_key = geoadd,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a geospatial index, or updates their coordinates.",
     .syntax = "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]"},
    {.name = "geodist",
     .on_key = geodist,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the distance between two members.",
     .syntax = "key member1 member2 [M | KM | FT | MI]"},
    {.name = "geohash",
     .on_key = geohash,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the positions of members as geohash strings.",
     .syntax = "key [member [member ...]]"},
    {.name = "geopos",
     .on_key = geopos,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the longitude and latitude of members.",
     .syntax = "key [member [member ...]]"},
    {.name = "georadius",
     .id = CommandId::kGeoradius,
     .run = run_storing_search,
     .on_key = search_locations,
     .waits_for_all = true,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .rest = {KeyFlag::kOw, KeyFlag::kUpdate},
              .store_from = 6},
     .since = "3.2.0",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Returns or stores the members within a radius of a point.",
     .syntax = "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
               "[COUNT count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]",
     .deprecated_since = "6.2.0",
     .replaced_by = "GEOSEARCH and GEOSEARCHSTORE with BYRADIUS"},
    {.name = "georadius_ro",
     .id = CommandId::kGeoradiusRo,
     .on_key = search_locations,
     .arity = -6,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.10",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Returns the members within a radius of a point.",
     .syntax = "key longitude latitude radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
               "[COUNT count [ANY]] [ASC | DESC]",
     .deprecated_since = "6.2.0",
     .replaced_by = "GEOSEARCH with BYRADIUS"},
    {.name = "georadiusbymember",
     .id = CommandId::kGeoradiusbymember,
     .run = run_storing_search,
     .on_key = search_locations,
     .waits_for_all = true,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .rest = {KeyFlag::kOw, KeyFlag::kUpdate},
              .store_from = 5},
     .since = "3.2.0",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Returns or stores the members within a radius of another member.",
     .syntax = "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT "
               "count [ANY]] [ASC | DESC] [STORE key | STOREDIST key]",
     .deprecated_since = "6.2.0",
     .replaced_by = "GEOSEARCH and GEOSEARCHSTORE with BYRADIUS and FROMMEMBER"},
    {.name = "georadiusbymember_ro",
     .on_key = search_locations,
     .arity = -5,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.10",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Returns the members within a radius of another member.",
     .syntax = "key member radius <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] [COUNT "
               "count [ANY]] [ASC | DESC]",
     .deprecated_since = "6.2.0",
     .replaced_by = "GEOSEARCH with BYRADIUS and FROMMEMBER"},
    {.name = "geosearch",
     .id = CommandId::kGeosearch,
     .on_key = search_locations,
     .arity = -7,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Returns the members within a circle or box.",
     .syntax = "key [FROMMEMBER member | FROMLONLAT longitude latitude] <BYRADIUS radius <M | KM | "
               "FT | MI> | BYBOX width height <M | KM | FT | MI> | BYPOLYGON count longitude "
               "latitude [longitude latitude ...]> [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] "
               "[WITHDIST] [WITHHASH]"},
    {.name = "geosearchstore",
     .id = CommandId::kGeosearchstore,
     .run = run_storing_search,
     .on_key = search_locations,
     .waits_for_all = true,
     .arity = -8,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity =
         "O(log N + M log M) for N members, M of which lie in the grid cells around the area",
     .summary = "Stores the members within a circle or box in another key.",
     .syntax =
         "destination source [FROMMEMBER member | FROMLONLAT longitude latitude] <BYRADIUS radius "
         "<M | KM | FT | MI> | BYBOX width height <M | KM | FT | MI> | BYPOLYGON count longitude "
         "latitude [longitude latitude ...]> [ASC | DESC] [COUNT count [ANY]] [STOREDIST]"},
};

}  // namespace

std::span<const CommandSpec> geo_commands() {
  return kGeoCommands;
}

}  // namespace kindred::commands

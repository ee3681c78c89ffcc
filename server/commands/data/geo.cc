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

/// Reads a longitude and a latitude.
types::GeoPoint read_point(ArgumentReader& args) {
  types::GeoPoint point;
  point.longitude = args.number();
  point.latitude = args.number();
  if (!types::is_on_map(point)) {
    args.fail("ERR invalid longitude,latitude pair " + std::to_string(point.longitude) + "," +
              std::to_string(point.latitude));
    return {};
  }
  return point;
}

/// Reads a distance unit and returns its length in metres.
double read_unit(ArgumentReader& args) {
  return args.one_of<double>({{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}},
                             "ERR unsupported unit provided. please use M, KM, FT, MI");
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
  using namespace types::score_flag;
  constexpr Keyword<uint64_t> kWords[] = {
      {"nx", kIfAbsent}, {"xx", kIfPresent}, {"ch", kCountChanged}};
  ArgumentReader args(call, 2);
  uint64_t flags = 0;
  while (const auto flag = args.take(kWords)) {
    flags |= *flag;
  }
  args.require(args.left() > 0 && args.left() % 3 == 0);
  args.require((flags & kIfAbsent) == 0 || (flags & kIfPresent) == 0);
  std::vector<types::ScoredMember> members;
  while (args.has_more()) {
    const double score = types::geo_score(read_point(args));
    members.push_back({args.next(), score});
  }
  if (args.failed()) {
    return;
  }
  const types::SortedSet::Added result = types::SortedSet(call.key()).add(members, flags);
  call.notify("zadd", result.is_written);
  call.reply().integer(
      static_cast<int64_t>((flags & kCountChanged) != 0 ? result.changed : result.added));
}

void geodist(KeyCall& call) {
  ArgumentReader args(call, 4);
  args.require(args.left() <= 1);
  const double unit = args.has_more() ? read_unit(args) : 1;
  if (args.failed()) {
    return;
  }
  std::vector<types::GeoPoint> points;
  types::SortedSet(call.key()).find(call.args().subspan(2, 2), [&points](auto score) {
    if (score) {
      points.push_back(types::geo_point(types::score_of(*score)));
    }
  });
  points.size() == 2 ? write_distance(types::distance_m(points[0], points[1]) / unit, call.reply())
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

/// Reads a radius and its unit.
void read_circle(ArgumentReader& args, types::GeoSearch* search) {
  search->radius = args.number("ERR need numeric radius");
  args.require(*search->radius >= 0, "ERR radius cannot be negative");
  search->unit_m = read_unit(args);
}

void read_box(ArgumentReader& args, types::GeoSearch* search) {
  search->width = args.number("ERR need numeric width");
  search->height = args.number("ERR need numeric height");
  args.require(search->width >= 0 && search->height >= 0, "ERR height or width cannot be negative");
  search->unit_m = read_unit(args);
}

/// Reads the number of vertices and their coordinates.
void read_polygon(ArgumentReader& args, types::GeoSearch* search) {
  constexpr int64_t kVerticesMax = 10'000;  // Each member is compared with each edge.
  const int64_t count = args.integer("ERR invalid number of vertices");
  args.require(count >= 3 && static_cast<size_t>(count) <= args.left() / 2,
               "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
  args.require(count <= kVerticesMax,
               "ERR GEOSEARCH BYPOLYGON may have at most 10000 vertices; simplify the polygon");
  while (args.is_ok() && std::ssize(search->polygon) < count) {
    search->polygon.push_back(read_point(args));
  }
  if (args.is_ok()) {
    search->center = types::centroid_of(search->polygon);
  }
}

/// Reads an option that gives the centre or the shape of the area.
void read_area_option(ArgumentReader& args, SearchOptions* options) {
  types::GeoSearch& search = options->search;
  args.require(is_search(args.spec().id) && search.polygon.empty());
  if (!options->has_center && !options->has_shape && args.take("bypolygon", 1)) {
    options->has_center = options->has_shape = true;
    read_polygon(args, &search);
  } else if ((!options->has_center || search.member) && args.take("frommember", 1)) {
    options->has_center = true;
    search.member = args.next();
  } else if (!search.member && args.take("fromlonlat", 2)) {
    options->has_center = true;
    search.center = read_point(args);
  } else if ((!options->has_shape || search.radius) && args.take("byradius", 2)) {
    options->has_shape = true;
    read_circle(args, &search);
  } else if (!search.radius && args.take("bybox", 3)) {
    options->has_shape = true;
    read_box(args, &search);
  } else {
    args.fail();
  }
}

void read_search_option(ArgumentReader& args, SearchOptions* options) {
  using Order = types::GeoSearch::Order;
  constexpr Keyword<GeoDetail> kDetails[] = {
      {"withdist", kDistance}, {"withhash", kScore}, {"withcoord", kPoint}};
  constexpr Keyword<Order> kOrders[] = {{"asc", Order::kNearest}, {"desc", Order::kFarthest}};
  const bool may_store = args.spec().keys.store_from != 0;
  if (const auto detail = args.take(kDetails)) {
    options->details |= *detail;
  } else if (const auto order = args.take(kOrders)) {
    options->search.order = *order;
  } else if (args.take("any")) {
    options->search.is_any = true;
  } else if (args.take("count", 1)) {
    options->search.count = args.integer();
    args.require(options->search.count > 0, "ERR COUNT must be > 0");
  } else if (args.spec().id == CommandId::kGeosearchstore && args.take("storedist")) {
    options->stores_distances = true;
  } else if (const bool is_distance = is_word(args.peek(), "storedist");
             may_store && (args.take("store", 1) || args.take("storedist", 1))) {
    options->store_at = args.skip();
    options->stores_distances = is_distance;
  } else {
    read_area_option(args, options);
  }
}

/// On failure, writes an error reply and returns nullopt.
std::optional<SearchOptions> search_options(Arguments& call) {
  const CommandId id = call.spec().id;
  ArgumentReader args(call, 2);
  SearchOptions options;
  types::GeoSearch& search = options.search;
  if (id == CommandId::kGeosearchstore) {
    options.store_at = 1;
    args.skip();
  } else if (id == CommandId::kGeoradius || id == CommandId::kGeoradiusRo) {
    search.center = read_point(args);
    read_circle(args, &search);
  } else if (id != CommandId::kGeosearch) {
    search.member = args.next();
    read_circle(args, &search);
  }
  while (args.has_more()) {
    read_search_option(args, &options);
  }
  if (options.store_at != 0 && options.details != 0) {
    args.fail(std::string("ERR ") +
              (is_search(id) ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS") +
              " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
  } else if (is_search(id) && !options.has_center) {
    args.fail("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " +
              std::string(call.arg(0)));
  } else if (is_search(id) && !options.has_shape) {
    args.fail("ERR exactly one of BYRADIUS and BYBOX can be specified for " +
              std::string(call.arg(0)));
  }
  args.require(!search.is_any || search.count != 0, "ERR the ANY argument requires COUNT argument");
  if (search.count != 0 && search.order == types::GeoSearch::Order::kNone && !search.is_any) {
    search.order = types::GeoSearch::Order::kNearest;
  }
  return args.checked(std::move(options));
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

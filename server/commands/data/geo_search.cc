#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/geo/geo_search.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/store_collection.h"
#include "server/commands/data/geo_format.h"

// Implements GEOSEARCH, GEORADIUS and their variants. The search runs on the node that coordinates
// the read, which returns only the matches.

namespace kindred::commands {

namespace {

/// A search result is a flat list with three items per match: name, score and distance.
constexpr size_t kItemsPerGeoMatch = 3;

/// The flags for WITHDIST, WITHHASH and WITHCOORD, stored in the reply slot's `number`.
enum GeoDetail : int64_t { kDistance = 1, kScore = 2, kPoint = 4 };

struct SearchOptions {
  types::GeoSearch search;
  int64_t details = 0;
  size_t store_at = 0;  // The argument index of the destination key, or 0 to return the matches.
  bool stores_distances = false;
  bool has_center = false;
  bool has_shape = false;
};

// --- arguments ---

bool is_search(CommandId id) {
  return id == CommandId::kGeosearch || id == CommandId::kGeosearchstore;
}

std::optional<double> length_argument(Call& call, size_t index, std::string_view name) {
  const auto length = resp::parse_double(call.arg(index));
  if (!length) {
    call.error("ERR need numeric " + std::string(name));
  }
  return length;
}

/// Parses a radius and its unit. On failure, this and the parsers below write an error reply and
/// return false.
bool read_circle(Call& call, size_t index, types::GeoSearch* search) {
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

bool read_box(Call& call, size_t index, types::GeoSearch* search) {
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

bool read_point(Call& call, size_t index, types::GeoSearch* search) {
  const auto point = point_argument(call, index);
  search->center = point.value_or(types::GeoPoint());
  return point.has_value();
}

/// Parses the number of vertices and their coordinates, and returns how many arguments they take.
std::optional<size_t> read_polygon(Call& call, size_t index, types::GeoSearch* search) {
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

bool read_count(Call& call, size_t index, types::GeoSearch* search) {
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
std::optional<size_t> read_option(Call& call, size_t index, SearchOptions* options) {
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
bool are_compatible(Call& call, const SearchOptions& options) {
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
std::optional<size_t> read_fixed(Call& call, SearchOptions* options) {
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

std::optional<SearchOptions> search_options(Call& call) {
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

// --- replies ---

/// Checks that the member at the centre of the search exists. On failure, writes an error reply and
/// returns false.
bool check_center_member(Call& call, const Outcome& outcome) {
  if (outcome.integer == types::kNoSuchMember) {
    call.error("ERR could not decode requested zset member");
  }
  return outcome.integer != types::kNoSuchMember;
}

void write_geo_matches(int64_t details, const Outcome& outcome, resp::ReplyWriter& reply) {
  const std::vector<std::string_view> items = items_of(outcome);
  const auto has = [details](GeoDetail what) { return (details & what) != 0; };
  const size_t parts = 1 + (has(kDistance) ? 1 : 0) + (has(kScore) ? 1 : 0) + (has(kPoint) ? 1 : 0);
  reply.array(items.size() / kItemsPerGeoMatch);
  for (size_t i = 0; i + kItemsPerGeoMatch <= items.size(); i += kItemsPerGeoMatch) {
    if (parts > 1) {
      reply.array(parts);
    }
    reply.bulk(items[i]);
    const double score = types::score_of(items[i + 1]);
    if (has(kDistance)) {
      write_distance(types::score_of(items[i + 2]), reply);
    }
    if (has(kScore)) {
      reply.integer(static_cast<int64_t>(score));
    }
    if (has(kPoint)) {
      write_point(types::geo_point(score), reply);
    }
  }
}

void render_geo_matches(Call& call, Outcome& outcome) {
  if (!call.failed(outcome) && check_center_member(call, outcome)) {
    format_outcome(call, outcome, std::bind_front(write_geo_matches, call.slot().number));
  }
}

types::ElementRequest search_request(std::string_view search) {
  types::ElementRequest request{.what = types::ElementRequest::What::kGeoSearch,
                                .type = kTypeSortedSet};
  request.arguments = {search};
  return request;
}

/// Implements GEOSEARCHSTORE and GEORADIUS STORE, which store the matches in another sorted set.
class StoreGeoMatches final : public StoreCollection {
 public:
  StoreGeoMatches(const SearchOptions& options, size_t source_at)
      : search_(types::encode_search(options.search)),
        source_at_(source_at),
        store_at_(options.store_at),
        value_at_(options.stores_distances ? 2 : 1) {}

 private:
  void begin(Call& call) override {
    const KeyRef source = key_argument(call, source_at_);
    submit_one(call, request_operation(source, search_request(search_), &bytes_),
               [this](Call& later, Outcome& outcome) {
                 if (!later.failed(outcome) && check_center_member(later, outcome)) {
                   store_found(later, outcome);
                 }
               });
  }

  void store_found(Call& call, const Outcome& found) {
    store(call, store_at_, kTypeSortedSet, found.value.size(), [found, value_at = value_at_] {
      const std::vector<std::string_view> items = items_of(found);
      types::ItemWriter members;
      for (size_t i = 0; i + kItemsPerGeoMatch <= items.size(); i += kItemsPerGeoMatch) {
        members.add(items[i]);
        members.add(items[i + value_at]);
      }
      return members.take();
    });
  }

  std::string search_;
  size_t source_at_;
  size_t store_at_;
  // Selects what is stored as each member's score: 1 for its geohash, or 2 for its distance
  // (STOREDIST).
  size_t value_at_;
};

void run_search(Call& call) {
  const auto options = search_options(call);
  if (!options) {
    return;
  }
  if (options->store_at != 0) {
    const size_t source_at = call.spec().id == CommandId::kGeosearchstore ? 2 : 1;
    call.start(std::make_unique<StoreGeoMatches>(*options, source_at));
    return;
  }
  call.slot().number = options->details;
  const std::string search = types::encode_search(options->search);
  submit_request(call, search_request(search), render_geo_matches);
}

constexpr CommandSpec kGeoSearchCommands[] = {
    {.name = "georadius",
     .id = CommandId::kGeoradius,
     .run = run_search,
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
     .run = run_search,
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
     .run = run_search,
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
     .run = run_search,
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
     .run = run_search,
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
     .run = run_search,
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

std::span<const CommandSpec> geo_search_commands() {
  return kGeoSearchCommands;
}

}  // namespace kindred::commands

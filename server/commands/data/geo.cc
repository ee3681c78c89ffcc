#include <bit>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/geo_format.h"

// Implements the basic geo commands. A location is a sorted set member whose score encodes its
// coordinates (see geo_hash.h).

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// Replies with an array for which `write` formats the score of each requested member, if it has
/// one.
void render_each(Call& call, Outcome& outcome,
                 void (*write)(std::optional<std::string_view>, resp::ReplyWriter&)) {
  format_outcome(call, outcome, [write](const Outcome& found, resp::ReplyWriter& reply) {
    types::ItemReader items(found.value.bytes());
    const size_t count = items.count();
    reply.array(count);
    for (size_t i = 0; i < count; ++i) {
      write(items.next(), reply);
    }
  });
}

void render_points(Call& call, Outcome& outcome) {
  render_each(call, outcome, [](auto score, resp::ReplyWriter& reply) {
    score ? write_point(types::geo_point(types::score_of(*score)), reply) : reply.null_array();
  });
}

void render_texts(Call& call, Outcome& outcome) {
  render_each(call, outcome, [](auto score, resp::ReplyWriter& reply) {
    score ? reply.bulk(types::geo_text(types::score_of(*score))) : reply.null();
  });
}

/// Replies to GEODIST. run_geodist() has stored the length of the requested unit, in metres, in
/// ReplySlot::number.
void render_distance(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  types::ItemReader items(outcome.value.bytes());
  const bool are_two = items.count() == 2;
  const auto from = are_two ? items.next() : std::nullopt;
  const auto to = are_two ? items.next() : std::nullopt;
  if (!from || !to) {
    return call.reply().null();
  }
  const double metres = types::distance_m(types::geo_point(types::score_of(*from)),
                                          types::geo_point(types::score_of(*to)));
  write_distance(metres / std::bit_cast<double>(call.slot().number), call.reply());
}

void run_geoadd(Call& call) {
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
  std::vector<std::string> scores;
  scores.reserve(left / 3);
  for (size_t i = first; i < call.arg_count(); i += 3) {
    const auto point = point_argument(call, i);
    if (!point) {
      return;
    }
    scores.push_back(types::score_bytes(types::geo_score(*point)));
  }
  types::ElementRequest request =
      request_of(call, kTypeSortedSet, What::kAddScored, call.arg_count());
  request.cursor = flags;
  request.arguments.reserve(2 * scores.size());
  for (size_t i = 0; i < scores.size(); ++i) {
    request.arguments.push_back(scores[i]);
    request.arguments.push_back(call.arg(first + 3 * i + 2));
  }
  submit_request(call, request, render_integer);
}

void run_geodist(Call& call) {
  if (call.arg_count() > 5) {
    return call.error(error_text::kSyntax);
  }
  const auto unit = call.arg_count() == 5 ? unit_argument(call, 4) : std::optional(1.0);
  if (!unit) {
    return;
  }
  types::ElementRequest request = request_of(call, kTypeSortedSet, What::kFind, call.arg_count());
  request.arguments = {call.arg(2), call.arg(3)};
  call.slot().number = std::bit_cast<int64_t>(*unit);
  submit_request(call, request, render_distance);
}

void run_geopos(Call& call) {
  submit_request(call, request_of(call, kTypeSortedSet, What::kFind), render_points);
}

void run_geohash(Call& call) {
  submit_request(call, request_of(call, kTypeSortedSet, What::kFind), render_texts);
}

constexpr CommandSpec kGeoCommands[] = {
    {.name = "geoadd",
     .id = CommandId::kGeoadd,
     .run = run_geoadd,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a geospatial index, or updates their coordinates.",
     .syntax = "key [NX | XX] [CH] longitude latitude member [longitude latitude member ...]"},
    {.name = "geodist",
     .run = run_geodist,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the distance between two members.",
     .syntax = "key member1 member2 [M | KM | FT | MI]"},
    {.name = "geohash",
     .run = run_geohash,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the positions of members as geohash strings.",
     .syntax = "key [member [member ...]]"},
    {.name = "geopos",
     .run = run_geopos,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "3.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the longitude and latitude of members.",
     .syntax = "key [member [member ...]]"},
};

}  // namespace

std::span<const CommandSpec> geo_commands() {
  return kGeoCommands;
}

}  // namespace kindred::commands

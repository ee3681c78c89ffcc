#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "replication/types/zset/sorted_set.h"
#include "server/session/call.h"

// Range parsing and reply formatting that the sorted set commands share.

namespace kindred::commands {

enum class Scores : uint8_t {
  kNone,
  kFlat,     // Each score follows its member in a flat array.
  kInPairs,  // Like kFlat, but RESP3 puts each member and its score in a nested array.
};

/// Writes an array of members. `items` alternates between members and encoded scores.
void write_members(const std::vector<std::string_view>& items, Scores scores,
                   resp::ReplyWriter& reply);
/// Replies with the outcome's members, or with its error. See format_outcome().
void format_members(Call& call, Outcome& outcome, Scores scores);

/// Returns whether the command selects by rank, by score or lexicographically.
[[nodiscard]] types::SortedRange::By range_by(CommandId id);

/// Parses the range bounds in arguments `low` and `high`. On failure, writes an error reply and
/// returns false.
[[nodiscard]] bool read_bounds(Call& call, size_t low, size_t high, types::SortedRange* range);

struct RangeOptions {
  types::SortedRange range;
  bool with_scores = false;
};
/// Parses the arguments that follow the key at `key_index` in ZRANGE and its variants.
[[nodiscard]] std::optional<RangeOptions> range_options(Call& call, size_t key_index);

}  // namespace kindred::commands

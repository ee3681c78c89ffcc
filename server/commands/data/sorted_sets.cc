#include <cmath>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/scores.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

types::ElementRequest sorted_request(Call& call, What what, size_t first = 2) {
  return request_of(call, kTypeSortedSet, what, first);
}

/// Replies with one score, or null.
void render_score(Call& call, Outcome& outcome) {
  if (outcome.code == OutcomeCode::kNanOrInfinity) {
    return call.error("ERR resulting score is not a number (NaN)");
  }
  if (call.failed(outcome)) {
    return;
  }
  // For ZINCRBY and ZADD INCR, the outcome's value is the score itself. For ZSCORE, it is an
  // encoded list of one item.
  if (call.spec().has(CommandFlag::kWrite)) {
    return outcome.has_value ? call.reply().number(types::score_of(outcome.value.bytes()))
                             : call.reply().null();
  }
  const auto score = types::ItemReader(outcome.value.bytes()).next();
  return score ? call.reply().number(types::score_of(*score)) : call.reply().null();
}

void write_each_score(const Outcome& outcome, resp::ReplyWriter& reply) {
  types::ItemReader items(outcome.value.bytes());
  const size_t count = items.count();
  reply.array(count);
  for (size_t i = 0; i < count; ++i) {
    const auto score = items.next();
    score ? reply.number(types::score_of(*score)) : reply.null();
  }
}

void render_scores(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_each_score);
}

void render_members(Call& call, Outcome& outcome) {
  format_members(call, outcome, Scores::kNone);
}

void render_members_with_scores(Call& call, Outcome& outcome) {
  format_members(call, outcome, Scores::kInPairs);
}

/// Replies to ZPOPMIN or ZPOPMAX without a count, with a flat member and score pair.
void render_popped(Call& call, Outcome& outcome) {
  format_members(call, outcome, Scores::kFlat);
}

void render_rank(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    outcome.has_value ? call.reply().integer(outcome.integer) : call.reply().null();
  }
}

void render_rank_with_score(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (!outcome.has_value) {
    return call.reply().null_array();
  }
  call.reply().array(2);
  call.reply().integer(outcome.integer);
  call.reply().number(types::score_of(outcome.value.bytes()));
}

struct AddOptions {
  uint64_t flags = 0;
  size_t first = 2;  // The argument index of the first score.
};

std::optional<AddOptions> add_options(Call& call) {
  struct Word {
    std::string_view word;
    uint64_t flag;
  };
  constexpr Word kWords[] = {
      {"nx", types::score_flag::kIfAbsent},     {"xx", types::score_flag::kIfPresent},
      {"gt", types::score_flag::kIfGreater},    {"lt", types::score_flag::kIfLess},
      {"ch", types::score_flag::kCountChanged}, {"incr", types::score_flag::kIncrement}};
  AddOptions options;
  for (; options.first < call.arg_count(); ++options.first) {
    uint64_t flag = 0;
    for (const auto& [word, meant] : kWords) {
      flag |= is_word(call.arg(options.first), word) ? meant : 0;
    }
    if (flag == 0) {
      break;
    }
    options.flags |= flag;
  }
  const auto has = [&options](uint64_t flag) { return (options.flags & flag) != 0; };
  const size_t left = call.arg_count() - options.first;
  if (left == 0 || left % 2 != 0) {
    call.error(error_text::kSyntax);
  } else if (has(types::score_flag::kIfAbsent) && has(types::score_flag::kIfPresent)) {
    call.error("ERR XX and NX options at the same time are not compatible");
  } else if ((has(types::score_flag::kIfGreater) && has(types::score_flag::kIfLess)) ||
             (has(types::score_flag::kIfAbsent) &&
              (has(types::score_flag::kIfGreater) || has(types::score_flag::kIfLess)))) {
    call.error("ERR GT, LT, and/or NX options at the same time are not compatible");
  } else if (has(types::score_flag::kIncrement) && left != 2) {
    call.error("ERR INCR option supports a single increment-element pair");
  } else {
    return options;
  }
  return std::nullopt;
}

/// Adds the score and member pairs starting at argument `first` to the request. On failure, writes
/// an error reply and returns false.
bool scored_arguments(Call& call, size_t first, std::vector<std::string>* scores,
                      types::ElementRequest* request) {
  for (size_t i = first; i < call.arg_count(); i += 2) {
    const auto score = resp::parse_double(call.arg(i));
    if (!score) {
      call.error(error_text::kNotAFloat);
      return false;
    }
    scores->push_back(types::score_bytes(*score));
  }
  for (size_t i = 0; i < scores->size(); ++i) {
    request->arguments.push_back((*scores)[i]);
    request->arguments.push_back(call.arg(first + 2 * i + 1));
  }
  return true;
}

void run_zadd(Call& call) {
  const auto options = add_options(call);
  if (!options) {
    return;
  }
  types::ElementRequest request = sorted_request(call, What::kAddScored, call.arg_count());
  request.cursor = options->flags;
  std::vector<std::string> scores;
  if (scored_arguments(call, options->first, &scores, &request)) {
    const bool returns_score = (options->flags & types::score_flag::kIncrement) != 0;
    submit_request(call, request, returns_score ? render_score : render_integer);
  }
}

void run_zincrby(Call& call) {
  types::ElementRequest request = sorted_request(call, What::kAddScored, call.arg_count());
  request.cursor = types::score_flag::kIncrement;
  std::vector<std::string> scores;
  if (scored_arguments(call, 2, &scores, &request)) {
    submit_request(call, request, render_score);
  }
}

void run_zcard(Call& call) {
  submit_request(call, sorted_request(call, What::kCount), render_integer);
}

void run_zscore(Call& call) {
  submit_request(call, sorted_request(call, What::kFind), render_score);
}

void run_zmscore(Call& call) {
  submit_request(call, sorted_request(call, What::kFind), render_scores);
}

void run_zrem(Call& call) {
  submit_request(call, sorted_request(call, What::kRemove), render_integer);
}

void run_zrank(Call& call) {
  if (call.arg_count() > 4) {
    return call.error(arity_error(call.spec()));
  }
  const bool with_score = call.arg_count() == 4;
  if (with_score && !is_word(call.arg(3), "withscore")) {
    return call.error(error_text::kSyntax);
  }
  types::ElementRequest request = sorted_request(call, What::kRank);
  request.cursor = call.spec().id == CommandId::kZrevrank ? 1 : 0;
  request.integer = with_score ? 1 : 0;
  submit_request(call, request, with_score ? render_rank_with_score : render_rank);
}

void submit_range(Call& call, What what, const types::SortedRange& range,
                  session::OutcomeRenderer render) {
  const std::string bytes = types::encode_range(range);
  types::ElementRequest request = sorted_request(call, what, call.arg_count());
  request.arguments = {bytes};
  submit_request(call, request, render);
}

/// Handles ZRANGE and its deprecated variants.
void run_zrange(Call& call) {
  const auto options = range_options(call, 1);
  if (options) {
    submit_range(call, What::kRange, options->range,
                 options->with_scores ? render_members_with_scores : render_members);
  }
}

/// Handles the commands that take two bounds and return a count, such as ZCOUNT and
/// ZREMRANGEBYRANK.
void run_bounded(Call& call) {
  types::SortedRange range;
  range.by = range_by(call.spec().id);
  if (read_bounds(call, 2, 3, &range)) {
    const bool removes = call.spec().has(CommandFlag::kWrite);
    submit_range(call, removes ? What::kTakeRange : What::kRangeCount, range, render_integer);
  }
}

void run_zpop(Call& call) {
  types::SortedRange range;
  range.is_reversed = call.spec().id == CommandId::kZpopmax;
  range.last = 0;
  if (call.arg_count() > 3) {
    return call.error(error_text::kSyntax);
  }
  if (call.arg_count() == 3) {
    const auto count = resp::parse_int64(call.arg(2));
    if (!count || *count < 0) {
      return call.error("ERR value is out of range, must be positive");
    }
    range.first = *count == 0 ? 1 : 0;
    range.last = *count == 0 ? 0 : *count - 1;
  }
  submit_range(call, What::kTakeRange, range,
               call.arg_count() == 3 ? render_members_with_scores : render_popped);
}

void run_zrandmember(Call& call) {
  run_random_elements(call, kTypeSortedSet, "withscores",
                      {render_one, render_members, render_members_with_scores});
}

void run_zscan(Call& call) {
  run_element_scan(call, kTypeSortedSet);
}

constexpr CommandSpec kSortedSetsCommands[] = {
    {.name = "zadd",
     .id = CommandId::kZadd,
     .run = run_zadd,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a sorted set, or updates their scores.",
     .syntax = "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]"},
    {.name = "zcard",
     .run = run_zcard,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Returns how many members a sorted set has.",
     .syntax = "key"},
    {.name = "zcount",
     .id = CommandId::kZcount,
     .run = run_bounded,
     .arity = 4,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns how many members have scores within a range.",
     .syntax = "key min max"},
    {.name = "zincrby",
     .run = run_zincrby,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the score of a member.",
     .syntax = "key increment member"},
    {.name = "zlexcount",
     .id = CommandId::kZlexcount,
     .run = run_bounded,
     .arity = 4,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(log N) in the number of elements",
     .summary = "Counts the members in a lexicographical range.",
     .syntax = "key min max"},
    {.name = "zmscore",
     .run = run_zmscore,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the scores of members.",
     .syntax = "key member [member ...]"},
    {.name = "zpopmax",
     .id = CommandId::kZpopmax,
     .run = run_zpop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the members with the highest scores.",
     .syntax = "key [count]"},
    {.name = "zpopmin",
     .id = CommandId::kZpopmin,
     .run = run_zpop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the members with the lowest scores.",
     .syntax = "key [count]"},
    {.name = "zrandmember",
     .run = run_zrandmember,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns members chosen at random.",
     .syntax = "key [count [WITHSCORES]]",
     .tips = "nondeterministic_output"},
    {.name = "zrange",
     .id = CommandId::kZrange,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns a range of members by rank, score or lexicographical order.",
     .syntax = "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"},
    {.name = "zrangebylex",
     .id = CommandId::kZrangebylex,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns the members in a lexicographical range.",
     .syntax = "key min max [LIMIT offset count]",
     .deprecated_since = "6.2.0",
     .replaced_by = "ZRANGE with BYLEX"},
    {.name = "zrangebyscore",
     .id = CommandId::kZrangebyscore,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.5",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns members with scores within a range.",
     .syntax = "key min max [WITHSCORES] [LIMIT offset count]",
     .deprecated_since = "6.2.0",
     .replaced_by = "ZRANGE with BYSCORE"},
    {.name = "zrank",
     .run = run_zrank,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the rank of a member, ordered by ascending score.",
     .syntax = "key member [WITHSCORE]"},
    {.name = "zrem",
     .run = run_zrem,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes members from a sorted set and returns the number removed.",
     .syntax = "key member [member ...]"},
    {.name = "zremrangebylex",
     .id = CommandId::kZremrangebylex,
     .run = run_bounded,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.8.9",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes the members in a lexicographical range.",
     .syntax = "key min max"},
    {.name = "zremrangebyrank",
     .id = CommandId::kZremrangebyrank,
     .run = run_bounded,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes members within a range of ranks.",
     .syntax = "key start stop"},
    {.name = "zremrangebyscore",
     .id = CommandId::kZremrangebyscore,
     .run = run_bounded,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes members with scores within a range.",
     .syntax = "key min max"},
    {.name = "zrevrange",
     .id = CommandId::kZrevrange,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns members by rank, the highest first.",
     .syntax = "key start stop [WITHSCORES]",
     .deprecated_since = "6.2.0",
     .replaced_by = "ZRANGE with REV"},
    {.name = "zrevrangebylex",
     .id = CommandId::kZrevrangebylex,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns the members in a lexicographical range, in reverse order.",
     .syntax = "key max min [LIMIT offset count]",
     .deprecated_since = "6.2.0",
     .replaced_by = "ZRANGE with REV and BYLEX"},
    {.name = "zrevrangebyscore",
     .id = CommandId::kZrevrangebyscore,
     .run = run_zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns members with scores within a range, the highest first.",
     .syntax = "key max min [WITHSCORES] [LIMIT offset count]",
     .deprecated_since = "6.2.0",
     .replaced_by = "ZRANGE with REV and BYSCORE"},
    {.name = "zrevrank",
     .id = CommandId::kZrevrank,
     .run = run_zrank,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the rank of a member, ordered by descending score.",
     .syntax = "key member [WITHSCORE]"},
    {.name = "zscan",
     .run = run_zscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the members and scores of a sorted set.",
     .syntax = "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
     .tips = "nondeterministic_output"},
    {.name = "zscore",
     .run = run_zscore,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the score of a member.",
     .syntax = "key member"},

};

}  // namespace

std::span<const CommandSpec> sorted_sets_commands() {
  return kSortedSetsCommands;
}

}  // namespace kindred::commands

#include <bit>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/items.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/combine_keys.h"

namespace kindred::commands {
namespace {

using types::SortedSet;
using SortedEvent = session::CommandEvent;

/// Executes ZADD or ZINCRBY, whose remaining arguments are pairs of a score and a member.
void add_scored_members(KeyCall& call, ArgumentReader& args, uint64_t flags) {
  std::vector<types::ScoredMember> members;
  while (args.has_more()) {
    const double score = args.number();
    members.push_back({args.next(), score});
  }
  if (args.failed()) {
    return;
  }
  const SortedSet::Added result = SortedSet(call.key()).add(members, flags);
  const bool increments = (flags & types::score_flag::kIncrement) != 0;
  call.notify(increments ? SortedEvent("zincr") : SortedEvent("zadd"), result.is_written);
  if (result.is_nan) {
    call.error("ERR resulting score is not a number (NaN)");
  } else if (increments) {
    result.last ? call.reply().number(*result.last) : call.reply().null();
  } else {
    call.reply().integer(static_cast<int64_t>(
        (flags & types::score_flag::kCountChanged) != 0 ? result.changed : result.added));
  }
}

void zadd(KeyCall& call) {
  using namespace types::score_flag;
  constexpr Keyword<uint64_t> kWords[] = {{"nx", kIfAbsent},     {"xx", kIfPresent},
                                          {"gt", kIfGreater},    {"lt", kIfLess},
                                          {"ch", kCountChanged}, {"incr", kIncrement}};
  ArgumentReader args(call, 2);
  uint64_t flags = 0;
  while (const auto flag = args.take(kWords)) {
    flags |= *flag;
  }
  args.require(args.left() > 0 && args.left() % 2 == 0);
  args.require((flags & kIfAbsent) == 0 || (flags & kIfPresent) == 0,
               "ERR XX and NX options at the same time are not compatible");
  args.require(std::popcount(flags & (kIfGreater | kIfLess | kIfAbsent)) <= 1,
               "ERR GT, LT, and/or NX options at the same time are not compatible");
  args.require((flags & kIncrement) == 0 || args.left() == 2,
               "ERR INCR option supports a single increment-element pair");
  add_scored_members(call, args, flags);
}

void zincrby(KeyCall& call) {
  ArgumentReader args(call, 2);
  add_scored_members(call, args, types::score_flag::kIncrement);
}

void zscore(KeyCall& call) {
  SortedSet(call.key()).find(call.args().subspan(2), [&](auto score) {
    score ? call.reply().number(types::score_of(*score)) : call.reply().null();
  });
}

void zmscore(KeyCall& call) {
  call.reply().array(call.arg_count() - 2);
  zscore(call);
}

void zrem(KeyCall& call) {
  remove_elements(call, kTypeSortedSet, "zrem");
}

void zrank(KeyCall& call) {
  if (call.arg_count() > 4) {
    return call.error(arity_error(call.spec()));
  }
  const bool with_score = call.arg_count() == 4;
  if (with_score && !is_word(call.arg(3), "withscore")) {
    return call.error(error_text::kSyntax);
  }
  resp::ReplyWriter& reply = call.reply();
  const auto found =
      SortedSet(call.key()).rank(call.arg(2), call.spec().id == CommandId::kZrevrank);
  if (!found) {
    return with_score ? reply.null_array() : reply.null();
  }
  if (with_score) {
    reply.array(2);
  }
  reply.integer(static_cast<int64_t>(found->rank));
  if (with_score) {
    reply.number(found->score);
  }
}

void zrandmember(KeyCall& call) {
  pick_elements(call, kTypeSortedSet, "withscores");
}

void zscan(KeyCall& call) {
  scan_elements(call, kTypeSortedSet);
}

// --- ranges ---

/// Reads a score bound such as "(1.5" or "-inf".
void read_score_bound(ArgumentReader& args, double* score, bool* is_open) {
  const std::string_view text = args.next();
  *is_open = text.starts_with('(');
  const auto number = resp::parse_double(text.substr(*is_open ? 1 : 0));
  args.require(number.has_value(), "ERR min or max is not a float");
  *score = number.value_or(0);
}

void read_name_bound(ArgumentReader& args, types::SortedRange::NameBound* bound) {
  const std::string_view text = args.next();
  bound->is_lowest = text == "-";
  bound->is_highest = text == "+";
  if (text.starts_with('[') || text.starts_with('(')) {
    bound->is_open = text.front() == '(';
    bound->name = text.substr(1);
  } else {
    args.require(bound->is_lowest || bound->is_highest,
                 "ERR min or max not valid string range item");
  }
}

bool is_reversed(CommandId id) {
  return id == CommandId::kZrevrange || id == CommandId::kZrevrangebyscore ||
         id == CommandId::kZrevrangebylex;
}

bool is_general(CommandId id) {
  return id == CommandId::kZrange || id == CommandId::kZrangestore;
}

types::SortedRange::By range_by(CommandId id) {
  switch (id) {
    case CommandId::kZcount:
    case CommandId::kZrangebyscore:
    case CommandId::kZrevrangebyscore:
    case CommandId::kZremrangebyscore:
      return types::SortedRange::By::kScore;
    case CommandId::kZlexcount:
    case CommandId::kZrangebylex:
    case CommandId::kZrevrangebylex:
    case CommandId::kZremrangebylex:
      return types::SortedRange::By::kName;
    default:
      return types::SortedRange::By::kRank;
  }
}

/// Reads the range bounds in arguments `low` and `high`.
void read_bounds(ArgumentReader& args, size_t low, size_t high, types::SortedRange* range) {
  if (range->by == types::SortedRange::By::kRank) {
    range->first = args.at(low).integer();
    range->last = args.at(high).integer();
  } else if (range->by == types::SortedRange::By::kScore) {
    read_score_bound(args.at(low), &range->low, &range->is_low_open);
    read_score_bound(args.at(high), &range->high, &range->is_high_open);
  } else {
    read_name_bound(args.at(low), &range->from);
    read_name_bound(args.at(high), &range->to);
  }
}

struct RangeOptions {
  types::SortedRange range;
  bool with_scores = false;
};

/// Parses the arguments that follow the key at `key_index` in ZRANGE and its variants.
std::optional<RangeOptions> range_options(KeyCall& call, size_t key_index) {
  const CommandId id = call.spec().id;
  RangeOptions options;
  types::SortedRange& range = options.range;
  range.by = range_by(id);
  range.is_reversed = is_reversed(id);
  ArgumentReader args(call, key_index + 3);
  while (args.has_more()) {
    const bool takes_kind = is_general(id) && range.by == types::SortedRange::By::kRank;
    if (id != CommandId::kZrangestore && args.take("withscores")) {
      options.with_scores = true;
    } else if (args.take("limit", 2)) {
      range.skipped = args.integer();
      range.count = args.integer();
    } else if (is_general(id) && !range.is_reversed && args.take("rev")) {
      range.is_reversed = true;
    } else if (takes_kind && args.take("bylex")) {
      range.by = types::SortedRange::By::kName;
    } else if (takes_kind && args.take("byscore")) {
      range.by = types::SortedRange::By::kScore;
    } else {
      args.fail();
    }
  }
  args.require(
      range.count == -1 || range.by != types::SortedRange::By::kRank,
      "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  args.require(!options.with_scores || range.by != types::SortedRange::By::kName,
               "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  size_t low = key_index + 1;
  size_t high = key_index + 2;
  if (range.is_reversed && range.by != types::SortedRange::By::kRank) {
    std::swap(low, high);  // A reversed range gives the upper bound first.
  }
  read_bounds(args, low, high, &range);
  return args.checked(options);
}

/// Handles ZRANGE and its deprecated variants.
void zrange(KeyCall& call) {
  if (const auto options = range_options(call, 1)) {
    SortedSet(call.key())
        .visit_range(options->range,
                     ElementReply(call, options->with_scores ? kScoredMembers : kNameArray));
  }
}

/// Finds the members that ZRANGESTORE stores.
void read_range_to_store(KeyCall& call) {
  if (const auto options = range_options(call, 2)) {
    types::ItemWriter items;
    SortedSet(call.key()).visit_range(options->range, [&items](const types::Element& member) {
      items.add(member.name);
      items.add(member.value);
    });
    call.set_result(items.take());
  }
}

Async<> zrangestore(Call& call) {
  return store_found_members(call, 2, 1);
}

/// Handles the commands that take two bounds and return a count, such as ZCOUNT and
/// ZREMRANGEBYRANK.
void count_or_remove_range(KeyCall& call) {
  using By = types::SortedRange::By;
  types::SortedRange range;
  range.by = range_by(call.spec().id);
  ArgumentReader args(call, 2);
  read_bounds(args, 2, 3, &range);
  if (args.failed()) {
    return;
  }
  if (!call.spec().has(CommandFlag::kWrite)) {
    return call.reply().integer(static_cast<int64_t>(SortedSet(call.key()).count_range(range)));
  }
  const size_t removed = SortedSet(call.key()).take_range(range, [](const types::Element&) {});
  call.notify(range.by == By::kRank    ? SortedEvent("zremrangebyrank")
              : range.by == By::kScore ? SortedEvent("zremrangebyscore")
                                       : SortedEvent("zremrangebylex"),
              removed > 0);
  call.reply().integer(static_cast<int64_t>(removed));
}

// --- pops ---

void zpop(KeyCall& call) {
  const auto count = pop_count_argument(call);
  if (!count) {
    return;
  }
  types::SortedRange range;
  range.is_reversed = call.spec().id == CommandId::kZpopmax;
  range.first = *count == 0 ? 1 : 0;
  range.last = *count == 0 ? 0 : *count - 1;
  constexpr ElementFormat kFlat = {ElementFormat::Shape::kArray, true, true, true};
  ElementReply reply(call, call.arg_count() == 3 ? kScoredMembers : kFlat);
  call.notify(range.is_reversed ? SortedEvent("zpopmax") : SortedEvent("zpopmin"),
              SortedSet(call.key()).take_range(range, reply) > 0);
}

void run_zmpop(Call& call) {
  run_multi_pop(call, kTypeSortedSet);
}

void run_bzpop(Call& call) {
  run_blocking_pop(call, kTypeSortedSet, call.spec().id == CommandId::kBzpopmax);
}

// --- union, intersection and difference ---

/// Reads the options that follow the keys.
void read_combine_options(ArgumentReader& args, CombineOptions* options) {
  constexpr Keyword<Aggregate> kAggregates[] = {{"sum", Aggregate::kSum},
                                                {"min", Aggregate::kMin},
                                                {"max", Aggregate::kMax},
                                                {"count", Aggregate::kCount}};
  const bool has_scores = !options->only_counts;
  const bool aggregates = has_scores && options->operation != SetOperation::kDifference;
  while (args.has_more()) {
    if (aggregates && args.take("weights", options->count)) {
      options->weights.resize(options->count);
      for (double& weight : options->weights) {
        weight = args.number("ERR weight value is not a float");
      }
    } else if (aggregates && args.take("aggregate", 1)) {
      options->aggregate = args.one_of(kAggregates);
    } else if (has_scores && !args.spec().has(CommandFlag::kWrite) && args.take("withscores")) {
      options->with_scores = true;
    } else if (options->only_counts && args.take("limit", 1)) {
      const int64_t limit = args.integer_at_least(0, "ERR LIMIT can't be negative");
      options->limit = limit == 0 ? options->limit : static_cast<size_t>(limit);
    } else {
      args.fail();
    }
  }
}

void run_combine(Call& call) {
  const CommandId id = call.spec().id;
  CombineOptions options{.type = kTypeSortedSet, .only_counts = id == CommandId::kZintercard};
  if (id == CommandId::kZunion || id == CommandId::kZunionstore) {
    options.operation = SetOperation::kUnion;
  } else if (id == CommandId::kZdiff || id == CommandId::kZdiffstore) {
    options.operation = SetOperation::kDifference;
  }
  ArgumentReader args(call, call.spec().has(CommandFlag::kWrite) ? 2 : 1);
  const int64_t count = args.integer();
  if (count < 1) {
    args.fail("ERR at least 1 input key is needed for '" + std::string(call.spec().name) +
              "' command");
  }
  options.first = args.position();
  options.count = args.next(static_cast<size_t>(count)).size();
  read_combine_options(args, &options);
  if (!args.failed()) {
    combine_keys(call, std::move(options));
  }
}

constexpr CommandSpec kSortedSetsCommands[] = {
    {.name = "zadd",
     .id = CommandId::kZadd,
     .on_key = zadd,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a sorted set, or updates their scores.",
     .syntax = "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]"},
    {.name = "zcard",
     .on_key = count_elements<kTypeSortedSet>,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Returns how many members a sorted set has.",
     .syntax = "key"},
    {.name = "zcount",
     .id = CommandId::kZcount,
     .on_key = count_or_remove_range,
     .arity = 4,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns how many members have scores within a range.",
     .syntax = "key min max"},
    {.name = "zincrby",
     .id = CommandId::kZincrby,
     .on_key = zincrby,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the score of a member.",
     .syntax = "key increment member"},
    {.name = "zlexcount",
     .id = CommandId::kZlexcount,
     .on_key = count_or_remove_range,
     .arity = 4,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.9",
     .complexity = "O(log N) in the number of elements",
     .summary = "Counts the members in a lexicographical range.",
     .syntax = "key min max"},
    {.name = "zmscore",
     .on_key = zmscore,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the scores of members.",
     .syntax = "key member [member ...]"},
    {.name = "zpopmax",
     .id = CommandId::kZpopmax,
     .on_key = zpop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the members with the highest scores.",
     .syntax = "key [count]"},
    {.name = "zpopmin",
     .id = CommandId::kZpopmin,
     .on_key = zpop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the members with the lowest scores.",
     .syntax = "key [count]"},
    {.name = "zrandmember",
     .on_key = zrandmember,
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
     .on_key = zrange,
     .arity = -4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns a range of members by rank, score or lexicographical order.",
     .syntax = "key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"},
    {.name = "zrangebylex",
     .id = CommandId::kZrangebylex,
     .on_key = zrange,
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
     .on_key = zrange,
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
     .on_key = zrank,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the rank of a member, ordered by ascending score.",
     .syntax = "key member [WITHSCORE]"},
    {.name = "zrem",
     .id = CommandId::kZrem,
     .on_key = zrem,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes members from a sorted set and returns the number removed.",
     .syntax = "key member [member ...]"},
    {.name = "zremrangebylex",
     .id = CommandId::kZremrangebylex,
     .on_key = count_or_remove_range,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.8.9",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes the members in a lexicographical range.",
     .syntax = "key min max"},
    {.name = "zremrangebyrank",
     .id = CommandId::kZremrangebyrank,
     .on_key = count_or_remove_range,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes members within a range of ranks.",
     .syntax = "key start stop"},
    {.name = "zremrangebyscore",
     .id = CommandId::kZremrangebyscore,
     .on_key = count_or_remove_range,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.2.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes members with scores within a range.",
     .syntax = "key min max"},
    {.name = "zrevrange",
     .id = CommandId::kZrevrange,
     .on_key = zrange,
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
     .on_key = zrange,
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
     .on_key = zrange,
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
     .on_key = zrank,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the rank of a member, ordered by descending score.",
     .syntax = "key member [WITHSCORE]"},
    {.name = "zscan",
     .on_key = zscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the members and scores of a sorted set.",
     .syntax = "key cursor [MATCH pattern] [COUNT count] [NOSCORES]",
     .tips = "nondeterministic_output"},
    {.name = "zscore",
     .on_key = zscore,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the score of a member.",
     .syntax = "key member"},

    {.name = "bzmpop",
     .run = run_zmpop,
     .waits_for_all = true,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}, 2),
     .since = "7.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Pops members from the first non-empty sorted set. Blocks while all are empty.",
     .syntax = "timeout numkeys key [key ...] <MIN | MAX> [COUNT count]"},
    {.name = "bzpopmax",
     .id = CommandId::kBzpopmax,
     .run = run_bzpop,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking, CommandFlag::kFast},
     .keys = key_range(1, -2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Pops the member with the highest score. Blocks until a member is available.",
     .syntax = "key [key ...] timeout"},
    {.name = "bzpopmin",
     .id = CommandId::kBzpopmin,
     .run = run_bzpop,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking, CommandFlag::kFast},
     .keys = key_range(1, -2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Pops the member with the lowest score. Blocks until a member is available.",
     .syntax = "key [key ...] timeout"},
    {.name = "zmpop",
     .run = run_zmpop,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}, 1),
     .since = "7.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Pops members from the first non-empty sorted set.",
     .syntax = "numkeys key [key ...] <MIN | MAX> [COUNT count]"},
    {.name = "zdiff",
     .id = CommandId::kZdiff,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "6.2.0",
     .complexity =
         {"O(N*K log M) for K keys, of which the first has N members and the largest has M",
          Growth::kSends},
     .summary = "Returns the difference between the first sorted set and the others.",
     .syntax = "numkeys key [key ...] [WITHSCORES]"},
    {.name = "zdiffstore",
     .id = CommandId::kZdiffstore,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kOw, KeyFlag::kUpdate},
              .rest = {KeyFlag::kRo, KeyFlag::kAccess},
              .count_at = 2},
     .since = "6.2.0",
     .complexity =
         {"O(N*K log M) for K keys, of which the first has N members and the largest has M",
          Growth::kWrites},
     .summary = "Stores the difference between the first sorted set and the others.",
     .syntax = "destination numkeys key [key ...]"},
    {.name = "zinter",
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "6.2.0",
     .complexity = {"O(N M + N log N) for M keys, the smallest of which has N members",
                    Growth::kSends},
     .summary = "Returns the intersection of sorted sets.",
     .syntax = "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | "
               "COUNT>] "
               "[WITHSCORES]"},
    {.name = "zintercard",
     .id = CommandId::kZintercard,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "7.0.0",
     .complexity = {"O(N M + N log N) for M keys, the smallest of which has N members",
                    Growth::kSends},
     .summary = "Returns the number of members in the intersection of sorted sets.",
     .syntax = "numkeys key [key ...] [LIMIT limit]"},
    {.name = "zinterstore",
     .id = CommandId::kZinterstore,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kOw, KeyFlag::kUpdate},
              .rest = {KeyFlag::kRo, KeyFlag::kAccess},
              .count_at = 2},
     .since = "2.0.0",
     .complexity = {"O(N M + N log N) for M keys, the smallest of which has N members",
                    Growth::kWrites},
     .summary = "Stores the intersection of sorted sets.",
     .syntax = "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | "
               "MIN | MAX | COUNT>]"},
    {.name = "zrangestore",
     .id = CommandId::kZrangestore,
     .run = run_async<zrangestore>,
     .on_key = read_range_to_store,
     .waits_for_all = true,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element stored, where N is the size of the collection",
     .summary = "Stores a range of members in another key.",
     .syntax = "destination source min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]"},
    {.name = "zunion",
     .id = CommandId::kZunion,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "6.2.0",
     .complexity = {"O(N log N) in the number of members of all keys", Growth::kSends},
     .summary = "Returns the union of sorted sets.",
     .syntax = "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX | "
               "COUNT>] "
               "[WITHSCORES]"},
    {.name = "zunionstore",
     .id = CommandId::kZunionstore,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kOw, KeyFlag::kUpdate},
              .rest = {KeyFlag::kRo, KeyFlag::kAccess},
              .count_at = 2},
     .since = "2.0.0",
     .complexity = {"O(N log N) in the number of members of all keys", Growth::kWrites},
     .summary = "Stores the union of sorted sets.",
     .syntax = "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | "
               "MIN | MAX | COUNT>]"},

};

}  // namespace

std::span<const CommandSpec> sorted_sets_commands() {
  return kSortedSetsCommands;
}

}  // namespace kindred::commands

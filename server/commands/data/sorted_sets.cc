#include <optional>
#include <string>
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

struct AddOptions {
  uint64_t flags = 0;
  size_t first = 2;  // The argument index of the first score.
};

std::optional<AddOptions> add_options(KeyCall& call) {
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

/// Executes ZADD or ZINCRBY, whose pairs of a score and a member start at argument `first`.
void add_scored_members(KeyCall& call, size_t first, uint64_t flags) {
  std::vector<types::ScoredMember> members;
  for (size_t i = first; i < call.arg_count(); i += 2) {
    const auto score = resp::parse_double(call.arg(i));
    if (!score) {
      return call.error(error_text::kNotAFloat);
    }
    members.push_back({call.arg(i + 1), *score});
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
  if (const auto options = add_options(call)) {
    add_scored_members(call, options->first, options->flags);
  }
}

void zincrby(KeyCall& call) {
  add_scored_members(call, 2, types::score_flag::kIncrement);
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

/// Parses a score bound such as "(1.5" or "-inf". Returns false if it is not a number.
bool read_score_bound(std::string_view text, double* score, bool* is_open) {
  *is_open = !text.empty() && text.front() == '(';
  const auto number = resp::parse_double(text.substr(*is_open ? 1 : 0));
  *score = number.value_or(0);
  return number.has_value();
}

bool read_name_bound(std::string_view text, types::SortedRange::NameBound* bound) {
  if (text == "-" || text == "+") {
    bound->is_lowest = text == "-";
    bound->is_highest = text == "+";
    return true;
  }
  if (text.empty() || (text.front() != '[' && text.front() != '(')) {
    return false;
  }
  bound->is_open = text.front() == '(';
  bound->name = text.substr(1);
  return true;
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

/// Parses the range bounds in arguments `low` and `high`. On failure, writes an error reply and
/// returns false.
bool read_bounds(KeyCall& call, size_t low, size_t high, types::SortedRange* range) {
  switch (range->by) {
    case types::SortedRange::By::kRank: {
      const auto first = integer_argument(call, low);
      const auto last = first ? integer_argument(call, high) : std::nullopt;
      range->first = first.value_or(0);
      range->last = last.value_or(0);
      return last.has_value();
    }
    case types::SortedRange::By::kScore:
      if (!read_score_bound(call.arg(low), &range->low, &range->is_low_open) ||
          !read_score_bound(call.arg(high), &range->high, &range->is_high_open)) {
        call.error("ERR min or max is not a float");
        return false;
      }
      return true;
    case types::SortedRange::By::kName:
      if (!read_name_bound(call.arg(low), &range->from) ||
          !read_name_bound(call.arg(high), &range->to)) {
        call.error("ERR min or max not valid string range item");
        return false;
      }
      return true;
  }
  return false;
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
  for (size_t i = key_index + 3; i < call.arg_count(); ++i) {
    const std::string_view word = call.arg(i);
    const bool takes_kind = is_general(id) && range.by == types::SortedRange::By::kRank;
    if (id != CommandId::kZrangestore && is_word(word, "withscores")) {
      options.with_scores = true;
    } else if (is_word(word, "limit") && i + 2 < call.arg_count()) {
      const auto skipped = integer_argument(call, i + 1);
      const auto count = skipped ? integer_argument(call, i + 2) : std::nullopt;
      if (!count) {
        return std::nullopt;
      }
      range.skipped = *skipped;
      range.count = *count;
      i += 2;
    } else if (is_general(id) && !range.is_reversed && is_word(word, "rev")) {
      range.is_reversed = true;
    } else if (takes_kind && is_word(word, "bylex")) {
      range.by = types::SortedRange::By::kName;
    } else if (takes_kind && is_word(word, "byscore")) {
      range.by = types::SortedRange::By::kScore;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  if (range.count != -1 && range.by == types::SortedRange::By::kRank) {
    return reject_arguments(
        call,
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (options.with_scores && range.by == types::SortedRange::By::kName) {
    return reject_arguments(call,
                            "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  size_t low = key_index + 1;
  size_t high = key_index + 2;
  if (range.is_reversed && range.by != types::SortedRange::By::kRank) {
    std::swap(low, high);  // A reversed range gives the upper bound first.
  }
  return read_bounds(call, low, high, &range) ? std::optional(options) : std::nullopt;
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
  if (!read_bounds(call, 2, 3, &range)) {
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
  if (call.arg_count() > 3) {
    return call.error(error_text::kSyntax);
  }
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

bool is_union(CommandId id) {
  return id == CommandId::kZunion || id == CommandId::kZunionstore;
}

bool is_difference(CommandId id) {
  return id == CommandId::kZdiff || id == CommandId::kZdiffstore;
}

/// Parses the options that follow the keys. On failure, writes an error reply and returns false.
bool parse_combine_options(Call& call, size_t index, CombineOptions* options) {
  const CommandId id = call.spec().id;
  const bool stores = call.spec().has(CommandFlag::kWrite);
  for (size_t i = index; i < call.arg_count(); ++i) {
    const size_t left = call.arg_count() - i - 1;
    if (!is_difference(id) && id != CommandId::kZintercard && left >= options->count &&
        is_word(call.arg(i), "weights")) {
      options->weights.clear();
      for (size_t key = 0; key < options->count; ++key) {
        const auto weight = resp::parse_double(call.arg(++i));
        if (!weight) {
          call.error("ERR weight value is not a float");
          return false;
        }
        options->weights.push_back(*weight);
      }
    } else if (!is_difference(id) && id != CommandId::kZintercard && left >= 1 &&
               is_word(call.arg(i), "aggregate")) {
      const std::string_view how = call.arg(++i);
      if (!is_word(how, "sum") && !is_word(how, "min") && !is_word(how, "max") &&
          !is_word(how, "count")) {
        call.error(error_text::kSyntax);
        return false;
      }
      options->aggregate = is_word(how, "sum")   ? Aggregate::kSum
                           : is_word(how, "min") ? Aggregate::kMin
                           : is_word(how, "max") ? Aggregate::kMax
                                                 : Aggregate::kCount;
    } else if (!stores && id != CommandId::kZintercard && is_word(call.arg(i), "withscores")) {
      options->with_scores = true;
    } else if (id == CommandId::kZintercard && left >= 1 && is_word(call.arg(i), "limit")) {
      const auto limit = resp::parse_int64(call.arg(++i));
      if (!limit || *limit < 0) {
        call.error("ERR LIMIT can't be negative");
        return false;
      }
      options->limit = *limit == 0 ? options->limit : static_cast<size_t>(*limit);
    } else {
      call.error(error_text::kSyntax);
      return false;
    }
  }
  return true;
}

std::optional<CombineOptions> combine_options(Call& call) {
  const size_t count_at = call.spec().has(CommandFlag::kWrite) ? 2 : 1;
  const auto count = integer_argument(call, count_at);
  if (!count) {
    return std::nullopt;
  }
  if (*count < 1) {
    return reject_arguments(call, "ERR at least 1 input key is needed for '" +
                                      std::string(call.spec().name) + "' command");
  }
  const CommandId id = call.spec().id;
  CombineOptions options{.type = kTypeSortedSet, .only_counts = id == CommandId::kZintercard};
  options.operation = is_union(id)        ? SetOperation::kUnion
                      : is_difference(id) ? SetOperation::kDifference
                                          : SetOperation::kIntersection;
  options.first = count_at + 1;
  options.count = static_cast<size_t>(*count);
  if (options.count > call.arg_count() - options.first) {
    return reject_arguments(call, error_text::kSyntax);
  }
  return parse_combine_options(call, options.first + options.count, &options)
             ? std::optional(options)
             : std::nullopt;
}

void run_combine(Call& call) {
  if (auto options = combine_options(call); options) {
    combine_keys(call, std::move(*options));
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

#include "server/commands/data/scores.h"

#include <utility>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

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

}  // namespace

void write_members(const std::vector<std::string_view>& items, Scores scores,
                   resp::ReplyWriter& reply) {
  const bool in_pairs = scores == Scores::kInPairs && reply.version() == resp::RespVersion::kResp3;
  const size_t members = items.size() / 2;
  reply.array(scores == Scores::kNone || in_pairs ? members : 2 * members);
  for (size_t i = 0; i < 2 * members; i += 2) {
    if (in_pairs) {
      reply.array(2);
    }
    reply.bulk(items[i]);
    if (scores != Scores::kNone) {
      reply.number(types::score_of(items[i + 1]));
    }
  }
}

void format_members(Call& call, Outcome& outcome, Scores scores) {
  format_outcome(call, outcome, [scores](const Outcome& found, resp::ReplyWriter& reply) {
    write_members(items_of(found), scores, reply);
  });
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

bool read_bounds(Call& call, size_t low, size_t high, types::SortedRange* range) {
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

std::optional<RangeOptions> range_options(Call& call, size_t key_index) {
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

}  // namespace kindred::commands

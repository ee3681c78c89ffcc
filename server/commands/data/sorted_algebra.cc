#include <memory>
#include <optional>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/store_collection.h"
#include "server/commands/data/combine_keys.h"
#include "server/commands/data/scores.h"

// Implements sorted set union, intersection and difference, and ZRANGESTORE.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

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

/// Implements ZRANGESTORE.
class StoreRange final : public StoreCollection {
 public:
  explicit StoreRange(const types::SortedRange& range) : range_(types::encode_range(range)) {}

 private:
  void begin(Call& call) override {
    types::ElementRequest request{.what = What::kRange, .type = kTypeSortedSet};
    request.arguments = {range_};
    submit_or_fail(call, request_operation(key_argument(call, 2), request, &bytes_),
                   [this](Call& later, Outcome& outcome) {
                     store(later, 1, kTypeSortedSet, outcome.value.size(),
                           [items = outcome.value] { return items; });
                   });
  }

  std::string range_;
};

void run_zrangestore(Call& call) {
  if (const auto options = range_options(call, 2); options) {
    call.start(std::make_unique<StoreRange>(options->range));
  }
}

constexpr CommandSpec kSortedAlgebraCommands[] = {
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
     .run = run_zrangestore,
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

std::span<const CommandSpec> sorted_algebra_commands() {
  return kSortedAlgebraCommands;
}

}  // namespace kindred::commands

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>
#include <map>
#include <memory>
#include <numeric>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/command/keyspace_events.h"
#include "protocol/resp/number.h"
#include "replication/types/string/string_read.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/stages.h"
#include "server/commands/common/store_collection.h"
#include "server/commands/data/scores.h"

// Implements sorted set union, intersection and difference, and ZRANGESTORE.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// The parsed arguments of ZUNION, ZINTER, ZDIFF and their variants.
struct CombineOptions {
  enum class Aggregate : uint8_t { kSum, kMin, kMax };
  size_t first = 0;  // The argument index of the first key.
  size_t count = 0;
  std::vector<double> weights;
  Aggregate aggregate = Aggregate::kSum;
  bool with_scores = false;
  size_t limit = std::numeric_limits<size_t>::max();
};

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
      if (!is_word(how, "sum") && !is_word(how, "min") && !is_word(how, "max")) {
        call.error(error_text::kSyntax);
        return false;
      }
      options->aggregate = is_word(how, "sum")   ? CombineOptions::Aggregate::kSum
                           : is_word(how, "min") ? CombineOptions::Aggregate::kMin
                                                 : CombineOptions::Aggregate::kMax;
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
  CombineOptions options;
  options.first = count_at + 1;
  options.count = static_cast<size_t>(*count);
  if (options.count > call.arg_count() - options.first) {
    return reject_arguments(call, error_text::kSyntax);
  }
  return parse_combine_options(call, options.first + options.count, &options)
             ? std::optional(options)
             : std::nullopt;
}

/// Combines the keys a few at a time, and returns or stores the result. Members of plain sets have
/// a score of 1. Smaller keys are combined first, as in Redis, because the order affects
/// floating-point rounding.
class CombineSorted final : public StoreCollection {
 public:
  explicit CombineSorted(CombineOptions options) : options_(std::move(options)) {}

 private:
  using Members = std::map<std::string, double>;
  static constexpr size_t kBatchSize = 8;
  static constexpr size_t kLargeSize = 256;
  /// If a key is this many times larger than the result so far, looking up individual members is
  /// cheaper than reading the whole key.
  static constexpr size_t kByNameRatio = 4;

  void begin(Call& call) override {
    is_union_ = is_union(call.spec().id);
    order_.resize(options_.count);
    std::iota(order_.begin(), order_.end(), 0);
    query_ = types::encode_string_query({.what = types::StringQuery::What::kContents});
    // measure() reads each key an extra time. Skip it if keymiss notifications are enabled, because
    // a missing key would be reported twice.
    const bool reports_misses = (call.hub().settings().notify_events & event_class::kKeyMiss) != 0;
    const bool may_skip =
        !reports_misses && !is_union_ && options_.count > 1 && options_.count <= kBatchSize;
    may_skip ? measure(call) : read_next_batch(call);
  }

  Operation sorted_set_operation(Call& call, size_t position, types::ElementRequest request,
                                 std::string* bytes) {
    request.type = kTypeSortedSet;
    return request_operation(key_argument(call, options_.first + key_at(position)), request, bytes);
  }

  /// Fetches the size of each key, so that a small key can be read first and its members looked up
  /// in a large one. A key that is not a sorted set gets size 0, and any error is reported
  /// later.
  void measure(Call& call) {
    std::array<std::string, kBatchSize> bytes;
    std::vector<Operation> counts;
    counts.reserve(options_.count);
    for (size_t i = 0; i < options_.count; ++i) {
      counts.push_back(sorted_set_operation(call, i, {.what = What::kCount}, &bytes[i]));
    }
    submit_all(call, counts, [this](Call& later, std::vector<Outcome>& outcomes) {
      for (const Outcome& size : outcomes) {
        const bool is_counted = size.code == OutcomeCode::kOk && size.is_answered;
        sizes_.push_back(is_counted ? static_cast<size_t>(size.integer) : 0);
      }
      if (std::ranges::max(sizes_) < kLargeSize) {
        sizes_.clear();
      } else if (!is_difference(later.spec().id)) {
        std::ranges::stable_sort(order_, {}, [this](size_t key) { return sizes_[key]; });
      }
      read_next_batch(later);
    });
  }

  /// Returns the index, among the command's input keys, of the key that is read at position
  /// `position`. The two differ because smaller keys are read first.
  size_t key_at(size_t position) const { return order_[position]; }
  bool is_read_by_member(size_t position) const {
    return !sizes_.empty() && position > 0 &&
           sizes_[key_at(position)] > members_.size() * kByNameRatio;
  }

  Operation read_at(Call& call, size_t position, std::string* bytes) {
    if (is_read_by_member(position)) {
      types::ElementRequest find{.what = What::kFind};
      for (const auto& member : members_) {
        find.arguments.emplace_back(member.first);
      }
      return sorted_set_operation(call, position, std::move(find), bytes);
    }
    Operation read = operation(call, OpKind::kRead, options_.first + key_at(position));
    read.flags = op_flag::kWantAnswer;
    read.value = Value::borrowed(query_);
    return read;
  }

  void read_next_batch(Call& call) {
    const size_t batch_size = sizes_.empty() ? kBatchSize : 1;
    std::string bytes;
    std::vector<Operation> reads;
    for (size_t i = taken_; i < options_.count && reads.size() < batch_size; ++i) {
      reads.push_back(read_at(call, i, &bytes));
    }
    submit_all(call, reads, [this](Call& later, std::vector<Outcome>& outcomes) {
      if (any_failed(later, outcomes, false)) {
        return;
      }
      const size_t first = taken_;
      if (outcomes.size() > 1 && !is_difference(later.spec().id)) {
        put_smallest_first(outcomes);
      }
      for (size_t i = 0; i < outcomes.size(); ++i) {
        const Outcome& outcome = outcomes[outcomes.size() > 1 ? key_at(taken_) - first : 0];
        if (is_read_by_member(taken_)) {
          take(later.spec().id, members_found(outcome));
        } else if (!outcome.has_value || outcome.integer == kTypeSet ||
                   outcome.integer == kTypeSortedSet) {
          take(later.spec().id, all_members(outcome));
        } else {
          return later.error(error_text::kWrongType);
        }
      }
      if (taken_ < options_.count) {
        read_next_batch(later);
      } else {
        finish(later);
      }
    });
  }

  /// Reorders the keys that were just read, so that the smallest is combined first. `reads` holds
  /// their contents in the order in which the command names them.
  void put_smallest_first(std::span<const Outcome> reads) {
    std::vector<size_t> sizes;
    for (const Outcome& read : reads) {
      const size_t items = read.has_value ? types::ItemReader(read.value.bytes()).count() : 0;
      sizes.push_back(read.integer == kTypeSortedSet ? items / 2 : items);
    }
    std::ranges::stable_sort(std::span(order_).subspan(taken_, reads.size()), {},
                             [&](size_t key) { return sizes[key - taken_]; });
  }

  /// Multiplies a score by the current key's WEIGHTS factor. Infinity times 0 is NaN. As in Redis,
  /// a union replaces that NaN with 0 for every key, while an intersection does so only for its
  /// first key.
  double weighted(double score) const {
    const double weight = options_.weights.empty() ? 1 : options_.weights[key_at(taken_)];
    return std::isnan(score * weight) && (taken_ == 0 || is_union_) ? 0 : score * weight;
  }

  double aggregated(double a, double b) const {
    switch (options_.aggregate) {
      case CombineOptions::Aggregate::kMin:
        return std::min(a, b);
      case CombineOptions::Aggregate::kMax:
        return std::max(a, b);
      case CombineOptions::Aggregate::kSum:
        break;
    }
    return std::isnan(a + b) ? 0 : a + b;  // As in Redis, +inf plus -inf is 0.
  }

  Members members_found(const Outcome& outcome) const {
    types::ItemReader scores(outcome.value.bytes());
    Members found;
    if (scores.count() == members_.size()) {
      for (const auto& member : members_) {
        if (const auto score = scores.next()) {
          found.emplace(member.first, weighted(types::score_of(*score)));
        }
      }
    }
    return found;
  }

  Members all_members(const Outcome& outcome) const {
    const std::vector<std::string_view> items = items_of(outcome);
    const bool has_scores = outcome.integer == kTypeSortedSet;
    Members next;
    for (size_t i = 0; i < items.size(); i += has_scores ? 2 : 1) {
      next.emplace(items[i], weighted(has_scores ? types::score_of(items[i + 1]) : 1));
    }
    return next;
  }

  void take(CommandId id, Members next) {
    if (taken_ == 0) {
      members_ = std::move(next);
    } else if (is_difference(id)) {
      std::erase_if(members_, [&](const auto& member) { return next.contains(member.first); });
    } else if (is_union_) {
      for (const auto& [name, score] : next) {
        const auto [position, is_new] = members_.try_emplace(name, score);
        position->second = is_new ? score : aggregated(position->second, score);
      }
    } else {
      for (auto member = members_.begin(); member != members_.end();) {
        const auto other = next.find(member->first);
        if (other == next.end()) {
          member = members_.erase(member);
        } else {
          member->second = aggregated(member->second, other->second);
          ++member;
        }
      }
    }
    ++taken_;
  }

  void finish(Call& call) {
    if (call.spec().id == CommandId::kZintercard) {
      return call.reply().integer(static_cast<int64_t>(std::min(members_.size(), options_.limit)));
    }
    std::vector<std::pair<double, std::string_view>> sorted;
    sorted.reserve(members_.size());
    for (const auto& [name, score] : members_) {
      sorted.emplace_back(score, name);
    }
    std::sort(sorted.begin(), sorted.end());
    std::vector<std::string> scores;
    scores.reserve(sorted.size());
    for (const auto& [score, name] : sorted) {
      scores.push_back(types::score_bytes(score));
      // score_bytes() turns -0 into 0 for storage. Restore the sign if the score goes into a reply
      // instead.
      if (score == 0 && !call.spec().has(CommandFlag::kWrite)) {
        std::memcpy(scores.back().data(), &score, sizeof score);
      }
    }
    std::vector<std::string_view> items;
    for (size_t i = 0; i < sorted.size(); ++i) {
      items.push_back(sorted[i].second);
      items.push_back(scores[i]);
    }
    if (call.spec().has(CommandFlag::kWrite)) {
      store(call, 1, kTypeSortedSet, std::move(items));
    } else {
      write_members(items, options_.with_scores ? Scores::kInPairs : Scores::kNone, call.reply());
    }
  }

  CombineOptions options_;
  std::string query_;
  std::vector<size_t> sizes_;  // The size of each key, or empty if all keys are read in full.
  std::vector<size_t> order_;  // The order in which the keys are combined.
  bool is_union_ = false;
  size_t taken_ = 0;
  Members members_;
};

void run_combine(Call& call) {
  if (auto options = combine_options(call); options) {
    call.start(std::make_unique<CombineSorted>(std::move(*options)));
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
                     found_ = std::move(outcome);
                     store(later, 1, kTypeSortedSet, items_of(found_));
                   });
  }

  std::string range_;
  Outcome found_;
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
     .complexity = "O(N log N) in the number of members of all keys",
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
     .complexity = "O(N log N) in the number of members of all keys",
     .summary = "Stores the difference between the first sorted set and the others.",
     .syntax = "destination numkeys key [key ...]"},
    {.name = "zinter",
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "6.2.0",
     .complexity = "O(N log N) in the number of members of all keys",
     .summary = "Returns the intersection of sorted sets.",
     .syntax = "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] "
               "[WITHSCORES]"},
    {.name = "zintercard",
     .id = CommandId::kZintercard,
     .run = run_combine,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "7.0.0",
     .complexity = "O(N log N) in the number of members of all keys",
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
     .complexity = "O(N log N) in the number of members of all keys",
     .summary = "Stores the intersection of sorted sets.",
     .syntax = "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | "
               "MIN | MAX>]"},
    {.name = "zrangestore",
     .id = CommandId::kZrangestore,
     .run = run_zrangestore,
     .waits_for_all = true,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(N log N) in the number of members",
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
     .complexity = "O(N log N) in the number of members of all keys",
     .summary = "Returns the union of sorted sets.",
     .syntax = "numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | MIN | MAX>] "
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
     .complexity = "O(N log N) in the number of members of all keys",
     .summary = "Stores the union of sorted sets.",
     .syntax = "destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE <SUM | "
               "MIN | MAX>]"},

};

}  // namespace

std::span<const CommandSpec> sorted_algebra_commands() {
  return kSortedAlgebraCommands;
}

}  // namespace kindred::commands

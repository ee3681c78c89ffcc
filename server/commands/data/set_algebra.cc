#include <algorithm>
#include <iterator>
#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/store_collection.h"

// Implements set union, intersection and difference.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;
using Members = std::vector<std::string>;  // Sorted and without duplicates.

/// Combines the result so far with the next set.
Members combine(CommandId id, const Members& before, const Members& next) {
  Members result;
  const auto into = std::back_inserter(result);
  switch (id) {
    case CommandId::kSunion:
    case CommandId::kSunionstore:
      std::set_union(before.begin(), before.end(), next.begin(), next.end(), into);
      break;
    case CommandId::kSdiff:
    case CommandId::kSdiffstore:
      std::set_difference(before.begin(), before.end(), next.begin(), next.end(), into);
      break;
    default:
      std::set_intersection(before.begin(), before.end(), next.begin(), next.end(), into);
  }
  return result;
}

bool stores(CommandId id) {
  return id == CommandId::kSinterstore || id == CommandId::kSunionstore ||
         id == CommandId::kSdiffstore;
}

/// Combines the `count` sets starting at argument `first`, and returns or stores the result. It
/// reads only a few sets at a time to limit memory use.
class CombineSets final : public StoreCollection {
 public:
  CombineSets(size_t first, size_t count, size_t limit)
      : next_(first), end_(first + count), limit_(limit) {}

 private:
  static constexpr size_t kBatchSize = 8;

  void begin(Call& call) override {
    types::ElementRequest request{.what = What::kAll, .type = kTypeSet};
    read_next_batch(call, request_operation(KeyRef{}, request, &bytes_));
  }

  void read_next_batch(Call& call, const Operation& read) {
    std::vector<Operation> reads;
    for (; next_ < end_ && reads.size() < kBatchSize; ++next_) {
      reads.push_back(read);
      reads.back().key = key_argument(call, next_);
    }
    submit_all(call, reads, [this, read](Call& later, std::vector<Outcome>& outcomes) {
      if (any_failed(later, outcomes, false)) {
        return;
      }
      for (Outcome& outcome : outcomes) {
        take(later, outcome);
      }
      if (next_ < end_) {
        read_next_batch(later, read);
      } else {
        finish(later);
      }
    });
  }

  void take(Call& call, Outcome& outcome) {
    const std::vector<std::string_view> items = items_of(outcome);
    Members members(items.begin(), items.end());
    outcome = Outcome{};
    std::sort(members.begin(), members.end());
    result_ = has_any_ ? combine(call.spec().id, result_, members) : std::move(members);
    has_any_ = true;
  }

  void finish(Call& call) {
    const CommandId id = call.spec().id;
    if (stores(id)) {
      store(call, 1, kTypeSet, {result_.begin(), result_.end()});
    } else if (id == CommandId::kSintercard) {
      call.reply().integer(static_cast<int64_t>(std::min(result_.size(), limit_)));
    } else {
      call.reply().set(result_.size());
      for (const std::string& member : result_) {
        call.reply().bulk(member);
      }
    }
  }

  size_t next_;
  size_t end_;
  size_t limit_;
  Members result_;
  bool has_any_ = false;
};

constexpr size_t kNoLimit = std::numeric_limits<size_t>::max();

void run_algebra(Call& call) {
  const size_t first = stores(call.spec().id) ? 2 : 1;
  call.start(std::make_unique<CombineSets>(first, call.arg_count() - first, kNoLimit));
}

void run_sintercard(Call& call) {
  const auto keys = resp::parse_int64(call.arg(1));
  if (!keys || *keys <= 0) {
    return call.error("ERR numkeys should be greater than 0");
  }
  const auto count = static_cast<size_t>(*keys);
  if (count > call.arg_count() - 2) {
    return call.error("ERR Number of keys can't be greater than number of args");
  }
  size_t limit = kNoLimit;
  for (size_t i = 2 + count; i < call.arg_count(); i += 2) {
    if (!is_word(call.arg(i), "limit") || i + 1 == call.arg_count()) {
      return call.error(error_text::kSyntax);
    }
    const auto given = resp::parse_int64(call.arg(i + 1));
    if (!given || *given < 0) {
      return call.error("ERR LIMIT can't be negative");
    }
    limit = *given == 0 ? kNoLimit : static_cast<size_t>(*given);
  }
  call.start(std::make_unique<CombineSets>(2, count, limit));
}

constexpr CommandSpec kSetAlgebraCommands[] = {
    {.name = "sdiff",
     .id = CommandId::kSdiff,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Returns the difference between the first set and the others.",
     .syntax = "key [key ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "sdiffstore",
     .id = CommandId::kSdiffstore,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, -1, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Stores the difference between the first set and the others.",
     .syntax = "destination key [key ...]"},
    {.name = "sinter",
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Returns the intersection of sets.",
     .syntax = "key [key ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "sintercard",
     .id = CommandId::kSintercard,
     .run = run_sintercard,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = counted_keys({KeyFlag::kRo, KeyFlag::kAccess}, 1),
     .since = "7.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Returns the number of members in the intersection of sets.",
     .syntax = "numkeys key [key ...] [LIMIT limit]"},
    {.name = "sinterstore",
     .id = CommandId::kSinterstore,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, -1, {KeyFlag::kRw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Stores the intersection of sets.",
     .syntax = "destination key [key ...]"},
    {.name = "sunion",
     .id = CommandId::kSunion,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Returns the union of sets.",
     .syntax = "key [key ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "sunionstore",
     .id = CommandId::kSunionstore,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, -1, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(N) in the number of members of all sets",
     .summary = "Stores the union of sets.",
     .syntax = "destination key [key ...]"},
};

}  // namespace

std::span<const CommandSpec> set_algebra_commands() {
  return kSetAlgebraCommands;
}

}  // namespace kindred::commands

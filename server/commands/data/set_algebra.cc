
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/options.h"
#include "server/commands/data/combine_keys.h"

// Implements set union, intersection and difference.

namespace kindred::commands {

namespace {

void run_algebra(Call& call) {
  const CommandId id = call.spec().id;
  const size_t first = call.spec().has(CommandFlag::kWrite) ? 2 : 1;
  CombineOptions options{.first = first, .count = call.arg_count() - first};
  if (id == CommandId::kSunion || id == CommandId::kSunionstore) {
    options.operation = SetOperation::kUnion;
  } else if (id == CommandId::kSdiff || id == CommandId::kSdiffstore) {
    options.operation = SetOperation::kDifference;
  }
  combine_keys(call, std::move(options));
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
  size_t limit = SIZE_MAX;
  for (size_t i = 2 + count; i < call.arg_count(); i += 2) {
    if (!is_word(call.arg(i), "limit") || i + 1 == call.arg_count()) {
      return call.error(error_text::kSyntax);
    }
    const auto given = resp::parse_int64(call.arg(i + 1));
    if (!given || *given < 0) {
      return call.error("ERR LIMIT can't be negative");
    }
    limit = *given == 0 ? SIZE_MAX : static_cast<size_t>(*given);
  }
  combine_keys(call, {.first = 2, .count = count, .only_counts = true, .limit = limit});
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
     .complexity =
         {"O(N*K log M) for K keys, of which the first has N members and the largest has M",
          Growth::kSends},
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
     .complexity =
         {"O(N*K log M) for K keys, of which the first has N members and the largest has M",
          Growth::kWrites},
     .summary = "Stores the difference between the first set and the others.",
     .syntax = "destination key [key ...]"},
    {.name = "sinter",
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, -1, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N M) for M keys, the smallest of which has N members", Growth::kSends},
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
     .complexity = {"O(N M) for M keys, the smallest of which has N members", Growth::kSends},
     .summary = "Returns the number of members in the intersection of sets.",
     .syntax = "numkeys key [key ...] [LIMIT limit]"},
    {.name = "sinterstore",
     .id = CommandId::kSinterstore,
     .run = run_algebra,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, -1, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N M) for M keys, the smallest of which has N members", Growth::kWrites},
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
     .complexity = {"O(N log N) in the number of members of all keys", Growth::kSends},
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
     .complexity = {"O(N log N) in the number of members of all keys", Growth::kWrites},
     .summary = "Stores the union of sets.",
     .syntax = "destination key [key ...]"},
};

}  // namespace

std::span<const CommandSpec> set_algebra_commands() {
  return kSetAlgebraCommands;
}

}  // namespace kindred::commands

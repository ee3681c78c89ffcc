#include <array>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/async.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/combine_keys.h"

namespace kindred::commands {
namespace {

void sadd(KeyCall& call) {
  std::vector<types::Element> members;
  members.reserve(call.arg_count() - 2);
  for (const std::string_view name : call.args().subspan(2)) {
    members.push_back({name, {}});
  }
  // Existing members are written too, so that the addition wins over a concurrent removal.
  const size_t added = types::NamedElements(call.key(), kTypeSet).put(members);
  call.notify("sadd", added > 0);
  call.reply().integer(static_cast<int64_t>(added));
}

void srem(KeyCall& call) {
  remove_elements(call, kTypeSet, "srem");
}

void smembers(KeyCall& call) {
  types::NamedElements(call.key(), kTypeSet).visit(ElementReply(call, kNameSet));
}

void sismember(KeyCall& call) {
  call.reply().integer(types::NamedElements(call.key(), kTypeSet).value_size(call.arg(2)) ? 1 : 0);
}

void smismember(KeyCall& call) {
  reply_for_each(call, kTypeSet, call.args().subspan(2),
                 [&](auto found) { call.reply().integer(found ? 1 : 0); });
}

void spop(KeyCall& call) {
  if (const auto count = pop_count_argument(call)) {
    ElementReply reply(call, call.arg_count() == 2 ? kOneName : kNameSet);
    call.notify("spop",
                types::NamedElements(call.key(), kTypeSet).take_random(*count, call.seed(), reply));
  }
}

void srandmember(KeyCall& call) {
  call.arg_count() > 3 ? call.error(error_text::kSyntax) : pick_elements(call, kTypeSet, {});
}

void sscan(KeyCall& call) {
  scan_elements(call, kTypeSet);
}

/// SMOVE runs atomically at a leader. It adds the member to the destination first, because only
/// that step can fail. A failed SMOVE thus leaves the source unchanged.
Async<> smove(Call& call) {
  const auto on_member = [&call](std::string_view command, size_t key_index) {
    return command_operation(call, call.key(key_index), command, call.arg(3));
  };
  const std::array reads = {on_member("sismember", 1), on_member("sismember", 2)};
  const std::vector<Outcome> found = co_await execute_all(call, reads);
  if (found[0].code == OutcomeCode::kOk && found_sibling(found[0], call.now_ms()) == nullptr) {
    // Redis does not check the destination's type if the source is missing.
    co_return call.reply().integer(0);
  }
  if (any_failed(call, found)) {
    co_return;
  }
  const bool is_member = integer_reply(found[0]) == 1;
  if (!is_member || call.arg(1) == call.arg(2)) {
    co_return call.reply().integer(is_member ? 1 : 0);
  }
  if (integer_reply(found[1]) == 0) {
    const Outcome added = co_await execute(call, on_member("sadd", 2));
    if (call.failed(added)) {
      co_return;
    }
  }
  const Outcome removed = co_await execute(call, on_member("srem", 1));
  if (!failed_midway(call, removed)) {
    call.reply().integer(1);
  }
}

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
  CombineOptions options{.first = 2, .only_counts = true};
  ArgumentReader args(call, 1);
  options.count = args.integer_at_least(1, "ERR numkeys should be greater than 0");
  args.require(options.count <= args.left(),
               "ERR Number of keys can't be greater than number of args");
  for (args.next(options.count); args.has_more();) {
    args.require(args.take("limit", 1));
    const int64_t limit = args.integer_at_least(0, "ERR LIMIT can't be negative");
    options.limit = limit == 0 ? SIZE_MAX : static_cast<size_t>(limit);
  }
  if (!args.failed()) {
    combine_keys(call, std::move(options));
  }
}

constexpr CommandSpec kSetsCommands[] = {
    {.name = "sadd",
     .id = CommandId::kSadd,
     .on_key = sadd,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a set and returns how many are new.",
     .syntax = "key member [member ...]"},
    {.name = "scard",
     .on_key = count_elements<kTypeSet>,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many members a set has.",
     .syntax = "key"},
    {.name = "sismember",
     .on_key = sismember,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns whether a set has a member.",
     .syntax = "key member"},
    {.name = "smembers",
     .on_key = smembers,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all members of a set.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "smismember",
     .on_key = smismember,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Checks whether each of several members is in a set.",
     .syntax = "key member [member ...]"},
    {.name = "smove",
     .run = run_async<smove>,
     .waits_for_all = true,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Moves a member to another set.",
     .syntax = "source destination member"},
    {.name = "spop",
     .id = CommandId::kSpop,
     .on_key = spop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns random members of a set.",
     .syntax = "key [count]",
     .tips = "nondeterministic_output"},
    {.name = "srandmember",
     .on_key = srandmember,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns members chosen at random.",
     .syntax = "key [count]",
     .tips = "nondeterministic_output"},
    {.name = "srem",
     .id = CommandId::kSrem,
     .on_key = srem,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes members from a set and returns the number removed.",
     .syntax = "key member [member ...]"},
    {.name = "sscan",
     .on_key = sscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the members of a set.",
     .syntax = "key cursor [MATCH pattern] [COUNT count]",
     .tips = "nondeterministic_output"},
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

std::span<const CommandSpec> sets_commands() {
  return kSetsCommands;
}

}  // namespace kindred::commands

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/list/list.h"
#include "server/commands/common/async.h"
#include "server/commands/common/blocking_call.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {
namespace {

using types::List;
using types::ListEnd;
using ListEvent = session::CommandEvent;

void push(KeyCall& call) {
  const CommandId id = call.spec().id;
  const bool is_at_first = id == CommandId::kLpush || id == CommandId::kLpushx;
  const size_t length =
      List(call.key())
          .push(is_at_first ? ListEnd::kFirst : ListEnd::kLast, call.args().subspan(2),
                id == CommandId::kLpushx || id == CommandId::kRpushx);
  call.notify(is_at_first ? ListEvent("lpush") : ListEvent("rpush"), length > 0);
  call.reply().integer(static_cast<int64_t>(length));
}

void linsert(KeyCall& call) {
  ArgumentReader args(call, 2);
  const bool is_after = args.either("after", "before");
  if (args.failed()) {
    return;
  }
  const int64_t length = List(call.key()).insert(call.arg(3), is_after, call.arg(4), call.seed());
  call.notify("linsert", length > 0);
  call.reply().integer(length);
}

/// Handles LPOP and RPOP. The reply is one element, or an array if a count is given.
void pop(KeyCall& call) {
  if (call.arg_count() > 3) {
    return call.error(arity_error(call.spec()));
  }
  const auto count = pop_count_argument(call);
  if (!count) {
    return;
  }
  const bool is_at_first = call.spec().id == CommandId::kLpop;
  const size_t length =
      List(call.key())
          .pop(is_at_first ? ListEnd::kFirst : ListEnd::kLast, static_cast<size_t>(*count),
               ElementReply(call, call.arg_count() == 2 ? kOneName : kNameArray));
  call.notify(is_at_first ? ListEvent("lpop") : ListEvent("rpop"), length > 0 && *count > 0);
  if (length == 0 && call.arg_count() == 3) {
    call.discard_reply();
    call.reply().null_array();
  }
}

// As in Redis, LINDEX and LSET check the key before the index.

void lindex(KeyCall& call) {
  if (!call.key().holds(kTypeList)) {
    call.reply().null();
  } else if (const auto index = integer_argument(call, 2)) {
    List(call.key()).visit_range(*index, *index, ElementReply(call, kOneName));
  }
}

void lset(KeyCall& call) {
  if (!call.key().holds(kTypeList)) {
    call.error(error_text::kNoSuchKey);
  } else if (const auto index = integer_argument(call, 2)) {
    const bool is_set = List(call.key()).set(*index, call.arg(3));
    call.notify("lset", is_set);
    is_set ? call.reply().ok() : call.error("ERR index out of range");
  }
}

void llen(KeyCall& call) {
  call.reply().integer(static_cast<int64_t>(List(call.key()).size()));
}

void lrange(KeyCall& call) {
  ArgumentReader args(call, 2);
  const int64_t first = args.integer();
  const int64_t last = args.integer();
  if (!args.failed()) {
    List(call.key()).visit_range(first, last, ElementReply(call, kNameArray));
  }
}

void ltrim(KeyCall& call) {
  ArgumentReader args(call, 2);
  const int64_t first = args.integer();
  const int64_t last = args.integer();
  if (!args.failed()) {
    call.notify("ltrim", List(call.key()).trim(first, last) > 0);  // Even if nothing was removed.
    call.reply().ok();
  }
}

void lrem(KeyCall& call) {
  ArgumentReader args(call, 2);
  const int64_t count = read_directed_count(args);
  if (!args.failed()) {
    const size_t removed = List(call.key()).remove(count, call.arg(3));
    call.notify("lrem", removed > 0);
    call.reply().integer(static_cast<int64_t>(removed));
  }
}

void lpos(KeyCall& call) {
  int64_t rank = 1;
  std::optional<int64_t> count;
  int64_t compared_max = 0;
  ArgumentReader args(call, 3);
  while (args.has_more()) {
    if (args.take("rank", 1)) {
      rank = read_directed_count(args);
      args.require(rank != 0,
                   "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second "
                   "... or use negative to start from the end of the list");
    } else if (args.take("count", 1)) {
      count = args.integer_at_least(0, "ERR COUNT can't be negative");
    } else if (args.take("maxlen", 1)) {
      compared_max = args.integer_at_least(0, "ERR MAXLEN can't be negative");
    } else {
      args.fail();
    }
  }
  if (args.failed()) {
    return;
  }
  const std::vector<size_t> indexes =
      List(call.key())
          .find(call.arg(2),
                {rank, static_cast<size_t>(count.value_or(1)), static_cast<size_t>(compared_max)});
  (count ? kNameArray : kOneName).write_header(indexes.size(), call.reply());
  for (const size_t index : indexes) {
    call.reply().integer(static_cast<int64_t>(index));
  }
}

/// Moves an element from the list at argument 1 to the list at argument 2. The leader runs all its
/// steps atomically. It pushes before it pops, so a failed push changes nothing. For the same
/// reason, rotating a list never empties it, which would drop its TTL.
Async<> move_element(Call& call, bool is_from_first, bool is_to_first) {
  const Operation read = command_operation(call, call.key(1), "lindex", is_from_first ? "0" : "-1");
  Outcome found = co_await execute(call, read);
  if (found.code == OutcomeCode::kWrongType && has_waited(call)) {
    co_return call.reply().null();  // A client that is already blocked keeps waiting.
  }
  if (const auto element = bulk_reply(found)) {
    const Operation add =
        command_operation(call, call.key(2), is_to_first ? "lpush" : "rpush", *element);
    const Outcome pushed = co_await execute(call, add);
    if (call.failed(pushed)) {
      co_return;
    }
    const Operation remove = command_operation(call, call.key(1), is_from_first ? "lpop" : "rpop");
    const Outcome popped = co_await execute(call, remove);
    if (failed_midway(call, popped)) {
      co_return;
    }
  }
  render_reply(call, found);
}

/// Handles LMOVE, RPOPLPUSH and their blocking forms.
void run_move_element(Call& call) {
  const bool blocks = call.spec().has(CommandFlag::kBlocking);
  const bool has_sides = call.arg_count() > 4;
  ArgumentReader args(call, 3);
  const bool is_from_first = has_sides && args.either("left", "right");
  const bool is_to_first = !has_sides || args.either("left", "right");
  const uint64_t timeout_ms = blocks ? read_timeout_seconds(args, call.now_ms()) : 0;
  if (args.failed()) {
    return;
  }
  if (blocks && !call.session().internal().is_in_procedure) {
    return run_blocking(call, {kTypeList}, timeout_ms);
  }
  start_async(call, [is_from_first, is_to_first](Call& lasting) {
    return move_element(lasting, is_from_first, is_to_first);
  });
}

void run_lmpop(Call& call) {
  run_multi_pop(call, kTypeList);
}

void run_bpop(Call& call) {
  run_blocking_pop(call, kTypeList, call.spec().id == CommandId::kBrpop);
}

/// Builds the table row of LPUSH or one of its variants.
constexpr CommandSpec push_command(std::string_view name, CommandId id, std::string_view since,
                                   std::string_view summary) {
  return {.name = name,
          .id = id,
          .on_key = push,
          .arity = -3,
          .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
          .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
          .since = since,
          .complexity = "O(log N) for each element given, where N is the size of the collection",
          .summary = summary,
          .syntax = "key element [element ...]"};
}

constexpr CommandSpec kListsCommands[] = {
    {.name = "lindex",
     .on_key = lindex,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the element at an index of a list.",
     .syntax = "key index"},
    {.name = "linsert",
     .on_key = linsert,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.2.0",
     .complexity = {"O(M + log N) amortized for N elements, M of which precede the pivot",
                    Growth::kReads},
     .summary = "Inserts an element before or after another element.",
     .syntax = "key <BEFORE | AFTER> pivot element"},
    {.name = "llen",
     .on_key = llen,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many elements a list has.",
     .syntax = "key"},
    {.name = "lmove",
     .run = run_move_element,
     .waits_for_all = true,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "6.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Pops an element from one list and pushes it to another.",
     .syntax = "source destination <LEFT | RIGHT> <LEFT | RIGHT>"},
    {.name = "lpop",
     .id = CommandId::kLpop,
     .on_key = pop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the first elements of a list.",
     .syntax = "key [count]"},
    {.name = "lpos",
     .on_key = lpos,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.0.6",
     .complexity = {"O(M + log N) for N elements, M of which are compared", Growth::kReads},
     .summary = "Returns the indexes of matching elements in a list.",
     .syntax = "key element [RANK rank] [COUNT num-matches] [MAXLEN len]"},
    push_command("lpush", CommandId::kLpush, "1.0.0",
                 "Prepends elements to a list and returns its new length."),
    push_command("lpushx", CommandId::kLpushx, "2.2.0",
                 "Prepends elements to a list only if the list exists."),
    {.name = "lrange",
     .on_key = lrange,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns a range of elements from a list.",
     .syntax = "key start stop"},
    {.name = "lrem",
     .id = CommandId::kLrem,
     .on_key = lrem,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = {"O(1) for each element compared and O(log N) for each one removed, where N is "
                    "the length of the list",
                    Growth::kReads},
     .summary = "Removes occurrences of an element from a list.",
     .syntax = "key count element"},
    {.name = "lset",
     .id = CommandId::kLset,
     .on_key = lset,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets the element at an index of a list.",
     .syntax = "key index element"},
    {.name = "ltrim",
     .id = CommandId::kLtrim,
     .on_key = ltrim,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Trims a list to a range of elements.",
     .syntax = "key start stop"},
    {.name = "rpop",
     .on_key = pop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the last elements of a list.",
     .syntax = "key [count]"},
    {.name = "rpoplpush",
     .run = run_move_element,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "1.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Moves the last element of a list to the beginning of another.",
     .syntax = "source destination",
     .deprecated_since = "6.2.0",
     .replaced_by = "LMOVE with RIGHT and LEFT"},
    push_command("rpush", CommandId::kRpush, "1.0.0",
                 "Appends elements to a list and returns its new length."),
    push_command("rpushx", CommandId::kRpushx, "2.2.0",
                 "Appends elements to a list only if the list exists."),
    {.name = "blmove",
     .run = run_move_element,
     .waits_for_all = true,
     .arity = 6,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kBlocking},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "6.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Moves an element from one list to another. Blocks while the source is empty.",
     .syntax = "source destination <LEFT | RIGHT> <LEFT | RIGHT> timeout"},
    {.name = "blmpop",
     .run = run_lmpop,
     .waits_for_all = true,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}, 2),
     .since = "7.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Pops elements from the first non-empty list. Blocks while all are empty.",
     .syntax = "timeout numkeys key [key ...] <LEFT | RIGHT> [COUNT count]"},
    {.name = "blpop",
     .id = CommandId::kBlpop,
     .run = run_bpop,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking},
     .keys = key_range(1, -2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Pops the first element of the first non-empty list. Blocks while all are empty.",
     .syntax = "key [key ...] timeout"},
    {.name = "brpop",
     .id = CommandId::kBrpop,
     .run = run_bpop,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kBlocking},
     .keys = key_range(1, -2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Pops the last element of the first non-empty list. Blocks while all are empty.",
     .syntax = "key [key ...] timeout"},
    {.name = "brpoplpush",
     .run = run_move_element,
     .waits_for_all = true,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kBlocking},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Moves the last element of a list to the head of another. Blocks while the source "
                "is empty.",
     .syntax = "source destination timeout",
     .deprecated_since = "6.2.0",
     .replaced_by = "BLMOVE with RIGHT and LEFT"},
    {.name = "lmpop",
     .run = run_lmpop,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite},
     .keys = counted_keys({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}, 1),
     .since = "7.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Pops elements from the first non-empty list.",
     .syntax = "numkeys key [key ...] <LEFT | RIGHT> [COUNT count]"},
};

}  // namespace

std::span<const CommandSpec> lists_commands() {
  return kListsCommands;
}

}  // namespace kindred::commands

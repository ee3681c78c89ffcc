#include <memory>
#include <span>

#include "replication/types/list/list_commands.h"
#include "server/commands/common/pop_first.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/blocking_move.h"
#include "server/commands/data/move_element.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// Implements LMPOP, BLMPOP, BLPOP and BRPOP.
class PopElements final : public PopFirst {
 public:
  using PopFirst::PopFirst;

 private:
  types::ElementRequest request() const override {
    types::ElementRequest request{.what = What::kPop, .type = kTypeList};
    request.cursor = static_cast<uint64_t>(options().is_from_end ? types::ListEnd::kLast
                                                                 : types::ListEnd::kFirst);
    request.integer = options().count;
    return request;
  }

  /// Pushes the elements back in reverse, which restores their original order.
  types::ElementRequest restore_request(const Items& items) const override {
    types::ElementRequest request{.what = What::kPush, .type = kTypeList};
    request.cursor = options().is_from_end ? 0 : types::push_flag::kAtFirst;
    request.arguments.assign(items.rbegin(), items.rend());
    return request;
  }

  Format format() const override { return write_reply; }

  static void write_reply(CommandId id, std::string_view key, const Items& items,
                          resp::ReplyWriter& reply) {
    reply.array(2);
    reply.bulk(key);
    if (id == CommandId::kBlpop || id == CommandId::kBrpop) {
      return reply.bulk(items.front());
    }
    write_bulks(reply, items);
  }
};

void run_lmpop(Call& call) {
  if (const auto options = pop_options(call, 1, "left", "right"); options) {
    call.start(std::make_unique<PopElements>(*options));
  }
}

void run_blmpop(Call& call) {
  if (const auto options = pop_options(call, 2, "left", "right"); options) {
    start_waiting_pop<PopElements>(call, *options, 1);
  }
}

/// Handles BLPOP and BRPOP.
void run_bpop(Call& call) {
  PopOptions options;
  options.first_key = 1;
  options.keys = call.arg_count() - 2;
  options.is_from_end = call.spec().id == CommandId::kBrpop;
  start_waiting_pop<PopElements>(call, options, call.arg_count() - 1);
}

/// Handles BLMOVE and BRPOPLPUSH.
void run_blocking_move(Call& call, types::ListEnd from, types::ListEnd to) {
  const auto timeout_ms = wait_seconds(call, call.arg_count() - 1);
  if (!timeout_ms) {
    return;
  }
  if (call.session().internal().is_in_procedure) {
    call.start(std::make_unique<MoveElement>(from, to));
  } else {
    start_blocking_move(call, *timeout_ms);
  }
}

void run_blmove(Call& call) {
  const auto from = list_end_argument(call, 3);
  const auto to = from ? list_end_argument(call, 4) : std::nullopt;
  if (to) {
    run_blocking_move(call, *from, *to);
  }
}

void run_brpoplpush(Call& call) {
  run_blocking_move(call, types::ListEnd::kLast, types::ListEnd::kFirst);
}

constexpr CommandSpec kListPopsCommands[] = {
    {.name = "blmove",
     .run = run_blmove,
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
     .run = run_blmpop,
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
     .run = run_brpoplpush,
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

std::span<const CommandSpec> list_pops_commands() {
  return kListPopsCommands;
}

}  // namespace kindred::commands

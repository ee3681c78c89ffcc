#include <memory>
#include <string>

#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/pop_first.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// Implements ZMPOP, BZMPOP, BZPOPMIN and BZPOPMAX.
class PopMembers final : public PopFirst {
 public:
  explicit PopMembers(const PopOptions& options) : PopFirst(options) {
    types::SortedRange range;
    range.is_reversed = options.is_from_end;
    range.last = options.count - 1;
    range_ = types::encode_range(range);
  }

 private:
  types::ElementRequest request() const override {
    types::ElementRequest request{.what = What::kTakeRange, .type = kTypeSortedSet};
    request.arguments = {range_};
    return request;
  }

  /// Builds the request that puts popped members back after the client has disconnected. It works
  /// like ZADD NX, so that a member added again meanwhile keeps its newer score.
  types::ElementRequest restore_request(const Items& items) const override {
    types::ElementRequest request{.what = What::kAddScored, .type = kTypeSortedSet};
    request.cursor = types::score_flag::kIfAbsent;
    request.arguments.reserve(items.size());
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      request.arguments.push_back(items[i + 1]);
      request.arguments.push_back(items[i]);
    }
    return request;
  }

  Format format() const override { return write_reply; }

  static void write_reply(CommandId id, std::string_view key, const Items& items,
                          resp::ReplyWriter& reply) {
    if (id == CommandId::kBzpopmin || id == CommandId::kBzpopmax) {
      reply.array(3);
      reply.bulk(key);
      reply.bulk(items[0]);
      reply.number(types::score_of(items[1]));
      return;
    }
    reply.array(2);
    reply.bulk(key);
    reply.array(items.size() / 2);
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
      reply.array(2);
      reply.bulk(items[i]);
      reply.number(types::score_of(items[i + 1]));
    }
  }

  std::string range_;
};

void run_zmpop(Call& call) {
  if (const auto options = pop_options(call, 1, "min", "max"); options) {
    call.start(std::make_unique<PopMembers>(*options));
  }
}

void run_bzmpop(Call& call) {
  if (const auto options = pop_options(call, 2, "min", "max"); options) {
    start_waiting_pop<PopMembers>(call, *options, 1);
  }
}

/// Handles BZPOPMIN and BZPOPMAX.
void run_bzpop(Call& call) {
  PopOptions options;
  options.first_key = 1;
  options.keys = call.arg_count() - 2;
  options.is_from_end = call.spec().id == CommandId::kBzpopmax;
  start_waiting_pop<PopMembers>(call, options, call.arg_count() - 1);
}

constexpr CommandSpec kSortedPopsCommands[] = {
    {.name = "bzmpop",
     .run = run_bzmpop,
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
};

}  // namespace

std::span<const CommandSpec> sorted_pops_commands() {
  return kSortedPopsCommands;
}

}  // namespace kindred::commands

#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/stages.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

types::ElementRequest set_request(Call& call, What what) {
  return request_of(call, kTypeSet, what);
}

void run_sadd(Call& call) {
  submit_request(call, set_request(call, What::kPut), render_integer);
}

void run_srem(Call& call) {
  submit_request(call, set_request(call, What::kRemove), render_integer);
}

void run_scard(Call& call) {
  submit_request(call, set_request(call, What::kCount), render_integer);
}

void run_smembers(Call& call) {
  submit_request(call, set_request(call, What::kAll), render_items_as_set);
}

void run_sismember(Call& call) {
  submit_request(call, set_request(call, What::kFind), render_exists);
}

void write_each_exists(const Outcome& outcome, resp::ReplyWriter& reply) {
  types::ItemReader items(outcome.value.bytes());
  const size_t count = items.count();
  reply.array(count);
  for (size_t i = 0; i < count; ++i) {
    reply.integer(items.next() ? 1 : 0);
  }
}

void render_each_exists(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_each_exists);
}

void run_smismember(Call& call) {
  submit_request(call, set_request(call, What::kFind), render_each_exists);
}

/// Handles SPOP and SRANDMEMBER. The reply is one member, or an array if a count is given.
void run_pick(Call& call) {
  const bool pops = call.spec().id == CommandId::kSpop;
  if (call.arg_count() > 3) {
    return call.error(error_text::kSyntax);
  }
  types::ElementRequest request{.what = pops ? What::kTake : What::kPick, .type = kTypeSet};
  request.cursor = call.hub().random();
  request.integer = 1;
  if (call.arg_count() == 2) {
    submit_request(call, request, render_one);
    return;
  }
  const auto count = pops ? resp::parse_int64(call.arg(2)) : integer_argument(call, 2);
  if (pops && count.value_or(-1) < 0) {
    return call.error("ERR value is out of range, must be positive");
  }
  if (!count) {
    return;
  }
  if (*count == std::numeric_limits<int64_t>::min()) {
    return call.error(kCountOutOfRange);
  }
  request.integer = *count;
  submit_request(call, request, pops ? render_items_as_set : render_items);
}

void run_sscan(Call& call) {
  run_element_scan(call, kTypeSet);
}

/// Implements SMOVE, which runs atomically at a partition leader. It adds the member to the
/// destination first, because only that step can fail. A failed SMOVE thus leaves the source
/// unchanged.
class MoveMember final : public Stages {
 private:
  types::ElementRequest on_member(What what) const {
    types::ElementRequest request{.what = what, .type = kTypeSet};
    request.arguments = {arg(3)};
    return request;
  }
  Operation at(Call& call, size_t key_index, What what, std::string* bytes) const {
    return request_operation(key_argument(call, key_index), on_member(what), bytes);
  }

  void begin(Call& call) override {
    const Operation reads[] = {at(call, 1, What::kFind, &bytes_[0]),
                               at(call, 2, What::kFind, &bytes_[1])};
    submit_all(call, reads, [this](Call& later, std::vector<Outcome>& outcomes) {
      const Outcome& source = outcomes.front();
      if (source.code == OutcomeCode::kOk && source.state.siblings.empty()) {
        // Redis does not check the destination's type if the source is missing.
        later.reply().integer(0);
        return;
      }
      if (any_failed(later, outcomes, false)) {
        return;
      }
      const bool is_member = types::ItemReader(outcomes[0].value.bytes()).next().has_value();
      if (!is_member || arg(1) == arg(2)) {
        later.reply().integer(is_member ? 1 : 0);
      } else if (types::ItemReader(outcomes[1].value.bytes()).next()) {
        remove(later);
      } else {
        add(later);
      }
    });
  }

  void add(Call& call) {
    submit_or_fail(call, at(call, 2, What::kPut, &bytes_[0]),
                   [this](Call& later, Outcome&) { remove(later); });
  }

  void remove(Call& call) {
    submit_one(call, at(call, 1, What::kRemove, &bytes_[0]), [](Call& later, Outcome& outcome) {
      if (!any_failed(later, {&outcome, 1}, true)) {
        later.reply().integer(1);
      }
    });
  }

  std::string bytes_[2];  // The storage for the encoded requests in flight.
};

void run_smove(Call& call) {
  call.start(std::make_unique<MoveMember>());
}

constexpr CommandSpec kSetsCommands[] = {
    {.name = "sadd",
     .id = CommandId::kSadd,
     .run = run_sadd,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Adds members to a set and returns how many are new.",
     .syntax = "key member [member ...]"},
    {.name = "scard",
     .run = run_scard,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many members a set has.",
     .syntax = "key"},
    {.name = "sismember",
     .run = run_sismember,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns whether a set has a member.",
     .syntax = "key member"},
    {.name = "smembers",
     .run = run_smembers,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all members of a set.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "smismember",
     .run = run_smismember,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Checks whether each of several members is in a set.",
     .syntax = "key member [member ...]"},
    {.name = "smove",
     .run = run_smove,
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
     .run = run_pick,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns random members of a set.",
     .syntax = "key [count]",
     .tips = "nondeterministic_output"},
    {.name = "srandmember",
     .run = run_pick,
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
     .run = run_srem,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes members from a set and returns the number removed.",
     .syntax = "key member [member ...]"},
    {.name = "sscan",
     .run = run_sscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the members of a set.",
     .syntax = "key cursor [MATCH pattern] [COUNT count]",
     .tips = "nondeterministic_output"},
};

}  // namespace

std::span<const CommandSpec> sets_commands() {
  return kSetsCommands;
}

}  // namespace kindred::commands

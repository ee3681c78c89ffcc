#include <algorithm>
#include <string>

#include "replication/types/items.h"
#include "replication/types/list/list.h"
#include "replication/types/packing.h"
#include "replication/types/zset/sorted_set.h"
#include "server/commands/common/async.h"
#include "server/commands/common/blocking_call.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::commands {
namespace {

/// The arguments of a pop from the first non-empty of several lists or sorted sets.
struct PopOptions {
  uint8_t type = kTypeList;
  size_t first_key = 1;  // The argument index of the first key.
  size_t keys = 0;
  bool is_from_end = false;
  int64_t count = 1;
  bool is_flat = false;  // Whether the reply is that of BLPOP or BZPOPMIN, without a nested array.
};

void write_popped(const PopOptions& options, std::string_view key, types::Names items,
                  resp::ReplyWriter& reply) {
  const bool has_scores = options.type == kTypeSortedSet;
  const size_t stride = has_scores ? 2 : 1;
  reply.array(options.is_flat ? 1 + stride : 2);
  reply.bulk(key);
  if (!options.is_flat) {
    reply.array(items.size() / stride);
  }
  for (size_t i = 0; i + stride <= items.size(); i += stride) {
    if (has_scores && !options.is_flat) {
      reply.array(2);
    }
    reply.bulk(items[i]);
    if (has_scores) {
      reply.number(types::score_of(items[i + 1]));
    }
  }
}

/// Pops elements from the first non-empty key. It runs in a procedure, which has locked all keys.
Async<> pop_first(Call& call, PopOptions options) {
  const std::string terms = types::pack_fields(options.type, options.is_from_end, options.count);
  for (size_t index = options.first_key; index < options.first_key + options.keys; ++index) {
    const Operation pop = step_operation(call, call.key(index), pop_step, terms);
    const Outcome popped = co_await execute(call, pop);
    // A client that is already blocked keeps waiting if a key gets another type.
    if (popped.code == OutcomeCode::kWrongType && has_waited(call)) {
      continue;
    }
    if (call.failed(popped)) {
      co_return;
    }
    if (popped.value.size() != 0) {
      co_return format_reply(call, popped.value.size(),
                             [options, name = std::string(call.arg(index)),
                              items = popped.value](resp::ReplyWriter& reply) {
                               write_popped(options, name, types::split_items(items.bytes()),
                                            reply);
                             });
    }
  }
  call.reply().null_array();
}

/// A blocking command has its timeout in argument `timeout_index`.
void start_pop(Call& call, ArgumentReader& args, PopOptions options, size_t timeout_index) {
  const bool blocks = call.spec().has(CommandFlag::kBlocking);
  const uint64_t timeout_ms =
      blocks ? read_timeout_seconds(args.at(timeout_index), call.now_ms()) : 0;
  if (args.failed()) {
    return;
  }
  if (call.session().internal().is_in_procedure) {
    return start_async(call, [options](Call& lasting) { return pop_first(lasting, options); });
  }
  blocks ? run_blocking(call, {options.type}, timeout_ms) : session::run_as_procedure(call);
}

}  // namespace

void pop_step(KeyCall& call) {
  uint8_t type = kTypeList;
  bool is_from_end = false;
  int64_t count = 0;
  types::PackedDecoder(call.arg(0)).read(&type, &is_from_end, &count);
  types::ItemWriter items;
  using Event = session::CommandEvent;
  if (type == kTypeList) {
    types::List(call.key())
        .pop(is_from_end ? types::ListEnd::kLast : types::ListEnd::kFirst,
             static_cast<size_t>(count), [&](const types::Element& one) { items.add(one.name); });
    call.notify(is_from_end ? Event("rpop") : Event("lpop"), items.size() > 0);
  } else {
    types::SortedRange range;
    range.is_reversed = is_from_end;
    range.last = std::max<int64_t>(count, 1) - 1;
    types::SortedSet(call.key()).take_range(range, [&](const types::Element& member) {
      items.add(member.name);
      items.add(member.value);
    });
    call.notify(is_from_end ? Event("zpopmax") : Event("zpopmin"), items.size() > 0);
  }
  call.set_result(items.take());
}

void run_multi_pop(Call& call, uint8_t type) {
  ArgumentReader args(call, call.spec().has(CommandFlag::kBlocking) ? 2 : 1);
  PopOptions options{.type = type, .first_key = args.position() + 1};
  options.keys = args.next(args.integer_at_least(1, "ERR numkeys should be greater than 0")).size();
  options.is_from_end =
      type == kTypeList ? args.either("right", "left") : args.either("max", "min");
  if (args.has_more()) {
    args.require(args.left() == 2 && args.take("count"));
    options.count = args.integer_at_least(1, "ERR count should be greater than 0");
  }
  start_pop(call, args, options, 1);
}

void run_blocking_pop(Call& call, uint8_t type, bool is_from_end) {
  ArgumentReader args(call, 1);
  start_pop(call, args,
            {.type = type, .keys = args.left() - 1, .is_from_end = is_from_end, .is_flat = true},
            call.arg_count() - 1);
}

}  // namespace kindred::commands

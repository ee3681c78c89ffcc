#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/floats.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

types::ElementRequest hash_request(Call& call, What what, size_t first = 2) {
  return request_of(call, kTypeHash, what, first);
}

/// Replies with every second item, starting at `first`, which selects either fields or values.
void render_half(Call& call, Outcome& outcome, size_t first) {
  format_outcome(call, outcome, [first](const Outcome& all, resp::ReplyWriter& reply) {
    const std::vector<std::string_view> items = items_of(all);
    reply.array(items.size() / 2);
    for (size_t i = first; i < items.size(); i += 2) {
      reply.bulk(items[i]);
    }
  });
}

void render_fields(Call& call, Outcome& outcome) {
  render_half(call, outcome, 0);
}

void render_values(Call& call, Outcome& outcome) {
  render_half(call, outcome, 1);
}

void write_field_map(const Outcome& outcome, resp::ReplyWriter& reply) {
  const std::vector<std::string_view> items = items_of(outcome);
  reply.map(items.size() / 2);
  for (const std::string_view item : items) {
    reply.bulk(item);
  }
}

void render_map(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_field_map);
}

/// Replies to HRANDFIELD WITHVALUES, with pairs in RESP3 and a flat array in RESP2.
void write_field_pairs(const Outcome& outcome, resp::ReplyWriter& reply) {
  const std::vector<std::string_view> items = items_of(outcome);
  const bool in_pairs = reply.version() == resp::RespVersion::kResp3;
  reply.array(in_pairs ? items.size() / 2 : items.size());
  for (size_t i = 0; i < items.size(); ++i) {
    if (in_pairs && i % 2 == 0) {
      reply.array(2);
    }
    reply.bulk(items[i]);
  }
}

void render_pairs(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, write_field_pairs);
}

void render_length(Call& call, Outcome& outcome) {
  if (!call.failed(outcome)) {
    const auto value = types::ItemReader(outcome.value.bytes()).next();
    call.reply().integer(resp::parse_int64(value.value_or("")).value_or(0));
  }
}

/// Replies to HINCRBY and HINCRBYFLOAT, for which Redis has hash-specific error texts.
void render_sum(Call& call, Outcome& outcome) {
  if (outcome.code == OutcomeCode::kNotAnInteger) {
    call.error("ERR hash value is not an integer");
  } else if (outcome.code == OutcomeCode::kNotAFloat) {
    call.error("ERR hash value is not a float");
  } else if (call.failed(outcome)) {
    return;
  } else if (outcome.has_value) {
    call.reply().bulk(outcome.value.bytes());
  } else {
    call.reply().integer(outcome.integer);
  }
}

void run_hset(Call& call) {
  if (call.arg_count() % 2 != 0) {
    return call.error(arity_error(call.spec()));
  }
  submit_request(call, hash_request(call, What::kPut),
                 call.spec().id == CommandId::kHmset ? render_ok : render_integer);
}

void run_hsetnx(Call& call) {
  submit_request(call, hash_request(call, What::kPutIfAbsent), render_integer);
}

void run_hdel(Call& call) {
  submit_request(call, hash_request(call, What::kRemove), render_integer);
}

void run_hget(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_one);
}

void run_hmget(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_items);
}

void run_hexists(Call& call) {
  submit_request(call, hash_request(call, What::kLengths), render_exists);
}

void run_hstrlen(Call& call) {
  submit_request(call, hash_request(call, What::kLengths), render_length);
}

void run_hlen(Call& call) {
  submit_request(call, hash_request(call, What::kCount), render_integer);
}

void run_hgetall(Call& call) {
  submit_request(call, hash_request(call, What::kAll), render_map);
}

void run_hkeys(Call& call) {
  submit_request(call, hash_request(call, What::kAll), render_fields);
}

void run_hvals(Call& call) {
  submit_request(call, hash_request(call, What::kAll), render_values);
}

void run_hincrby(Call& call) {
  const auto by = integer_argument(call, 3);
  if (!by) {
    return;
  }
  types::ElementRequest request = hash_request(call, What::kIncrement);
  request.integer = *by;
  submit_request(call, request, render_sum);
}

void run_hincrbyfloat(Call& call) {
  long double by = 0;
  if (!types::parse_long_double(call.arg(3), &by)) {
    return call.error(error_text::kNotAFloat);
  }
  if (!types::is_finite(by)) {
    return call.error("ERR value is NaN or Infinity");
  }
  submit_request(call, hash_request(call, What::kIncrementByFloat), render_sum);
}

void run_hrandfield(Call& call) {
  run_random_elements(call, kTypeHash, "withvalues", {render_one, render_fields, render_pairs});
}

void run_hscan(Call& call) {
  run_element_scan(call, kTypeHash);
}

constexpr CommandSpec kHashesCommands[] = {
    {.name = "hdel",
     .id = CommandId::kHdel,
     .run = run_hdel,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Removes fields from a hash and returns the number removed.",
     .syntax = "key field [field ...]"},
    {.name = "hexists",
     .run = run_hexists,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns whether a hash has a field.",
     .syntax = "key field"},
    {.name = "hget",
     .run = run_hget,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the value of a field.",
     .syntax = "key field"},
    {.name = "hgetall",
     .run = run_hgetall,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all fields with their values.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hincrby",
     .run = run_hincrby,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the integer in a field.",
     .syntax = "key field increment"},
    {.name = "hincrbyfloat",
     .run = run_hincrbyfloat,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Adds an amount to the floating point number in a field.",
     .syntax = "key field increment"},
    {.name = "hkeys",
     .run = run_hkeys,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all fields of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hlen",
     .run = run_hlen,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "2.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many fields a hash has.",
     .syntax = "key"},
    {.name = "hmget",
     .run = run_hmget,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Returns the values of several fields.",
     .syntax = "key field [field ...]"},
    {.name = "hmset",
     .id = CommandId::kHmset,
     .run = run_hset,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Sets fields of a hash.",
     .syntax = "key field value [field value ...]",
     .deprecated_since = "4.0.0",
     .replaced_by = "HSET with several fields"},
    {.name = "hrandfield",
     .run = run_hrandfield,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.2.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns fields chosen at random.",
     .syntax = "key [count [WITHVALUES]]",
     .tips = "nondeterministic_output"},
    {.name = "hscan",
     .run = run_hscan,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.0",
     .complexity = "O(log N) for each element examined, where N is the size of the collection",
     .summary = "Iterates over the fields and values of a hash.",
     .syntax = "key cursor [MATCH pattern] [COUNT count] [NOVALUES]",
     .tips = "nondeterministic_output"},
    {.name = "hset",
     .id = CommandId::kHset,
     .run = run_hset,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "2.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Sets fields of a hash and returns how many are new.",
     .syntax = "key field value [field value ...]"},
    {.name = "hsetnx",
     .run = run_hsetnx,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets a field if the hash does not have it.",
     .syntax = "key field value"},
    {.name = "hstrlen",
     .run = run_hstrlen,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "3.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the length of the value of a field.",
     .syntax = "key field"},
    {.name = "hvals",
     .run = run_hvals,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.0.0",
     .complexity = {"O(N) in the number of elements", Growth::kSends},
     .summary = "Returns all values of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
};

}  // namespace

std::span<const CommandSpec> hashes_commands() {
  return kHashesCommands;
}

}  // namespace kindred::commands

#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/floats.h"
#include "server/commands/elements.h"
#include "server/commands/families.h"
#include "server/commands/options.h"

namespace kindred {

namespace {

using What = ElementRequest::What;

ElementRequest hash_request(Call& call, What what, size_t first = 2) {
  return request_of(call, kTypeHash, what, first);
}

// --- renderers ---

/// Replies with every second item, starting at `first`, which selects either fields or values.
void render_half(Call& call, Outcome& outcome, size_t first) {
  if (!check_outcome(call, outcome)) {
    return;
  }
  const std::vector<std::string_view> items = items_of(outcome);
  call.reply().array(items.size() / 2);
  for (size_t i = first; i < items.size(); i += 2) {
    call.reply().bulk(items[i]);
  }
}

void render_fields(Call& call, Outcome& outcome) {
  render_half(call, outcome, 0);
}

void render_values(Call& call, Outcome& outcome) {
  render_half(call, outcome, 1);
}

void render_map(Call& call, Outcome& outcome) {
  if (!check_outcome(call, outcome)) {
    return;
  }
  const std::vector<std::string_view> items = items_of(outcome);
  call.reply().map(items.size() / 2);
  for (const std::string_view item : items) {
    call.reply().bulk(item);
  }
}

/// Replies to HRANDFIELD WITHVALUES, with pairs in RESP3 and a flat array in RESP2.
void render_pairs(Call& call, Outcome& outcome) {
  if (!check_outcome(call, outcome)) {
    return;
  }
  const std::vector<std::string_view> items = items_of(outcome);
  const bool in_pairs = call.session().resp_version() == RespVersion::kResp3;
  call.reply().array(in_pairs ? items.size() / 2 : items.size());
  for (size_t i = 0; i < items.size(); ++i) {
    if (in_pairs && i % 2 == 0) {
      call.reply().array(2);
    }
    call.reply().bulk(items[i]);
  }
}

void render_length(Call& call, Outcome& outcome) {
  if (check_outcome(call, outcome)) {
    const auto value = ItemReader(outcome.value.bytes()).next();
    call.reply().integer(static_cast<int64_t>(value ? value->size() : 0));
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

void render_set(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (call.spec().id == CommandId::kHmset) {
    call.reply().ok();
  } else {
    call.reply().integer(outcome.integer);
  }
}

// --- handlers ---

void run_hset(Call& call) {
  if (call.arg_count() % 2 != 0) {
    call.error(arity_error(call.spec()));
    return;
  }
  submit_request(call, hash_request(call, What::kPut), render_set);
}

void run_hsetnx(Call& call) {
  submit_request(call, hash_request(call, What::kPutIfAbsent), render_count_of);
}

void run_hdel(Call& call) {
  submit_request(call, hash_request(call, What::kRemove), render_count_of);
}

void run_hget(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_one);
}

void run_hmget(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_items);
}

void run_hexists(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_exists);
}

void run_hstrlen(Call& call) {
  submit_request(call, hash_request(call, What::kFind), render_length);
}

void run_hlen(Call& call) {
  submit_request(call, hash_request(call, What::kCount), render_count_of);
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
  ElementRequest request = hash_request(call, What::kIncrement);
  request.integer = *by;
  submit_request(call, request, render_sum);
}

void run_hincrbyfloat(Call& call) {
  long double by = 0;
  if (!parse_long_double(call.arg(3), &by)) {
    call.error(error_text::kNotAFloat);
    return;
  }
  if (!is_finite(by)) {
    call.error("ERR value is NaN or Infinity");
    return;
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
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRw, KeyFlag::kDelete}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Removes fields from a hash and returns the number removed.",
     .syntax = "key field [field ...]"},
    {.name = "hexists",
     .id = CommandId::kHexists,
     .run = run_hexists,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns whether a hash has a field.",
     .syntax = "key field"},
    {.name = "hget",
     .id = CommandId::kHget,
     .run = run_hget,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns the value of a field.",
     .syntax = "key field"},
    {.name = "hgetall",
     .id = CommandId::kHgetall,
     .run = run_hgetall,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns all fields with their values.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hincrby",
     .id = CommandId::kHincrby,
     .run = run_hincrby,
     .needs_cluster = true,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Adds an amount to the integer in a field.",
     .syntax = "key field increment"},
    {.name = "hincrbyfloat",
     .id = CommandId::kHincrbyfloat,
     .run = run_hincrbyfloat,
     .needs_cluster = true,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}},
     .group = "hash",
     .since = "2.6.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Adds an amount to the floating point number in a field.",
     .syntax = "key field increment"},
    {.name = "hkeys",
     .id = CommandId::kHkeys,
     .run = run_hkeys,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns all fields of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
    {.name = "hlen",
     .id = CommandId::kHlen,
     .run = run_hlen,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns how many fields a hash has.",
     .syntax = "key"},
    {.name = "hmget",
     .id = CommandId::kHmget,
     .run = run_hmget,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns the values of several fields.",
     .syntax = "key field [field ...]"},
    {.name = "hmset",
     .id = CommandId::kHmset,
     .run = run_hset,
     .needs_cluster = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRw, KeyFlag::kUpdate}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Sets fields of a hash.",
     .syntax = "key field value [field value ...]",
     .deprecated_since = "4.0.0",
     .replaced_by = "HSET with several fields"},
    {.name = "hrandfield",
     .id = CommandId::kHrandfield,
     .run = run_hrandfield,
     .needs_cluster = true,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "6.2.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns fields chosen at random.",
     .syntax = "key [count [WITHVALUES]]",
     .tips = "nondeterministic_output"},
    {.name = "hscan",
     .id = CommandId::kHscan,
     .run = run_hscan,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.8.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Iterates over the fields and values of a hash.",
     .syntax = "key cursor [MATCH pattern] [COUNT count]",
     .tips = "nondeterministic_output"},
    {.name = "hset",
     .id = CommandId::kHset,
     .run = run_hset,
     .needs_cluster = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRw, KeyFlag::kUpdate}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Sets fields of a hash and returns how many are new.",
     .syntax = "key field value [field value ...]"},
    {.name = "hsetnx",
     .id = CommandId::kHsetnx,
     .run = run_hsetnx,
     .needs_cluster = true,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRw, KeyFlag::kInsert}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Sets a field if the hash does not have it.",
     .syntax = "key field value"},
    {.name = "hstrlen",
     .id = CommandId::kHstrlen,
     .run = run_hstrlen,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo}},
     .group = "hash",
     .since = "3.2.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns the length of the value of a field.",
     .syntax = "key field"},
    {.name = "hvals",
     .id = CommandId::kHvals,
     .run = run_hvals,
     .needs_cluster = true,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .categories = {AclCategory::kHash},
     .keys = {.first = 1, .last = 1, .stride = 1, .flags = {KeyFlag::kRo, KeyFlag::kAccess}},
     .group = "hash",
     .since = "2.0.0",
     .complexity = "O(N) in the number of elements",
     .summary = "Returns all values of a hash.",
     .syntax = "key",
     .tips = "nondeterministic_output_order"},
};

}  // namespace

std::span<const CommandSpec> hashes_commands() {
  return kHashesCommands;
}

}  // namespace kindred

#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/list/list_commands.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/data/move_element.h"

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

types::ElementRequest list_request(Call& call, What what, size_t first) {
  return request_of(call, kTypeList, what, first);
}

// --- pushes ---

void run_push(Call& call) {
  const CommandId id = call.spec().id;
  types::ElementRequest request = list_request(call, What::kPush, 2);
  const bool is_at_first = id == CommandId::kLpush || id == CommandId::kLpushx;
  const bool is_for_existing = id == CommandId::kLpushx || id == CommandId::kRpushx;
  request.cursor = (is_at_first ? types::push_flag::kAtFirst : 0) |
                   (is_for_existing ? types::push_flag::kIfListExists : 0);
  submit_request(call, request, render_integer);
}

void run_linsert(Call& call) {
  const bool is_after = is_word(call.arg(2), "after");
  if (!is_after && !is_word(call.arg(2), "before")) {
    return call.error(error_text::kSyntax);
  }
  types::ElementRequest request = list_request(call, What::kInsertAt, 3);
  constexpr uint64_t kRandomMax = uint64_t{1} << 32;
  request.cursor = (call.hub().random() % kRandomMax) << 1U | (is_after ? 1U : 0U);
  submit_request(call, request, render_integer);
}

// --- pops ---

void render_taken(Call& call, Outcome& outcome) {
  if (outcome.code == OutcomeCode::kOk && outcome.integer == 0) {
    call.reply().null_array();
  } else {
    render_items(call, outcome);
  }
}

/// Handles LPOP and RPOP. The reply is one element, or an array if a count is given.
void run_pop(Call& call) {
  if (call.arg_count() > 3) {
    return call.error(arity_error(call.spec()));
  }
  types::ElementRequest request = list_request(call, What::kPop, call.arg_count());
  request.cursor = static_cast<uint64_t>(
      call.spec().id == CommandId::kLpop ? types::ListEnd::kFirst : types::ListEnd::kLast);
  request.integer = 1;
  if (call.arg_count() == 2) {
    submit_request(call, request, render_one);
    return;
  }
  const auto count = resp::parse_int64(call.arg(2));
  if (!count || *count < 0) {
    return call.error("ERR value is out of range, must be positive");
  }
  request.integer = *count;
  submit_request(call, request, render_taken);
}

void run_lmove(Call& call) {
  const auto from = list_end_argument(call, 3);
  const auto to = from ? list_end_argument(call, 4) : std::nullopt;
  if (to) {
    call.start(std::make_unique<MoveElement>(*from, *to));
  }
}

void run_rpoplpush(Call& call) {
  call.start(std::make_unique<MoveElement>(types::ListEnd::kLast, types::ListEnd::kFirst));
}

// --- access by index ---

/// Redis checks the key before the index, so an invalid index is reported only if the key exists.
void render_index_error(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (outcome.integer > 0) {
    call.error(error_text::kNotAnInteger);
  } else if (call.spec().id == CommandId::kLset) {
    call.error(error_text::kNoSuchKey);
  } else {
    call.reply().null();
  }
}

/// Parses the list index in argument 2. If it is not an integer, returns nullopt and takes care of
/// the reply. That needs a read, because Redis reports the error only if the key exists.
std::optional<int64_t> list_index_argument(Call& call) {
  const auto index = resp::parse_int64(call.arg(2));
  if (!index) {
    submit_request(call, list_request(call, What::kCount, call.arg_count()), render_index_error);
  }
  return index;
}

void run_lindex(Call& call) {
  if (const auto index = list_index_argument(call); index) {
    types::ElementRequest request = list_request(call, What::kListRange, call.arg_count());
    request.integer = *index;
    request.cursor = static_cast<uint64_t>(*index);
    submit_request(call, request, render_one);
  }
}

void render_whether_set(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (outcome.applied) {
    call.reply().ok();
  } else {
    call.error(outcome.integer == 0 ? error_text::kNoSuchKey : "ERR index out of range");
  }
}

void run_lset(Call& call) {
  if (const auto index = list_index_argument(call); index) {
    types::ElementRequest request = list_request(call, What::kSetAt, 3);
    request.integer = *index;
    submit_request(call, request, render_whether_set);
  }
}

void run_llen(Call& call) {
  submit_request(call, list_request(call, What::kCount, 2), render_integer);
}

/// Handles LRANGE and LTRIM.
void run_on_range(Call& call) {
  const bool trims = call.spec().id == CommandId::kLtrim;
  const auto first = integer_argument(call, 2);
  const auto last = first ? integer_argument(call, 3) : std::nullopt;
  if (!last) {
    return;
  }
  types::ElementRequest request =
      list_request(call, trims ? What::kTrim : What::kListRange, call.arg_count());
  request.integer = *first;
  request.cursor = static_cast<uint64_t>(*last);
  submit_request(call, request, trims ? render_ok : render_items);
}

// --- search by value ---

/// Parses an integer whose sign gives a direction, so that it must be possible to negate it.
std::optional<int64_t> directed_argument(Call& call, size_t index) {
  const auto number = integer_argument(call, index);
  if (number == std::numeric_limits<int64_t>::min()) {
    return reject_arguments(call,
                            "ERR value is out of range, value must between -9223372036854775807 "
                            "and 9223372036854775807");
  }
  return number;
}

void run_lrem(Call& call) {
  const auto count = directed_argument(call, 2);
  if (!count) {
    return;
  }
  types::ElementRequest request = list_request(call, What::kRemoveEqual, 3);
  request.integer = *count;
  submit_request(call, request, render_integer);
}

struct FindOptions {
  int64_t rank = 1;
  std::optional<int64_t> count;
  int64_t compared_max = 0;
};

std::optional<FindOptions> find_options(Call& call) {
  FindOptions options;
  for (size_t i = 3; i < call.arg_count(); i += 2) {
    const std::string_view word = call.arg(i);
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && is_word(word, "rank")) {
      const auto rank = directed_argument(call, i + 1);
      if (!rank) {
        return std::nullopt;
      }
      if (*rank == 0) {
        return reject_arguments(
            call,
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or "
            "use negative to start from the end of the list");
      }
      options.rank = *rank;
    } else if (has_value && (is_word(word, "count") || is_word(word, "maxlen"))) {
      const bool is_count = is_word(word, "count");
      const auto number = resp::parse_int64(call.arg(i + 1));
      if (!number || *number < 0) {
        return reject_arguments(
            call, is_count ? "ERR COUNT can't be negative" : "ERR MAXLEN can't be negative");
      }
      if (is_count) {
        options.count = *number;
      } else {
        options.compared_max = *number;
      }
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

void render_positions(Call& call, Outcome& outcome) {
  format_outcome(call, outcome, [](const Outcome& found, resp::ReplyWriter& reply) {
    const std::vector<std::string_view> indexes = items_of(found);
    reply.array(indexes.size());
    for (const std::string_view index : indexes) {
      reply.integer(resp::parse_int64(index).value_or(0));
    }
  });
}

void render_position(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  if (const std::vector<std::string_view> indexes = items_of(outcome); !indexes.empty()) {
    call.reply().integer(resp::parse_int64(indexes.front()).value_or(0));
  } else {
    call.reply().null();
  }
}

void run_lpos(Call& call) {
  const auto options = find_options(call);
  if (!options) {
    return;
  }
  types::ElementRequest request = list_request(call, What::kListFind, call.arg_count());
  const std::string count = std::to_string(options->count.value_or(1));
  const std::string compared_max = std::to_string(options->compared_max);
  request.integer = options->rank;
  request.arguments = {call.arg(2), count, compared_max};
  submit_request(call, request, options->count ? render_positions : render_position);
}

/// Builds the table row of LPUSH or one of its variants.
constexpr CommandSpec push_command(std::string_view name, CommandId id, std::string_view since,
                                   std::string_view summary) {
  return {.name = name,
          .id = id,
          .run = run_push,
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
     .run = run_lindex,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Returns the element at an index of a list.",
     .syntax = "key index"},
    {.name = "linsert",
     .run = run_linsert,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}),
     .since = "2.2.0",
     .complexity = {"O(M + log N) amortized for N elements, M of which precede the pivot",
                    Growth::kReads},
     .summary = "Inserts an element before or after another element.",
     .syntax = "key <BEFORE | AFTER> pivot element"},
    {.name = "llen",
     .run = run_llen,
     .arity = 2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo}),
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns how many elements a list has.",
     .syntax = "key"},
    {.name = "lmove",
     .run = run_lmove,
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
     .run = run_pop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the first elements of a list.",
     .syntax = "key [count]"},
    {.name = "lpos",
     .run = run_lpos,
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
     .run = run_on_range,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Returns a range of elements from a list.",
     .syntax = "key start stop"},
    {.name = "lrem",
     .run = run_lrem,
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
     .run = run_lset,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets the element at an index of a list.",
     .syntax = "key index element"},
    {.name = "ltrim",
     .id = CommandId::kLtrim,
     .run = run_on_range,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Trims a list to a range of elements.",
     .syntax = "key start stop"},
    {.name = "rpop",
     .run = run_pop,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete}),
     .since = "1.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Removes and returns the last elements of a list.",
     .syntax = "key [count]"},
    {.name = "rpoplpush",
     .run = run_rpoplpush,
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
};

}  // namespace

std::span<const CommandSpec> lists_commands() {
  return kListsCommands;
}

}  // namespace kindred::commands

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/stream/stream_requests.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/commands/streams/stream_ids.h"

// Implements the commands for consumer groups and their pending entries.

namespace kindred::commands {

namespace {

using What = types::ElementRequest::What;

/// Builds a request for the consumer group whose name follows the key at `key_index`.
types::ElementRequest group_request(Call& call, What what, size_t key_index = 1) {
  types::ElementRequest request{.what = what, .type = kTypeStream};
  request.arguments = {call.arg(key_index), call.arg(key_index + 1)};
  request.cursor = types::stream_flag::kRecordsAttempt;
  return request;
}

/// The key and group names of a submitted request.
struct GroupNames {
  std::string_view key;
  std::string_view group;
};

GroupNames names_sent(Call& call) {
  types::ElementRequest request;
  // Decoding cannot fail, because group_request() built the request.
  static_cast<void>(types::decode_request(call.slot().key, &request));
  return {request.arguments[0], request.arguments[1]};
}

/// Checks that the request succeeded and the group exists. On failure, writes an error reply and
/// returns false.
bool has_group(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return false;
  }
  if (outcome.integer < 0) {
    const GroupNames names = names_sent(call);
    call.error(no_group_error(names.key, names.group));
    return false;
  }
  return true;
}

void render_changed_group(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  switch (static_cast<types::StreamError>(outcome.integer)) {
    case types::StreamError::kNoKey:
      return call.error(
          "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "
          "to use the MKSTREAM option to create an empty stream automatically.");
    case types::StreamError::kNoGroup: {
      const GroupNames names = names_sent(call);
      return call.error(no_group_of_key_error(names.key, names.group));
    }
    case types::StreamError::kGroupExists:
      return call.error("BUSYGROUP Consumer Group name already exists");
    default:
      break;
  }
  if (call.spec().id == CommandId::kXgroupCreate || call.spec().id == CommandId::kXgroupSetid) {
    call.reply().ok();
  } else {
    call.reply().integer(outcome.integer);
  }
}

/// Handles XGROUP CREATE and XGROUP SETID.
void run_xgroup_create_or_setid(Call& call) {
  const bool creates = call.spec().id == CommandId::kXgroupCreate;
  types::ElementRequest request =
      group_request(call, creates ? What::kCreateGroup : What::kSetGroupId, 2);
  request.integer = types::StreamGroup::kUnknown;
  for (size_t i = 5; i < call.arg_count(); ++i) {
    if (creates && is_word(call.arg(i), "mkstream")) {
      request.cursor |= types::stream_flag::kMakesStream;
    } else if (is_word(call.arg(i), "entriesread") && i + 1 < call.arg_count()) {
      const auto read = integer_argument(call, ++i);
      if (!read) {
        return;
      }
      if (*read < 0 && *read != types::StreamGroup::kUnknown) {
        return call.error("ERR value for ENTRIESREAD must be positive or -1");
      }
      request.integer = *read;
    } else {
      return call.error(subcommand_arity_error(*find_command("xgroup"), call.arg(1)));
    }
  }
  types::StreamId id;
  if (call.arg(4) == "$") {
    request.cursor |= types::stream_flag::kOfLastEntry;
  } else {
    const auto given =
        creates ? stream_id_argument(call, 4) : range_end_argument(call, 4, RangeEnd::kLowest);
    if (!given) {
      return;
    }
    id = *given;
  }
  request.arguments.push_back(types::bytes_of(id));
  submit_request(call, request, render_changed_group, 2);
}

void run_xgroup_destroy(Call& call) {
  submit_request(call, group_request(call, What::kDestroyGroup, 2), render_changed_group, 2);
}

/// Handles XGROUP CREATECONSUMER and XGROUP DELCONSUMER.
void run_xgroup_consumer(Call& call) {
  const bool creates = call.spec().id == CommandId::kXgroupCreateconsumer;
  types::ElementRequest request =
      group_request(call, creates ? What::kCreateConsumer : What::kDeleteConsumer, 2);
  request.arguments.push_back(call.arg(4));
  submit_request(call, request, render_changed_group, 2);
}

void run_xack(Call& call) {
  types::ElementRequest request = group_request(call, What::kAcknowledge);
  std::vector<types::StreamId> ids;
  if (!add_stream_ids(call, 3, &ids, &request)) {
    refuse_stream_ids(call, call.arg(2));
    return;
  }
  submit_request(call, request, render_integer);
}

/// Parses argument `index` as an integer. On failure, replies with `error` and returns nullopt.
std::optional<int64_t> number_or_error(Call& call, size_t index, std::string_view error) {
  const auto number = resp::parse_int64(call.arg(index));
  if (!number) {
    call.error(error);
  }
  return number;
}

void write_claimed(Call& call, types::ItemReader& items, size_t count) {
  const bool ids_only = call.slot().number != 0;
  if (!ids_only) {
    write_stream_entries(items, count, call.reply());
    return;
  }
  call.reply().array(count);
  for (size_t i = 0; i < count; ++i) {
    write_stream_id(items.next().value_or(std::string_view()), call.reply());
  }
}

void render_claimed(Call& call, Outcome& outcome) {
  if (has_group(call, outcome)) {
    types::ItemReader items(outcome.value.bytes());
    write_claimed(call, items, items.count() / (call.slot().number != 0 ? 1 : 2));
  }
}

/// Parses XCLAIM's options, starting at `index`. On failure, writes an error reply and returns
/// false.
bool read_claim_options(Call& call, size_t index, types::StreamClaim* claim) {
  for (; index < call.arg_count(); ++index) {
    const std::string_view word = call.arg(index);
    const bool has_value = index + 1 < call.arg_count();
    if (is_word(word, "force")) {
      claim->is_forced = true;
    } else if (is_word(word, "justid")) {
      claim->ids_only = true;
    } else if (has_value && is_word(word, "idle")) {
      claim->idle_ms =
          number_or_error(call, ++index, "ERR Invalid IDLE option argument for XCLAIM");
      claim->delivered_ms.reset();
      if (!claim->idle_ms) {
        return false;
      }
    } else if (has_value && is_word(word, "time")) {
      claim->delivered_ms =
          number_or_error(call, ++index, "ERR Invalid TIME option argument for XCLAIM");
      claim->idle_ms.reset();
      if (!claim->delivered_ms) {
        return false;
      }
    } else if (has_value && is_word(word, "retrycount")) {
      claim->deliveries =
          number_or_error(call, ++index, "ERR Invalid RETRYCOUNT option argument for XCLAIM");
      if (!claim->deliveries) {
        return false;
      }
    } else if (has_value && is_word(word, "lastid")) {
      const auto id = stream_id_argument(call, ++index);
      if (!id) {
        return false;
      }
      claim->last_id = *id;
    } else {
      call.error("ERR Unrecognized XCLAIM option '" + std::string(word) + "'");
      return false;
    }
  }
  if (claim->deliveries && *claim->deliveries < 0) {
    claim->deliveries.reset();
  }
  return true;
}

void run_xclaim(Call& call) {
  types::StreamClaim claim;
  const auto idle_ms = number_or_error(call, 4, "ERR Invalid min-idle-time argument for XCLAIM");
  if (!idle_ms) {
    return;
  }
  claim.idle_min_ms = *idle_ms;
  std::vector<types::StreamId> ids;
  size_t index = 5;
  for (; index < call.arg_count(); ++index) {
    const auto id = parse_stream_id(call.arg(index));
    if (!id) {
      break;
    }
    ids.push_back(*id);
  }
  if (!read_claim_options(call, index, &claim)) {
    return;
  }
  const std::string options = types::encode(claim);
  types::ElementRequest request = group_request(call, What::kClaim);
  request.arguments.push_back(call.arg(3));
  request.arguments.push_back(options);
  std::transform(ids.begin(), ids.end(), std::back_inserter(request.arguments), types::bytes_of);
  call.slot().number = claim.ids_only ? 1 : 0;
  submit_request(call, request, render_claimed);
}

void render_next_claimed(Call& call, Outcome& outcome) {
  if (!has_group(call, outcome)) {
    return;
  }
  types::ItemReader items(outcome.value.bytes());
  resp::ReplyWriter& reply = call.reply();
  reply.array(3);
  write_stream_id(items.next().value_or(std::string_view()), reply);
  write_claimed(call, items, static_cast<size_t>(outcome.integer));
  const size_t deleted = items.count();
  reply.array(deleted);
  for (size_t i = 0; i < deleted; ++i) {
    write_stream_id(items.next().value_or(std::string_view()), reply);
  }
}

void run_xautoclaim(Call& call) {
  constexpr int64_t kDefaultCount = 100;
  constexpr int64_t kCountMax = std::numeric_limits<int64_t>::max() / 16;
  types::StreamClaim claim;
  const auto idle_ms =
      number_or_error(call, 4, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  if (!idle_ms) {
    return;
  }
  const auto from = range_end_argument(call, 5, RangeEnd::kLowest);
  if (!from) {
    return;
  }
  claim.idle_min_ms = *idle_ms;
  claim.from = *from;
  claim.count = kDefaultCount;
  for (size_t i = 6; i < call.arg_count(); ++i) {
    if (is_word(call.arg(i), "count") && i + 1 < call.arg_count()) {
      const auto count = resp::parse_int64(call.arg(++i));
      if (!count || *count < 1 || *count > kCountMax) {
        return call.error("ERR COUNT must be > 0");
      }
      claim.count = *count;
    } else if (is_word(call.arg(i), "justid")) {
      claim.ids_only = true;
    } else {
      return call.error(error_text::kSyntax);
    }
  }
  const std::string options = types::encode(claim);
  types::ElementRequest request = group_request(call, What::kClaimNext);
  request.arguments.push_back(call.arg(3));
  request.arguments.push_back(options);
  call.slot().number = claim.ids_only ? 1 : 0;
  submit_request(call, request, render_next_claimed);
}

void render_pending_summary(Call& call, Outcome& outcome) {
  if (!has_group(call, outcome)) {
    return;
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(4);
  reply.integer(outcome.integer);
  const std::vector<std::string_view> items = items_of(outcome);
  if (items.empty()) {
    reply.null();
    reply.null();
    reply.null_array();
    return;
  }
  write_stream_id(items[0], reply);
  write_stream_id(items[1], reply);
  reply.array((items.size() - 2) / 2);
  for (size_t i = 2; i + 1 < items.size(); i += 2) {
    reply.array(2);
    reply.bulk(items[i]);
    reply.bulk(items[i + 1]);
  }
}

void render_pending_entries(Call& call, Outcome& outcome) {
  constexpr size_t kItemsEach = 4;
  if (!has_group(call, outcome)) {
    return;
  }
  resp::ReplyWriter& reply = call.reply();
  const std::vector<std::string_view> items = items_of(outcome);
  reply.array(items.size() / kItemsEach);
  for (size_t i = 0; i + kItemsEach <= items.size(); i += kItemsEach) {
    reply.array(kItemsEach);
    write_stream_id(items[i], reply);
    reply.bulk(items[i + 1]);
    reply.integer(resp::parse_int64(items[i + 2]).value_or(0));
    reply.integer(resp::parse_int64(items[i + 3]).value_or(0));
  }
}

void run_xpending(Call& call) {
  types::ElementRequest request = group_request(call, What::kPendingEntries);
  if (call.arg_count() == 3) {
    submit_request(call, request, render_pending_summary);
    return;
  }
  if (call.arg_count() < 6 || call.arg_count() > 9) {
    return call.error(error_text::kSyntax);
  }
  types::PendingRange range;
  size_t first = 3;
  if (is_word(call.arg(3), "idle")) {
    const auto idle_ms = integer_argument(call, 4);
    if (!idle_ms) {
      return;
    }
    if (call.arg_count() < 8) {
      return call.error(error_text::kSyntax);
    }
    range.idle_min_ms = *idle_ms;
    first = 5;
  }
  const auto count = integer_argument(call, first + 2);
  const auto from = count ? range_end_argument(call, first, RangeEnd::kLowest) : std::nullopt;
  const auto to = from ? range_end_argument(call, first + 1, RangeEnd::kHighest) : std::nullopt;
  if (!to) {
    return;
  }
  range.count = *count;
  range.from = *from;
  range.to = *to;
  if (first + 3 < call.arg_count()) {
    range.consumer = call.arg(first + 3);
  }
  const std::string wanted = types::encode(range);
  request.arguments.push_back(wanted);
  submit_request(call, request, render_pending_entries);
}

constexpr CommandSpec kXgroupSubcommands[] = {
    {.name = "xgroup|create",
     .id = CommandId::kXgroupCreate,
     .run = run_xgroup_create_or_setid,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer group.",
     .syntax = "key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read]"},
    {.name = "xgroup|createconsumer",
     .id = CommandId::kXgroupCreateconsumer,
     .run = run_xgroup_consumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "6.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer in a group. Returns 0 if the consumer already exists.",
     .syntax = "key group consumer"},
    {.name = "xgroup|delconsumer",
     .run = run_xgroup_consumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes a consumer and returns how many entries it had pending.",
     .syntax = "key group consumer"},
    {.name = "xgroup|destroy",
     .run = run_xgroup_destroy,
     .arity = 4,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Deletes a consumer group.",
     .syntax = "key group"},
    help_subcommand("xgroup|help", "5.0.0"),
    {.name = "xgroup|setid",
     .id = CommandId::kXgroupSetid,
     .run = run_xgroup_create_or_setid,
     .arity = -5,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Sets the last-delivered id of a consumer group.",
     .syntax = "key group <id | $> [ENTRIESREAD entries-read]"},
};

constexpr CommandSpec kStreamGroupsCommands[] = {
    {.name = "xack",
     .run = run_xack,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Acknowledges pending entries of a group and returns the number acknowledged.",
     .syntax = "key group id [id ...]"},
    {.name = "xautoclaim",
     .run = run_xautoclaim,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}),
     .since = "6.2.0",
     .complexity =
         "O(log N) for each pending entry examined, where N is the size of the collection",
     .summary = "Finds idle pending entries and transfers them to a consumer.",
     .syntax = "key group consumer min-idle-time start [COUNT count] [JUSTID]",
     .tips = "nondeterministic_output"},
    {.name = "xclaim",
     .run = run_xclaim,
     .arity = -6,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Transfers the given pending entries to a consumer.",
     .syntax = "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME "
               "unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]",
     .tips = "nondeterministic_output"},
    {.name = "xgroup",
     .arity = -2,
     .since = "5.0.0",
     .summary = "Manages consumer groups.",
     .subcommands = kXgroupSubcommands},
    {.name = "xpending",
     .run = run_xpending,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "5.0.0",
     .complexity = {"O(log N) for each entry or consumer returned and O(1) for each entry that "
                    "IDLE skips, where N is the size of the collection",
                    Growth::kReads},
     .summary = "Summarizes or lists the pending entries of a consumer group.",
     .syntax = "key group [[IDLE min-idle-time] start end count [consumer]]",
     .tips = "nondeterministic_output"},
};

}  // namespace

std::span<const CommandSpec> stream_groups_commands() {
  return kStreamGroupsCommands;
}

}  // namespace kindred::commands

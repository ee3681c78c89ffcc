#include <algorithm>
#include <limits>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/commands/streams/stream_ids.h"

// Implements the commands for consumer groups and their pending entries.

namespace kindred::commands {

namespace {

/// Reports what an XCLAIM or XAUTOCLAIM has done besides its reply, or replaces the reply with an
/// error.
void finish_claim(KeyCall& call, const types::ConsumerGroup& group) {
  call.notify("xgroup-createconsumer", group.has_new_consumer());
  call.add_memory(group.delivered_bytes());
  if (group.error() != types::StreamError::kNone) {
    call.discard_reply();
    call.error(no_group_error(call.arg(1), call.arg(2)));
  }
}

/// If an XGROUP subcommand has failed, writes the error reply and returns true.
bool xgroup_failed(KeyCall& call, const types::ConsumerGroup& group) {
  if (group.error() == types::StreamError::kNoKey) {
    call.error(
        "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want "
        "to use the MKSTREAM option to create an empty stream automatically.");
  } else if (group.error() == types::StreamError::kNoGroup) {
    call.error(no_group_of_key_error(call.arg(2), call.arg(3)));
  } else if (group.error() == types::StreamError::kGroupExists) {
    call.error("BUSYGROUP Consumer Group name already exists");
  }
  return group.error() != types::StreamError::kNone;
}

/// Handles XGROUP CREATE and XGROUP SETID.
void xgroup_create_or_setid(KeyCall& call) {
  const bool creates = call.spec().id == CommandId::kXgroupCreate;
  bool makes_stream = false;
  int64_t entries_read = types::StreamGroup::kUnknown;
  for (size_t i = 5; i < call.arg_count(); ++i) {
    if (creates && is_word(call.arg(i), "mkstream")) {
      makes_stream = true;
    } else if (is_word(call.arg(i), "entriesread") && i + 1 < call.arg_count()) {
      const auto read = integer_argument(call, ++i);
      if (!read) {
        return;
      }
      if (*read < 0 && *read != types::StreamGroup::kUnknown) {
        return call.error("ERR value for ENTRIESREAD must be positive or -1");
      }
      entries_read = *read;
    } else {
      return call.error(subcommand_arity_error(*find_command("xgroup"), call.arg(1)));
    }
  }
  std::optional<types::StreamId> id;
  if (call.arg(4) != "$") {
    id = creates ? stream_id_argument(call, 4) : range_end_argument(call, 4, RangeEnd::kLowest);
    if (!id) {
      return;
    }
  }
  types::ConsumerGroup group(call.key(), call.arg(3));
  creates ? group.create(id, entries_read, makes_stream) : group.set_id(id, entries_read);
  if (!xgroup_failed(call, group)) {
    call.notify("xgroup-create", creates);
    call.notify("xgroup-setid", !creates);
    call.reply().ok();
  }
}

void xgroup_destroy(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3));
  const bool existed = group.destroy();
  call.notify("xgroup-destroy", existed);
  if (group.error() == types::StreamError::kNoGroup || !xgroup_failed(call, group)) {
    call.reply().integer(existed ? 1 : 0);
  }
}

void xgroup_createconsumer(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3), call.arg(4));
  const bool is_new = group.create_consumer();
  call.notify("xgroup-createconsumer", is_new);
  if (!xgroup_failed(call, group)) {
    call.reply().integer(is_new ? 1 : 0);
  }
}

void xgroup_delconsumer(KeyCall& call) {
  types::ConsumerGroup group(call.key(), call.arg(3), call.arg(4));
  const std::optional<size_t> pending = group.delete_consumer();
  call.notify("xgroup-delconsumer", pending.has_value());
  if (!xgroup_failed(call, group)) {
    call.reply().integer(static_cast<int64_t>(pending.value_or(0)));
  }
}

void xack(KeyCall& call) {
  if (auto ids = parse_stream_ids(call, call.args().subspan(3), call.arg(2))) {
    types::ConsumerGroup group(call.key(), call.arg(2));
    call.reply().integer(static_cast<int64_t>(group.acknowledge(*ids)));
  } else if (!reject_ids_if_present(call, call.arg(2))) {
    call.reply().integer(0);
  }
}

/// Parses argument `index` as an integer. On failure, replies with `error` and returns nullopt.
std::optional<int64_t> number_or_error(KeyCall& call, size_t index, std::string_view error) {
  const auto number = resp::parse_int64(call.arg(index));
  if (!number) {
    call.error(error);
  }
  return number;
}

/// Parses XCLAIM's options, starting at `index`. On failure, writes an error reply and returns
/// false.
bool read_claim_options(KeyCall& call, size_t index, types::StreamClaim* claim) {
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

void xclaim(KeyCall& call) {
  types::StreamClaim claim;
  const auto idle_ms = number_or_error(call, 4, "ERR Invalid min-idle-time argument for XCLAIM");
  if (!idle_ms) {
    return;
  }
  claim.idle_min_ms = *idle_ms;
  size_t index = 5;
  while (index < call.arg_count() && parse_stream_id(call.arg(index))) {
    ++index;
  }
  if (!read_claim_options(call, index, &claim)) {
    return;
  }
  if (const auto ids = parse_stream_ids(call, call.args().subspan(5, index - 5), call.arg(2))) {
    types::ConsumerGroup group(call.key(), call.arg(2), call.arg(3));
    group.claim(claim, *ids, EntryReply(call, claim.ids_only));
    finish_claim(call, group);
  }
}

void xautoclaim(KeyCall& call) {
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
  call.reply().array(3);
  const size_t cursor_gap = call.leave_gap();
  types::ConsumerGroup group(call.key(), call.arg(2), call.arg(3));
  std::vector<std::string> deleted;
  types::StreamId cursor;
  {
    EntryReply claimed(call, claim.ids_only);
    cursor = group.claim_next(claim, [&](const types::StreamEntry& entry) {
      entry.fields.empty() ? deleted.push_back(types::text_of(entry.id)) : claimed(entry);
    });
  }
  write_bulks(call.reply(), deleted);
  call.fill_gap(cursor_gap, [&](resp::ReplyWriter& reply) { reply.bulk(types::text_of(cursor)); });
  finish_claim(call, group);
}

void summarize_pending(KeyCall& call) {
  const std::string_view name = call.arg(2);
  const auto view = types::StreamView::of_pending(call.key(), name);
  const types::StreamGroup* group = view.stream().find_group(name);
  if (group == nullptr) {
    return call.error(no_group_error(call.arg(1), name));
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(4);
  reply.integer(static_cast<int64_t>(view.pending(name)));
  if (group->pending.empty()) {
    reply.null();
    reply.null();
    return reply.null_array();
  }
  reply.bulk(types::text_of(group->pending.front().id));
  reply.bulk(types::text_of(group->pending.back().id));
  std::set<std::string_view> consumers;
  for (const types::PendingEntry& pending : group->pending) {
    consumers.insert(pending.consumer);
  }
  reply.array(consumers.size());
  for (const std::string_view consumer : consumers) {
    reply.array(2);
    reply.bulk(consumer);
    reply.bulk(std::to_string(view.pending(name, consumer)));
  }
}

void list_pending(KeyCall& call, const types::PendingRange& range) {
  const auto view = types::StreamView::of_pending(call.key(), call.arg(2), range);
  const types::StreamGroup* group = view.stream().find_group(call.arg(2));
  if (group == nullptr) {
    return call.error(no_group_error(call.arg(1), call.arg(2)));
  }
  std::vector<const types::PendingEntry*> listed;
  for (const types::PendingEntry& pending : group->pending) {
    if (std::ssize(listed) < range.count && range.matches(pending, call.now_ms())) {
      listed.push_back(&pending);
    }
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(listed.size());
  for (const types::PendingEntry* pending : listed) {
    reply.array(4);
    reply.bulk(types::text_of(pending->id));
    reply.bulk(pending->consumer);
    reply.integer(std::max<int64_t>(pending->idle_ms(call.now_ms()), 0));
    reply.integer(pending->deliveries);
  }
}

void xpending(KeyCall& call) {
  if (call.arg_count() == 3) {
    return summarize_pending(call);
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
  list_pending(call, range);
}

constexpr CommandSpec kXgroupSubcommands[] = {
    {.name = "xgroup|create",
     .id = CommandId::kXgroupCreate,
     .on_key = xgroup_create_or_setid,
     .arity = -5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer group.",
     .syntax = "key group <id | $> [MKSTREAM] [ENTRIESREAD entries-read]"},
    {.name = "xgroup|createconsumer",
     .id = CommandId::kXgroupCreateconsumer,
     .on_key = xgroup_createconsumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kInsert}, 2),
     .since = "6.2.0",
     .complexity = "O(log N) in the number of elements",
     .summary = "Creates a consumer in a group. Returns 0 if the consumer already exists.",
     .syntax = "key group consumer"},
    {.name = "xgroup|delconsumer",
     .on_key = xgroup_delconsumer,
     .arity = 5,
     .flags = {CommandFlag::kWrite},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kDelete}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element removed, where N is the size of the collection",
     .summary = "Removes a consumer and returns how many entries it had pending.",
     .syntax = "key group consumer"},
    {.name = "xgroup|destroy",
     .on_key = xgroup_destroy,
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
     .on_key = xgroup_create_or_setid,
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
     .on_key = xack,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kUpdate}),
     .since = "5.0.0",
     .complexity = "O(log N) for each element given, where N is the size of the collection",
     .summary = "Acknowledges pending entries of a group and returns the number acknowledged.",
     .syntax = "key group id [id ...]"},
    {.name = "xautoclaim",
     .on_key = xautoclaim,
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
     .on_key = xclaim,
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
     .on_key = xpending,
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

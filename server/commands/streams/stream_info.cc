#include <algorithm>
#include <map>
#include <span>
#include <string_view>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "replication/types/stream/stream_access.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/commands/streams/stream_ids.h"
#include "server/session/diagnostics/ring_view.h"

// Implements XINFO.

namespace kindred::commands {

namespace {

void write_id(std::string_view name, const types::StreamId& id, resp::ReplyWriter& reply) {
  reply.bulk(name);
  reply.bulk(types::text_of(id));
}

/// Writes a consumer group's entries-read and lag fields.
void write_progress(const types::Stream& stream, const types::StreamGroup& group,
                    resp::ReplyWriter& reply) {
  reply.bulk("entries-read");
  if (group.entries_read == types::StreamGroup::kUnknown) {
    reply.null();
  } else {
    reply.integer(group.entries_read);
  }
  reply.bulk("lag");
  if (const auto lag = stream.lag_of(group); lag) {
    reply.integer(*lag);
  } else {
    reply.null();
  }
}

/// The pending entries of each consumer, ordered by id.
using PendingOfConsumers = std::map<std::string_view, std::vector<const types::PendingEntry*>>;

PendingOfConsumers pending_of_consumers(const types::StreamGroup& group) {
  PendingOfConsumers pending;
  for (const auto& [consumer, times] : group.consumers) {
    pending[consumer];
  }
  for (const types::PendingEntry& entry : group.pending) {
    pending[entry.consumer].push_back(&entry);
  }
  return pending;
}

void xinfo_groups(KeyCall& call) {
  const auto view = types::StreamView::of_groups(call.key());
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(view.stream().groups.size());
  for (const auto& [name, group] : view.stream().groups) {
    reply.map(6);
    session::write_text_field(reply, "name", name);
    session::write_number_field(reply, "consumers", view.consumers(name));
    session::write_number_field(reply, "pending", view.pending(name));
    write_id("last-delivered-id", group.last_id, reply);
    write_progress(view.stream(), group, reply);
  }
}

void xinfo_consumers(KeyCall& call) {
  const auto view = types::StreamView::of_consumers(call.key(), call.arg(3));
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  const types::StreamGroup* group = view.stream().find_group(call.arg(3));
  if (group == nullptr) {
    return call.error(no_group_of_key_error(call.arg(2), call.arg(3)));
  }
  const uint64_t now_ms = call.now_ms();
  resp::ReplyWriter& reply = call.reply();
  reply.array(group->consumers.size());
  for (const auto& [name, times] : group->consumers) {
    reply.map(4);
    session::write_text_field(reply, "name", name);
    session::write_number_field(reply, "pending", view.pending(call.arg(3), name));
    session::write_number_field(reply, "idle", now_ms - std::min(now_ms, times.seen_ms));
    reply.bulk("inactive");
    reply.integer(times.active_ms == types::StreamConsumer::kNever
                      ? -1
                      : static_cast<int64_t>(now_ms - std::min(now_ms, times.active_ms)));
  }
}

/// Writes the fields that XINFO STREAM reports both with and without FULL.
void write_metrics(const types::Stream& stream, resp::ReplyWriter& reply) {
  constexpr uint64_t kEntriesPerNode = 100;  // Redis's default stream-node-max-entries.
  const uint64_t keys = (stream.length + kEntriesPerNode - 1) / kEntriesPerNode;
  session::write_number_field(reply, "length", stream.length);
  session::write_number_field(reply, "radix-tree-keys", keys);
  session::write_number_field(reply, "radix-tree-nodes", keys + 1);
  write_id("last-generated-id", stream.metadata.last_id, reply);
  write_id("max-deleted-entry-id", stream.metadata.max_deleted_id, reply);
  session::write_number_field(reply, "entries-added", stream.metadata.entries_added);
  write_id("recorded-first-entry-id", stream.first_id(), reply);
}

void describe_stream(KeyCall& call) {
  const auto view = types::StreamView::of_first_entry(call.key());
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(10);
  write_metrics(view.stream(), reply);
  session::write_number_field(reply, "groups", view.groups());
  for (const bool is_first : {true, false}) {
    reply.bulk(is_first ? "first-entry" : "last-entry");
    if (view.stream().entries.empty()) {
      reply.null();
    } else {
      write_stream_entry(is_first ? view.stream().entries.front() : view.stream().entries.back(),
                         reply);
    }
  }
}

/// Writes up to `count` pending entries, each with its consumer's name if `names_consumer` is set.
void write_pending(std::span<const types::PendingEntry* const> pending, bool names_consumer,
                   size_t count, resp::ReplyWriter& reply) {
  pending = pending.first(std::min(count, pending.size()));
  reply.bulk("pending");
  reply.array(pending.size());
  for (const types::PendingEntry* entry : pending) {
    reply.array(names_consumer ? 4 : 3);
    reply.bulk(types::text_of(entry->id));
    if (names_consumer) {
      reply.bulk(entry->consumer);
    }
    reply.integer(static_cast<int64_t>(entry->delivered_ms));
    reply.integer(entry->deliveries);
  }
}

void write_full_group(const types::StreamView& view, std::string_view name,
                      const types::StreamGroup& group, size_t count, resp::ReplyWriter& reply) {
  reply.map(7);
  session::write_text_field(reply, "name", name);
  write_id("last-delivered-id", group.last_id, reply);
  write_progress(view.stream(), group, reply);
  session::write_number_field(reply, "pel-count", view.pending(name));
  std::vector<const types::PendingEntry*> all;
  all.reserve(group.pending.size());
  for (const types::PendingEntry& entry : group.pending) {
    all.push_back(&entry);
  }
  write_pending(all, true, count, reply);
  const PendingOfConsumers pending = pending_of_consumers(group);
  reply.bulk("consumers");
  reply.array(group.consumers.size());
  for (const auto& [consumer, times] : group.consumers) {
    reply.map(5);
    session::write_text_field(reply, "name", consumer);
    session::write_number_field(reply, "seen-time", times.seen_ms);
    reply.bulk("active-time");
    reply.integer(static_cast<int64_t>(times.active_ms));  // kNever becomes -1.
    session::write_number_field(reply, "pel-count", view.pending(name, consumer));
    write_pending(pending.at(consumer), false, count, reply);
  }
}

void describe_full_stream(KeyCall& call, size_t count) {
  const auto view = types::StreamView::of_all(call.key(), count);
  if (!view.stream().exists) {
    return call.error(error_text::kNoSuchKey);
  }
  resp::ReplyWriter& reply = call.reply();
  reply.map(9);
  write_metrics(view.stream(), reply);
  reply.bulk("entries");
  const size_t entries = std::min(count, view.stream().entries.size());
  reply.array(entries);
  for (size_t i = 0; i < entries; ++i) {
    write_stream_entry(view.stream().entries[i], reply);
  }
  reply.bulk("groups");
  reply.array(view.stream().groups.size());
  for (const auto& [name, group] : view.stream().groups) {
    write_full_group(view, name, group, count, reply);
  }
}

void xinfo_stream(KeyCall& call) {
  constexpr int64_t kDefaultCount = 10;
  if (call.arg_count() == 3) {
    return describe_stream(call);
  }
  const bool has_count = call.arg_count() == 6;
  if ((call.arg_count() != 4 && !has_count) || !is_word(call.arg(3), "full") ||
      (has_count && !is_word(call.arg(4), "count"))) {
    return call.error(subcommand_arity_error(*find_command("xinfo"), call.arg(1)));
  }
  int64_t count = kDefaultCount;
  if (has_count) {
    const auto given = integer_argument(call, 5);
    if (!given) {
      return;
    }
    count = *given < 0 ? kDefaultCount : *given;
  }
  describe_full_stream(call, count == 0 ? SIZE_MAX : static_cast<size_t>(count));
}

constexpr CommandSpec kXinfoSubcommands[] = {
    {.name = "xinfo|consumers",
     .on_key = xinfo_consumers,
     .arity = 4,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each consumer, where N is the size of the collection",
     .summary = "Lists the consumers of a group.",
     .syntax = "key group",
     .tips = "nondeterministic_output"},
    {.name = "xinfo|groups",
     .on_key = xinfo_groups,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each group, where N is the size of the collection",
     .summary = "Lists the groups of a stream.",
     .syntax = "key"},
    help_subcommand("xinfo|help", "5.0.0"),
    {.name = "xinfo|stream",
     .on_key = xinfo_stream,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}, 2),
     .since = "5.0.0",
     .complexity = "O(log N) for each element returned, where N is the size of the collection",
     .summary = "Describes a stream. FULL includes its entries and consumer groups.",
     .syntax = "key [FULL [COUNT count]]"},
};

constexpr CommandSpec kStreamInfoCommands[] = {
    {.name = "xinfo",
     .arity = -2,
     .since = "5.0.0",
     .summary = "Inspects streams, consumer groups and consumers.",
     .subcommands = kXinfoSubcommands},
};

}  // namespace

std::span<const CommandSpec> stream_info_commands() {
  return kStreamInfoCommands;
}

}  // namespace kindred::commands

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/glob.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"

// Implements the pub/sub commands.

namespace kindred::commands {

namespace {

session::SubscriptionKind subscription_kind_of(CommandId id) {
  switch (id) {
    case CommandId::kPsubscribe:
    case CommandId::kPunsubscribe:
      return session::SubscriptionKind::kPattern;
    case CommandId::kSsubscribe:
    case CommandId::kSunsubscribe:
    case CommandId::kSpublish:
    case CommandId::kPubsubShardchannels:
    case CommandId::kPubsubShardnumsub:
      return session::SubscriptionKind::kShardChannel;
    default:
      return session::SubscriptionKind::kChannel;
  }
}

/// Returns the subscription count for a reply. Channels and patterns are counted together, and
/// shard channels separately.
int64_t counted_channels(const session::Session& session, session::SubscriptionKind kind) {
  const session::Subscriber& subscriber = session.subscriber();
  const size_t count = kind == session::SubscriptionKind::kShardChannel
                           ? subscriber.names(kind).size()
                           : subscriber.names(session::SubscriptionKind::kChannel).size() +
                                 subscriber.names(session::SubscriptionKind::kPattern).size();
  return static_cast<int64_t>(count);
}

/// Writes one confirmation, such as ["subscribe", name, count]. It is a push message, so CLIENT
/// REPLY OFF does not suppress it.
void render_change(Call& call, session::SubscriptionKind kind, const std::string* name) {
  call.slot().suppressed = false;
  resp::ReplyWriter& reply = call.reply();
  reply.push(3);
  reply.bulk(call.spec().name);
  if (name != nullptr) {
    reply.bulk(*name);
  } else {
    reply.null();
  }
  reply.integer(counted_channels(call.session(), kind));
}

using PollKind = notifications::PollQuery::Kind;

/// Sends a PUBLISH or PUBSUB query to all nodes. A message is handed to the subscribers before the
/// publisher receives its reply.
Async<> query_subscribers(Call& call, PollKind kind) {
  const bool is_sharded =
      subscription_kind_of(call.spec().id) == session::SubscriptionKind::kShardChannel;
  notifications::PollQuery query{kind, is_sharded};
  std::vector<std::string> channels;
  if (kind == PollKind::kPublish) {
    query.names.emplace_back(call.arg(1));
    query.set_message(call.arg(2));
  } else if (kind == PollKind::kChannels) {
    query.names.emplace_back(call.arg_count() == 3 ? call.arg(2) : "*");
  } else {
    channels.assign(call.args().begin() + 2, call.args().end());
    query.names = channels;
  }
  AsyncTask::of(call).release_arguments();
  notifications::Tally tally = co_await poll_nodes(call, std::move(query));
  if (std::ranges::any_of(tally, [](const auto& channel) {
        return channel.second >= session::PubSub::kUndecided;
      })) {
    co_return call.error(resp::kGlobTooCostlyError);
  }
  resp::ReplyWriter& reply = call.reply();
  if (kind == PollKind::kChannels) {
    reply.array(tally.size());
    for (const auto& [name, count] : tally) {
      reply.bulk(name);
    }
  } else if (kind == PollKind::kListeners) {
    reply.array(2 * channels.size());
    for (const std::string& name : channels) {
      reply.bulk(name);
      reply.integer(static_cast<int64_t>(tally[name]));
    }
  } else {
    reply.integer(static_cast<int64_t>(kind == PollKind::kPatterns ? tally.size() : tally[""]));
  }
}

template <PollKind kKind>
void run_subscriber_query(Call& call) {
  start_async(call, [](Call& lasting) { return query_subscribers(lasting, kKind); });
}

void run_subscribe(Call& call) {
  const session::SubscriptionKind kind = subscription_kind_of(call.spec().id);
  for (size_t i = 1; i < call.arg_count(); ++i) {
    const std::string name(call.arg(i));
    call.session().subscriber().subscribe(kind, name);
    render_change(call, kind, &name);
  }
}

void run_unsubscribe(Call& call) {
  const session::SubscriptionKind kind = subscription_kind_of(call.spec().id);
  session::Session& session = call.session();
  std::vector<std::string> names(call.args().begin() + 1, call.args().end());
  if (names.empty()) {
    const session::Subscriber::Names& all = session.subscriber().names(kind);
    names.assign(all.begin(), all.end());
  }
  if (names.empty()) {
    render_change(call, kind, nullptr);
  }
  for (const std::string& name : names) {
    session.subscriber().unsubscribe(kind, name);
    render_change(call, kind, &name);
  }
}

void run_pubsub_channels(Call& call) {
  call.arg_count() > 3 ? call.error(subcommand_error(call))
                       : run_subscriber_query<PollKind::kChannels>(call);
}

constexpr CommandSpec kPubsubSubcommands[] = {
    {.name = "pubsub|channels",
     .run = run_pubsub_channels,
     .arity = -2,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.8.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Lists the channels that have subscribers on any node.",
     .syntax = "[pattern]"},
    help_subcommand("pubsub|help", "6.2.0"),
    {.name = "pubsub|numpat",
     .run = run_subscriber_query<PollKind::kPatterns>,
     .arity = 2,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.8.0",
     .complexity = "O(1)",
     .summary = "Returns the number of distinct patterns subscribed to across all nodes."},
    {.name = "pubsub|numsub",
     .run = run_subscriber_query<PollKind::kListeners>,
     .arity = -2,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "2.8.0",
     .complexity = "O(N) in the number of channels named",
     .summary = "Returns the number of subscribers of channels across all nodes.",
     .syntax = "[channel ...]"},
    {.name = "pubsub|shardchannels",
     .id = CommandId::kPubsubShardchannels,
     .run = run_pubsub_channels,
     .arity = -2,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "7.0.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Lists the shard channels that have subscribers on any node.",
     .syntax = "[pattern]"},
    {.name = "pubsub|shardnumsub",
     .id = CommandId::kPubsubShardnumsub,
     .run = run_subscriber_query<PollKind::kListeners>,
     .arity = -2,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale},
     .since = "7.0.0",
     .complexity = "O(N) in the number of channels named",
     .summary = "Returns the number of subscribers of shard channels across all nodes.",
     .syntax = "[shardchannel ...]"},
};

constexpr CommandFlags kSubscriptionFlags = {CommandFlag::kPubsub, CommandFlag::kNoscript,
                                             CommandFlag::kLoading, CommandFlag::kStale};

constexpr CommandSpec kPubsubCommands[] = {
    {.name = "psubscribe",
     .id = CommandId::kPsubscribe,
     .run = run_subscribe,
     .waits_for_all = true,
     .arity = -2,
     .flags = kSubscriptionFlags,
     .channels = {.first = 1, .is_list = true, .is_pattern = true},
     .since = "2.0.0",
     .complexity = "O(N) in the number of patterns",
     .summary = "Subscribes to the channels that match patterns.",
     .syntax = "pattern [pattern ...]"},
    {.name = "publish",
     .id = CommandId::kPublish,
     .run = run_subscriber_query<PollKind::kPublish>,
     .arity = 3,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast},
     .channels = {.first = 1},
     .since = "2.0.0",
     .complexity = "O(N) in the number of subscribers and patterns",
     .summary = "Sends a message to a channel's subscribers on all nodes, and returns their "
                "number. Delivery is at most once.",
     .syntax = "channel message"},
    {.name = "pubsub",
     .arity = -2,
     .since = "2.8.0",
     .summary = "Inspects channels and subscriptions.",
     .subcommands = kPubsubSubcommands},
    {.name = "punsubscribe",
     .id = CommandId::kPunsubscribe,
     .run = run_unsubscribe,
     .waits_for_all = true,
     .arity = -1,
     .flags = kSubscriptionFlags,
     .since = "2.0.0",
     .complexity = "O(N) in the number of patterns",
     .summary = "Unsubscribes from the given patterns, or from all patterns.",
     .syntax = "[pattern ...]"},
    {.name = "spublish",
     .id = CommandId::kSpublish,
     .run = run_subscriber_query<PollKind::kPublish>,
     .arity = 3,
     .flags = {CommandFlag::kPubsub, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast},
     .keys = single_key({KeyFlag::kNotKey}),
     .channels = {.first = 1},
     .since = "7.0.0",
     .complexity = "O(N) in the number of subscribers",
     .summary =
         "Sends a message to a shard channel's subscribers on all nodes. Delivery is at most once.",
     .syntax = "shardchannel message"},
    {.name = "ssubscribe",
     .id = CommandId::kSsubscribe,
     .run = run_subscribe,
     .waits_for_all = true,
     .arity = -2,
     .flags = kSubscriptionFlags,
     .keys = key_range(1, -1, {KeyFlag::kNotKey}),
     .channels = {.first = 1, .is_list = true},
     .since = "7.0.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Subscribes to shard channels.",
     .syntax = "shardchannel [shardchannel ...]"},
    {.name = "subscribe",
     .id = CommandId::kSubscribe,
     .run = run_subscribe,
     .waits_for_all = true,
     .arity = -2,
     .flags = kSubscriptionFlags,
     .channels = {.first = 1, .is_list = true},
     .since = "2.0.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Subscribes to channels.",
     .syntax = "channel [channel ...]"},
    {.name = "sunsubscribe",
     .id = CommandId::kSunsubscribe,
     .run = run_unsubscribe,
     .waits_for_all = true,
     .arity = -1,
     .flags = kSubscriptionFlags,
     .keys = key_range(1, -1, {KeyFlag::kNotKey}),
     .since = "7.0.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Unsubscribes from the given shard channels, or from all shard channels.",
     .syntax = "[shardchannel ...]"},
    {.name = "unsubscribe",
     .id = CommandId::kUnsubscribe,
     .run = run_unsubscribe,
     .waits_for_all = true,
     .arity = -1,
     .flags = kSubscriptionFlags,
     .since = "2.0.0",
     .complexity = "O(N) in the number of channels",
     .summary = "Unsubscribes from the given channels, or from all channels.",
     .syntax = "[channel ...]"},
};

}  // namespace

std::span<const CommandSpec> pubsub_commands() {
  return kPubsubCommands;
}

}  // namespace kindred::commands

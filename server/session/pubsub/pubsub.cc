#include "server/session/pubsub/pubsub.h"

#include <algorithm>
#include <map>
#include <string>

#include "protocol/command/keyspace_events.h"
#include "protocol/resp/glob.h"

namespace kindred::session {

/// A subscriber whose own patterns take too long would miss the message, so it is disconnected,
/// like one that reads too slowly. Subscribers are charged only once all patterns together have
/// taken that long, which they normally do not.
void PubSub::visit_matching(std::string_view channel, const auto& visit) {
  const size_t steps_max = (size_t{4} << 20) + 16 * channel.size();
  size_t total = 0;
  std::map<uint32_t, size_t> charged;  // Keyed by the session's index.
  const auto has_steps_left = [&](SessionId id) { return charged[id.index] <= steps_max; };
  for (const auto& [pattern, listeners] : channels_.of(SubscriptionKind::kPattern)) {
    if (total > steps_max && std::ranges::none_of(listeners, has_steps_left)) {
      continue;
    }
    size_t steps = 0;
    if (resp::glob_match_within(pattern, channel, resp::GlobCase::kSensitive, steps_max, &steps) ==
        resp::GlobMatch::kYes) {
      visit(pattern, listeners);
    }
    if (total += steps; total <= steps_max) {
      continue;
    }
    for (const SessionId id : listeners) {
      if (has_steps_left(id) && (charged[id.index] += steps) > steps_max && kill_) {
        kill_(id, "its PSUBSCRIBE patterns take too long to match; use fewer or simpler ones");
      }
    }
  }
}

size_t PubSub::publish(const Publication& publication) {
  size_t receivers = 0;
  const auto deliver = [&](const std::vector<SessionId>& listeners, std::string_view kind,
                           const std::string* pattern) {
    const auto write = [&](resp::ReplyWriter& writer) {
      writer.push(pattern != nullptr ? 4 : 3);
      writer.bulk(kind);
      if (pattern != nullptr) {
        writer.bulk(*pattern);
      }
      writer.bulk(publication.channel);
      writer.bulk(publication.message);
    };
    for (const SessionId id : listeners) {
      push_(id, std::cref(write));
    }
    receivers += listeners.size();
  };
  const SubscriptionKind kind =
      publication.to_shard_channel ? SubscriptionKind::kShardChannel : SubscriptionKind::kChannel;
  if (const auto* listeners = channels_.listeners(kind, publication.channel)) {
    deliver(*listeners, publication.to_shard_channel ? "smessage" : "message", nullptr);
  }
  if (!publication.to_shard_channel) {
    visit_matching(publication.channel, [&](const std::string& pattern, const auto& listeners) {
      deliver(listeners, "pmessage", &pattern);
    });
  }
  return receivers;
}

notifications::Tally PubSub::answer(const notifications::PollQuery& query) {
  const SubscriptionKind kind =
      query.of_shard_channels ? SubscriptionKind::kShardChannel : SubscriptionKind::kChannel;
  const std::vector<std::string>& words = query.words;
  const auto listeners_of = [&](const std::string& channel) {
    const auto* listeners = channels_.listeners(kind, channel);
    return listeners != nullptr ? listeners->size() : 0;
  };
  notifications::Tally tally;
  switch (query.kind) {
    case notifications::PollQuery::Kind::kPublish:
      tally[""] = publish({query.of_shard_channels, words[0], query.message()});
      break;
    case notifications::PollQuery::Kind::kReceivers:
      tally[""] = listeners_of(words[0]);
      if (!query.of_shard_channels) {
        visit_matching(words[0], [&](const std::string&, const auto& listeners) {
          tally[""] += listeners.size();
        });
      }
      break;
    case notifications::PollQuery::Kind::kChannels: {
      resp::GlobMatcher glob;
      for (const auto& [name, listeners] : channels_.of(kind)) {
        const resp::GlobMatch match = glob.match(words[0], name);
        if (match == resp::GlobMatch::kTooCostly) {
          return {{name, kUndecided}};
        }
        if (match == resp::GlobMatch::kYes) {
          tally[name] = listeners.size();
        }
      }
      break;
    }
    case notifications::PollQuery::Kind::kListeners:
      for (const std::string& name : words) {
        tally[name] = listeners_of(name);
      }
      break;
    case notifications::PollQuery::Kind::kPatterns:
      for (const auto& [name, listeners] : channels_.of(SubscriptionKind::kPattern)) {
        tally[name] = listeners.size();
      }
      break;
    default:
      break;
  }
  return tally;
}

void PubSub::publish_events(const notifications::Changes& changes, uint32_t classes) {
  if (channels_.count(SubscriptionKind::kChannel) + channels_.count(SubscriptionKind::kPattern) ==
      0) {
    return;
  }
  for (const notifications::KeyEvent& event : changes.events) {
    if ((classes & event.event_class) == 0) {
      continue;
    }
    const std::string database =
        std::string("@").append(std::to_string(event.database)).append("__:");
    if ((classes & event_class::kKeyspace) != 0) {
      publish({false, "__keyspace" + database + event.key, event.name});
    }
    if ((classes & event_class::kKeyevent) != 0) {
      publish({false, "__keyevent" + database + event.name, event.key});
    }
  }
}

void PubSub::add_monitor(SessionId id) {
  monitors_.push_back(id);
  node_monitors_.fetch_add(1, std::memory_order_relaxed);
}

void PubSub::remove_monitor(SessionId id) {
  std::erase(monitors_, id);
  node_monitors_.fetch_sub(1, std::memory_order_relaxed);
}

void PubSub::send_to_monitors(std::string_view line) {
  const auto write = [&](resp::ReplyWriter& writer) { writer.simple_string(line); };
  for (const SessionId id : monitors_) {
    push_(id, std::cref(write));
  }
}

}  // namespace kindred::session

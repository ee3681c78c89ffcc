// The part of SessionHub that handles pub/sub messages, cluster-wide queries and key changes.
#include <utility>

#include "protocol/command/keyspace_events.h"
#include "protocol/resp/glob.h"
#include "replication/ring/invariant.h"
#include "server/session/hub.h"

namespace kindred {

size_t SessionHub::publish(const Publication& publication) {
  size_t told = 0;
  const auto tell = [&](const std::vector<SessionId>& listeners, std::string_view kind,
                        const std::string* pattern) {
    for (const SessionId id : listeners) {
      Session* const session = find(id);
      require(session != nullptr, "a closed session must not have subscriptions");
      session->push([&](ReplyWriter& writer) {
        writer.push(pattern != nullptr ? 4 : 3);
        writer.bulk(kind);
        if (pattern != nullptr) {
          writer.bulk(*pattern);
        }
        writer.bulk(publication.channel);
        writer.bulk(publication.message);
      });
    }
    told += listeners.size();
  };
  const SubscriptionKind kind =
      publication.to_shard_channel ? SubscriptionKind::kShardChannel : SubscriptionKind::kChannel;
  if (const auto* listeners = channels_.listeners(kind, publication.channel)) {
    tell(*listeners, publication.to_shard_channel ? "smessage" : "message", nullptr);
  }
  if (!publication.to_shard_channel) {
    channels_.for_each(SubscriptionKind::kPattern,
                       [&](const std::string& pattern, const std::vector<SessionId>& listeners) {
                         if (glob_match(pattern, publication.channel)) {
                           tell(listeners, "pmessage", &pattern);
                         }
                       });
  }
  return told;
}

Tally SessionHub::answer(const PollQuery& question) {
  const SubscriptionKind kind =
      question.of_shard_channels ? SubscriptionKind::kShardChannel : SubscriptionKind::kChannel;
  const std::vector<std::string>& words = question.words;
  const auto listeners_of = [&](const std::string& channel) {
    const auto* listeners = channels_.listeners(kind, channel);
    return listeners != nullptr ? listeners->size() : 0;
  };
  Tally tally;
  switch (question.kind) {
    case PollQuery::Kind::kNothing:
      if (!words.empty() && !scripts().store().keeps(words[0])) {
        tally[""] = 1;
      }
      break;
    case PollQuery::Kind::kKillScripts:
    case PollQuery::Kind::kBusyFunctions:
    case PollQuery::Kind::kScriptRuns:
    case PollQuery::Kind::kScriptVerdict:
      return scripts().answer(question);
    case PollQuery::Kind::kPublish:
      tally[""] = publish({question.of_shard_channels, words[0], question.message()});
      break;
    case PollQuery::Kind::kReceivers:
      tally[""] = listeners_of(words[0]);
      channels_.for_each(
          SubscriptionKind::kPattern, [&](const std::string& pattern, const auto& listeners) {
            tally[""] +=
                !question.of_shard_channels && glob_match(pattern, words[0]) ? listeners.size() : 0;
          });
      break;
    case PollQuery::Kind::kChannels:
      channels_.for_each(kind, [&](const std::string& name, const auto& listeners) {
        if (glob_match(words[0], name)) {
          tally[name] = listeners.size();
        }
      });
      break;
    case PollQuery::Kind::kListeners:
      for (const std::string& name : words) {
        tally[name] = listeners_of(name);
      }
      break;
    case PollQuery::Kind::kPatterns:
      channels_.for_each(
          SubscriptionKind::kPattern,
          [&](const std::string& name, const auto& listeners) { tally[name] = listeners.size(); });
      break;
    case PollQuery::Kind::kState:
      tally[worker_state::kBehind] =
          cluster_ == nullptr || cluster_->epoch < question.number ? 1 : 0;
      tally[worker_state::kWrites] = router_.is_drained() ? 0 : 1;
      break;
  }
  return tally;
}

void SessionHub::submit_noted(ClientToken token, const CommandSpec& spec,
                              const Operation& operation) {
  Operation noted = operation;
  if (const uint32_t wanted = wanted_changes(); wanted != 0) {
    const uint64_t client_id =
        sessions_[TokenParts::unpack(token).session.index].session->info().id;
    notifications_.asked(wanted, token, spec, operation,
                         {client_id, overlaps_read_quorum(operation)}, now_ms_);
    noted.flags |=
        is_write(operation.kind) && (wanted & ~kWantChangedKeys) != 0 ? op_flag::kWantEffects : 0;
  }
  if (router_.try_bypass(noted)) {
    service_->submit(token, noted);
  } else {
    router_.submit(token, noted, service_->mono_ms() + settings_.request_timeout_ms);
  }
}

bool SessionHub::overlaps_read_quorum(const Operation& write) const {
  if (cluster_ == nullptr || !is_write(write.kind)) {
    return true;
  }
  const Keyspace* keyspace = keyspace_of(write.key);
  const size_t read =
      keyspace != nullptr && keyspace->read != 0 ? keyspace->read : settings_.read_quorum;
  const size_t written = write.quorum.w != QuorumSpec::kAsConfigured   ? write.quorum.w
                         : keyspace != nullptr && keyspace->write != 0 ? keyspace->write
                                                                       : settings_.write_quorum;
  return read + written > cluster_->serving_replicas(write.key.partition).size();
}

/// Sends the collected keyspace events and cache invalidations to the cluster. This worker's own
/// tracking clients are notified directly, so that a client receives an invalidation together with
/// the reply to its own write, as in Redis.
void SessionHub::publish_changes() {
  Changes changes = std::exchange(notifications_.gathered(), {});
  tracking_.invalidate(changes);
  service_->publish_changes(std::move(changes));
}

void SessionHub::hear(const Changes& changes, bool with_keys) {
  if (with_keys) {
    tracking_.invalidate(changes);
  }
  if (channels_.count(SubscriptionKind::kChannel) + channels_.count(SubscriptionKind::kPattern) ==
      0) {
    return;
  }
  const uint32_t classes = settings_.notify_events;
  for (const KeyEvent& event : changes.events) {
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

}  // namespace kindred

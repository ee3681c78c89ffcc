#include "replication/notifications/notifier.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "replication/base/fields.h"

namespace kindred::notifications {

namespace {

/// The node stays subscribed to cache invalidations for this long after its last CLIENT TRACKING
/// client leaves. Subscribing again is expensive, because it makes all nodes scan for expiring
/// keys.
constexpr uint64_t kTrackingLingerUs = 10'000'000;

/// The state of a query that waits both for this node's workers and for other nodes.
struct PollSum {
  Notifier::Done done;
  Tally tally = {};
  bool all_answered = false;
  int parts_missing = 2;

  void end_part() {
    if (--parts_missing == 0) {
      done(std::move(tally), all_answered);
    }
  }
};

}  // namespace

Notifier::Notifier(NotificationPorts& ports, survey::Surveys& surveys, uint64_t run)
    : ports_(ports), surveys_(surveys), feed_(ports, surveys, run) {
  surveys.serve(survey::Topic::kWorkers, [this](NodeId, const auto& request, const auto& respond) {
    this->answer(request, respond);
  });
}

void Notifier::configure(const Settings& settings, bool sets_events_for_all, Now now) {
  settings_ = settings;
  feed_.set_cluster_scope(settings.has_cluster_scope);
  feed_.set_classes(settings.event_classes, sets_events_for_all, now);
}

void Notifier::poll(PollQuery query, Now now, Done done) {
  ask(std::move(query), Scope::kCluster, now, std::move(done));
}

/// With local quorums, PUBLISH, SCRIPT LOAD and CLIENT TRACKING do not wait for other data centres.
/// Commands whose purpose is to inspect the cluster still do.
Notifier::Scope Notifier::scope_of(const PollQuery& query) const {
  using Kind = PollQuery::Kind;
  if (!settings_.has_cluster_scope && !query.is_barrier() && !query.is_about_scripts()) {
    return Scope::kNode;
  }
  const bool may_be_local =
      query.is_barrier() || query.kind == Kind::kPublish || query.kind == Kind::kReceivers;
  return settings_.has_local_quorums && may_be_local ? Scope::kSite : Scope::kCluster;
}

void Notifier::poll_for_client(PollQuery query, Now now, Done done) {
  const Scope scope = scope_of(query);
  // CLIENT TRACKING sends this kind of query, to wait until the nodes know that this node
  // needs invalidations. The caches are cleared when a node that was not awaited confirms that.
  if (query.kind == PollQuery::Kind::kNothing) {
    tracked_us_ = now.mono_us;
    feed_.set_tracks(true, now);
    return ask(std::move(query), scope, now,
               [this, reply = std::move(done)](Tally tally, bool all_answered) {
                 feed_.mark_caches_active();
                 reply(std::move(tally), all_answered);
               });
  }
  ask(std::move(query), scope, now, std::move(done));
}

/// The peers that the result does not include still receive the query, because it may be a message
/// for their clients. This node's own workers are awaited without a deadline.
void Notifier::ask(PollQuery query, Scope scope, Now now, Done done) {
  const bool is_for_peers = scope != Scope::kNode || query.kind == PollQuery::Kind::kPublish;
  std::vector<NodeId> awaited;
  std::vector<NodeId> others;
  for (const survey::Peer& peer : surveys_.peers()) {
    if (is_for_peers && peer.is_up) {
      const bool counts = scope == Scope::kCluster || (scope == Scope::kSite && !peer.is_remote);
      (counts && !surveys_.is_overdue(peer.id) ? awaited : others).push_back(peer.id);
    }
  }
  if (!others.empty()) {
    surveys_.tell(std::move(others), survey::Topic::kWorkers, codec::encode(query),
                  query.large_message);
  }
  const size_t peers = surveys_.peers().size();
  const auto sum = std::make_shared<PollSum>(PollSum{std::move(done)});
  const auto add_answers = [sum, peers](const survey::Answers& answers, uint64_t /*now_us*/) {
    size_t valid = 0;
    for (const auto& [node, bytes] : answers) {
      if (const std::optional<Tally> tally = codec::decode<Tally>(bytes)) {
        add_to(&sum->tally, *tally);
        ++valid;
      }
    }
    sum->all_answered = valid == peers;
    sum->end_part();
  };
  if (awaited.empty()) {
    add_answers({}, now.mono_us);
  } else {
    surveys_.ask({.topic = survey::Topic::kWorkers,
                  .body = codec::encode(query),
                  .attachment = query.large_message,
                  .nodes = std::move(awaited),
                  .deadline_us =
                      now.mono_us + 2 * distance_us_ + uint64_t{settings_.poll_timeout_ms} * 1000},
                 add_answers);
  }
  ports_.ask_workers(std::move(query), [sum](const Tally& tally) {
    add_to(&sum->tally, tally);
    sum->end_part();
  });
}

void Notifier::answer(const survey::Request& request, const survey::Respond& respond) {
  if (std::optional<PollQuery> query = codec::decode<PollQuery>(request.body)) {
    query->large_message = request.attachment;
    ports_.ask_workers(std::move(*query),
                       [respond](const Tally& tally) { respond(codec::encode(tally)); });
  }
}

void Notifier::tick(bool has_tracking_clients, Now now) {
  if (has_tracking_clients) {
    tracked_us_ = now.mono_us;
  } else if (now.mono_us > tracked_us_ + kTrackingLingerUs) {
    feed_.set_tracks(false, now);
  }
  if (!feed_.is_idle()) {
    feed_.tick(now);
  }
}

}  // namespace kindred::notifications

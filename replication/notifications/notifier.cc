#include "replication/notifications/notifier.h"

#include <utility>

namespace kindred::notifications {

namespace {

/// The node stays subscribed to cache invalidations for this long after its last CLIENT TRACKING
/// client leaves. Subscribing again is expensive, because it makes all nodes scan for expiring
/// keys.
constexpr uint64_t kTrackingLingerUs = 10'000'000;

}  // namespace

void Notifier::configure(const Settings& settings, bool sets_events_for_all, Now now) {
  settings_ = settings;
  feed_.set_cluster_scope(settings.has_cluster_scope);
  feed_.set_classes(settings.event_classes, sets_events_for_all, now);
}

void Notifier::set_peers(std::vector<NotificationPeer> peers, Now now) {
  if (peers != peers_) {
    peers_ = std::move(peers);
    feed_.set_peers(peers_, now);
    polls_.set_peers(peers_);
  }
}

void Notifier::poll(PollQuery query, Now now, Polls::Done done) {
  polls_.ask(std::move(query), Polls::Scope::kCluster, deadline_ms(now), std::move(done));
}

/// With local quorums, PUBLISH, SCRIPT LOAD and CLIENT TRACKING do not wait for other data centres.
/// Commands whose purpose is to inspect the cluster still do.
Polls::Scope Notifier::scope_of(const PollQuery& query) const {
  using Kind = PollQuery::Kind;
  if (!settings_.has_cluster_scope && query.kind != Kind::kNothing && !query.is_about_scripts()) {
    return Polls::Scope::kNode;
  }
  const bool may_be_local = query.kind == Kind::kNothing || query.kind == Kind::kPublish ||
                            query.kind == Kind::kReceivers;
  return settings_.has_local_quorums && may_be_local ? Polls::Scope::kSite : Polls::Scope::kCluster;
}

void Notifier::poll_for_client(PollQuery query, Now now, Polls::Done done) {
  const Polls::Scope scope = scope_of(query);
  // CLIENT TRACKING sends a query without arguments, to wait until the nodes know that this node
  // needs invalidations. The caches are cleared when a node that was not awaited confirms that.
  if (query.kind == PollQuery::Kind::kNothing && query.words.empty()) {
    tracked_us_ = now.mono_us;
    feed_.set_tracks(true, now);
    return polls_.ask(std::move(query), scope, deadline_ms(now),
                      [this, reply = std::move(done)](Tally tally, bool all_answered) {
                        feed_.mark_caches_active();
                        reply(std::move(tally), all_answered);
                      });
  }
  polls_.ask(std::move(query), scope, deadline_ms(now), std::move(done));
}

void Notifier::receive(NodeId from, NotificationMessage message, Now now) {
  if (auto* report = std::get_if<ChangeReport>(&message)) {
    feed_.receive(from, std::move(*report), now);
  } else if (auto* request = std::get_if<PollRequest>(&message)) {
    polls_.receive(from, std::move(*request));
  } else {
    polls_.receive(from, std::get<PollReply>(message));
  }
}

void Notifier::tick(bool has_tracking_clients, Now now) {
  if (has_tracking_clients) {
    tracked_us_ = now.mono_us;
  } else if (now.mono_us > tracked_us_ + kTrackingLingerUs) {
    feed_.set_tracks(false, now);
  }
  polls_.tick(now.mono_us / 1000);
  if (!feed_.is_idle()) {
    feed_.tick(now);
  }
}

}  // namespace kindred::notifications

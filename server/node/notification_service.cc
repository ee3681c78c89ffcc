#include "server/node/notification_service.h"

#include <utility>

#include "server/node/random_number.h"

namespace kindred {

namespace {

constexpr uint64_t kNotificationsTickMs = 50;
/// The node stays subscribed to cache invalidations for this long after its last CLIENT TRACKING
/// client leaves. Subscribing again is expensive, because it makes all nodes scan for expiring
/// keys.
constexpr uint64_t kTracksOnUs = 10'000'000;

}  // namespace

NotificationService::NotificationService(std::vector<std::unique_ptr<Worker>>& workers,
                                         NodeShared& shared, Outlets outlets)
    : workers_(workers),
      shared_(shared),
      outlets_(std::move(outlets)),
      polls_(*this, random_number()),
      feed_(*this, random_number()),
      tick_(workers.front()->loop(), [this] { tick(); }) {}

void NotificationService::set_config(const Config& config, bool sets_events_for_all) {
  scope_ = config.is_pubsub_of_cluster ? Polls::Scope::kCluster : Polls::Scope::kNode;
  timeout_ms_ = config.request_timeout_ms / 2;
  feed_.set_cluster_scope(config.is_pubsub_of_cluster);
  feed_.set_classes(config.notify_events, sets_events_for_all, now());
  keep_ticking();
}

void NotificationService::set_peers(std::vector<NotificationPeer> peers) {
  if (peers != peers_) {
    peers_ = std::move(peers);
    feed_.set_peers(peers_, now());
    polls_.set_peers(peers_);
  }
}

void NotificationService::ask(PollQuery question, Polls::Scope scope, Polls::Done done) {
  polls_.ask(std::move(question), scope, Loop::mono_us() / 1000 + timeout_ms_, std::move(done));
  keep_ticking();
}

void NotificationService::poll(PollQuery question, Polls::Done done) {
  ask(std::move(question), Polls::Scope::kCluster, std::move(done));
}

void NotificationService::poll(Requester requester, PollQuery question) {
  if (question.is_announcement()) {
    return poll(std::move(question), [](const Tally&, bool) {});
  }
  // Script queries and kNothing queries go to all nodes, regardless of pubsub-scope. CLIENT
  // TRACKING uses a kNothing query without arguments to wait until all nodes know that this node
  // needs invalidations.
  const bool awaits_all = question.kind == PollQuery::Kind::kNothing || question.is_about_scripts();
  const bool begins_tracking = question.kind == PollQuery::Kind::kNothing && question.words.empty();
  if (begins_tracking) {
    tracked_us_ = Loop::mono_us();
    feed_.set_tracks(true, now());
  }
  ask(std::move(question), awaits_all ? Polls::Scope::kCluster : scope_,
      [this, requester, begins_tracking](const Tally& tally, bool /*all_answered*/) {
        if (begins_tracking) {
          feed_.mark_caches_active();
        }
        Worker& worker = *workers_[requester.worker];
        worker.post_job([&worker, token = requester.token, packed = pack_tally(tally)]() mutable {
          worker.hub().keys_done(token, std::move(packed));
        });
      });
}

void NotificationService::publish_changes(Changes changes) {
  feed_.tell(changes, now());
  post_changes(std::move(changes), /*with_keys=*/false);
  keep_ticking();
}

bool NotificationService::receive(NodeId from, std::string_view payload) {
  std::optional<NotificationMessage> message = decode_notifications(payload);
  if (!message) {
    return false;
  }
  if (auto* report = std::get_if<ChangeReport>(&*message)) {
    feed_.receive(from, std::move(*report), now());
    keep_ticking();
  } else if (auto* asked = std::get_if<PollRequest>(&*message)) {
    polls_.receive(from, std::move(*asked));
  } else {
    polls_.receive(from, std::get<PollReply>(*message));
  }
  return true;
}

void NotificationService::ask_workers(PollQuery question, std::function<void(Tally)> done) {
  struct Sum {
    PollQuery question;
    std::function<void(Tally)> done;
    size_t missing;
    Tally tally;
  };
  const auto sum =
      std::make_shared<Sum>(Sum{std::move(question), std::move(done), workers_.size(), {}});
  for (const auto& worker : workers_) {
    worker->post_job([&asked = *worker, sum] {
      asked.other(0).post_job([sum, part = asked.answer(sum->question)] {
        add_to(&sum->tally, part);
        if (--sum->missing == 0) {
          sum->done(std::move(sum->tally));
        }
      });
    });
  }
}

void NotificationService::post_changes(Changes changes, bool with_keys) {
  if (changes.events.empty() && (!with_keys || shared_.sessions.tracking_clients == 0)) {
    return;
  }
  const auto told = std::make_shared<const Changes>(std::move(changes));
  for (const auto& worker : workers_) {
    worker->post_job([&hub = worker->hub(), told, with_keys] { hub.hear(*told, with_keys); });
  }
}

void NotificationService::gather(uint32_t wanted) {
  shared_.sessions.wanted_changes = wanted;
  for (const auto& worker : workers_) {
    worker->post_job([&target = *worker] { target.refresh_notifications(); });
  }
}

bool NotificationService::is_advertised_here(uint8_t database, std::string_view key) {
  Worker& worker = *workers_.front();
  const uint16_t partition = worker.hub().layout().client_key(database, key).partition;
  const ClusterView& view = worker.view();
  return partition < view.first_live_holders.size() &&
         view.first_live_holders[partition] == view.self;
}

void NotificationService::tick() {
  const Now at = now();
  if (shared_.sessions.tracking_clients != 0) {
    tracked_us_ = at.mono_us;
  } else if (at.mono_us > tracked_us_ + kTracksOnUs) {
    feed_.set_tracks(false, at);
  }
  polls_.tick(at.mono_us / 1000);
  if (!feed_.is_idle()) {
    feed_.tick(at);
  } else if (polls_.is_idle()) {
    tick_.stop();
  }
}

void NotificationService::keep_ticking() {
  if (!tick_.active()) {
    tick_.start(kNotificationsTickMs, kNotificationsTickMs);
  }
}

}  // namespace kindred

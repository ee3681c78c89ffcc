#include "server/node/news_desk.h"

#include <utility>

#include "server/node/random_number.h"

namespace kindred {

namespace {

constexpr uint64_t kNewsTickMs = 50;
/// Tracking stays on for this long after the last tracking client leaves, because turning it on
/// again makes all nodes scan for expiring keys.
constexpr uint64_t kTracksOnUs = 10'000'000;

}  // namespace

NewsDesk::NewsDesk(std::vector<std::unique_ptr<Worker>>& workers, NodeShared& shared,
                   Outlets outlets)
    : workers_(workers),
      shared_(shared),
      outlets_(std::move(outlets)),
      polls_(*this, random_number()),
      feed_(*this, random_number()),
      tick_(workers.front()->loop(), [this] { tick(); }) {}

void NewsDesk::set_config(const Config& config, bool sets_events_for_all) {
  scope_ = config.is_pubsub_of_cluster ? Polls::Scope::kCluster : Polls::Scope::kNode;
  patience_ms_ = config.request_timeout_ms / 2;
  feed_.set_hears_cluster(config.is_pubsub_of_cluster);
  feed_.set_classes(config.notify_events, sets_events_for_all, now());
  keep_ticking();
}

void NewsDesk::set_peers(std::vector<NewsPeer> peers) {
  if (peers != peers_) {
    peers_ = std::move(peers);
    feed_.set_peers(peers_, now());
    polls_.set_peers(peers_);
  }
}

void NewsDesk::ask(Question question, Polls::Scope scope, Polls::Done done) {
  polls_.ask(std::move(question), scope, Loop::mono_us() / 1000 + patience_ms_, std::move(done));
  keep_ticking();
}

void NewsDesk::poll(Question question, Polls::Done done) {
  ask(std::move(question), Polls::Scope::kCluster, std::move(done));
}

void NewsDesk::poll(Asker asker, Question question) {
  if (question.is_announcement()) {
    return poll(std::move(question), [](const Tally&, bool) {});
  }
  // CLIENT TRACKING sends an empty barrier query to wait until all nodes know that tracking is on.
  const bool awaits_all = question.kind == Question::Kind::kNothing || question.is_about_scripts();
  const bool begins_tracking = question.kind == Question::Kind::kNothing && question.words.empty();
  if (begins_tracking) {
    tracked_us_ = Loop::mono_us();
    feed_.set_tracks(true, now());
  }
  ask(std::move(question), awaits_all ? Polls::Scope::kCluster : scope_,
      [this, asker, begins_tracking](const Tally& tally, bool /*all_answered*/) {
        if (begins_tracking) {
          feed_.note_caches_fill();
        }
        Worker& worker = *workers_[asker.worker];
        worker.post_errand([&worker, token = asker.token, packed = pack_tally(tally)]() mutable {
          worker.hub().keys_done(token, std::move(packed));
        });
      });
}

void NewsDesk::tell_changes(Changes changes) {
  feed_.tell(changes, now());
  post_changes(std::move(changes), /*with_keys=*/false);
  keep_ticking();
}

bool NewsDesk::receive(NodeId from, std::string_view payload) {
  std::optional<NewsMessage> message = decode_news(payload);
  if (!message) {
    return false;
  }
  if (auto* report = std::get_if<ChangeReport>(&*message)) {
    feed_.receive(from, std::move(*report), now());
    keep_ticking();
  } else if (auto* asked = std::get_if<PollAsk>(&*message)) {
    polls_.receive(from, std::move(*asked));
  } else {
    polls_.receive(from, std::get<PollAnswer>(*message));
  }
  return true;
}

void NewsDesk::ask_workers(Question question, std::function<void(Tally)> done) {
  struct Sum {
    Question question;
    std::function<void(Tally)> done;
    size_t missing;
    Tally tally;
  };
  const auto sum =
      std::make_shared<Sum>(Sum{std::move(question), std::move(done), workers_.size(), {}});
  for (const auto& worker : workers_) {
    worker->post_errand([&asked = *worker, sum] {
      asked.other(0).post_errand([sum, part = asked.answer(sum->question)] {
        add_to(&sum->tally, part);
        if (--sum->missing == 0) {
          sum->done(std::move(sum->tally));
        }
      });
    });
  }
}

void NewsDesk::post_changes(Changes changes, bool with_keys) {
  if (changes.events.empty() && (!with_keys || shared_.sessions.tracking_clients == 0)) {
    return;
  }
  const auto told = std::make_shared<const Changes>(std::move(changes));
  for (const auto& worker : workers_) {
    worker->post_errand([&hub = worker->hub(), told, with_keys] { hub.hear(*told, with_keys); });
  }
}

void NewsDesk::gather(uint32_t wanted) {
  shared_.sessions.wanted_changes = wanted;
  for (const auto& worker : workers_) {
    worker->post_errand([&target = *worker] { target.refresh_news(); });
  }
}

bool NewsDesk::is_shown_here(uint8_t database, std::string_view key) {
  Worker& worker = *workers_.front();
  const uint16_t partition = worker.hub().layout().client_key(database, key).partition;
  const ClusterView& view = worker.view();
  return partition < view.first_live_holders.size() &&
         view.first_live_holders[partition] == view.self;
}

void NewsDesk::tick() {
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

void NewsDesk::keep_ticking() {
  if (!tick_.active()) {
    tick_.start(kNewsTickMs, kNewsTickMs);
  }
}

}  // namespace kindred

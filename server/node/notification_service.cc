#include "server/node/notification_service.h"

#include <memory>
#include <utility>
#include <vector>

#include "replication/base/fields.h"
#include "server/io/random_number.h"

namespace kindred::node {

NotificationService::NotificationService(worker::WorkerPool& workers, worker::NodeShared& shared,
                                         survey::Surveys& surveys, AdoptClasses adopt)
    : workers_(workers),
      shared_(shared),
      adopt_classes_(std::move(adopt)),
      notifier_(*this, surveys, io::random_number()),
      tick_(workers.main_loop(), [this] { tick(); }) {
  surveys.serve(survey::Topic::kChanges,
                [this](NodeId from, const survey::Request& request, const survey::Respond&) {
                  if (auto report = codec::decode<notifications::ChangeReport>(request.body)) {
                    notifier_.feed().receive(from, std::move(*report), now());
                    keep_ticking();
                  }
                });
}

void NotificationService::set_config(const config::Config& config, bool sets_events_for_all) {
  notifier_.configure({config.is_pubsub_of_cluster, config.notify_events,
                       config.request_timeout_ms / 2, config.quorum_scope == QuorumScope::kLocal},
                      sets_events_for_all, now());
  keep_ticking();
}

void NotificationService::poll(notifications::PollQuery query, notifications::Notifier::Done done) {
  notifier_.poll(std::move(query), now(), std::move(done));
}

void NotificationService::poll(worker::Requester requester, notifications::PollQuery query) {
  if (query.is_announcement()) {
    return poll(std::move(query), [](const notifications::Tally&, bool) {});
  }
  notifier_.poll_for_client(
      std::move(query), now(),
      [this, requester](const notifications::Tally& tally, bool /*all_answered*/) {
        workers_.reply(requester, &session::SessionHub::keys_done,
                       notifications::pack_tally(tally));
      });
  keep_ticking();
}

void NotificationService::publish_changes(notifications::Changes changes) {
  notifier_.feed().publish(changes, now());
  post_changes(std::move(changes), /*with_keys=*/false);
  keep_ticking();
}

void NotificationService::ask_workers(notifications::PollQuery query,
                                      std::function<void(notifications::Tally)> done) {
  // The workers share one copy of the query, because it may hold a large Pub/Sub message.
  const auto shared = std::make_shared<const notifications::PollQuery>(std::move(query));
  workers_.gather<notifications::Tally>(
      [shared](worker::Worker& worker, const auto& answer) { answer(worker.answer(*shared)); },
      [done = std::move(done)](const std::vector<notifications::Tally>& parts) {
        notifications::Tally sum;
        for (const notifications::Tally& part : parts) {
          notifications::add_to(&sum, part);
        }
        done(std::move(sum));
      });
}

void NotificationService::post_changes(notifications::Changes changes, bool with_keys) {
  if (changes.events.empty() && (!with_keys || shared_.sessions.tracking_clients == 0)) {
    return;
  }
  const auto shared = std::make_shared<const notifications::Changes>(std::move(changes));
  workers_.post_to_all([shared, with_keys](worker::Worker& worker) {
    worker.hub().deliver_changes(*shared, with_keys);
  });
}

void NotificationService::set_wanted_changes(uint32_t wanted) {
  shared_.sessions.wanted_changes = wanted;
  workers_.post_to_all([](worker::Worker& worker) { worker.key_changes().refresh(); });
}

bool NotificationService::is_advertised_here(uint8_t database, std::string_view key) {
  worker::Worker& worker = workers_.main();
  const uint16_t partition = worker.hub().gateway().layout().client_key(database, key).partition;
  const worker::ClusterView& view = *worker.state().view;
  return partition < view.advertised_nodes.size() && view.advertised_nodes[partition] == view.self;
}

void NotificationService::tick() {
  notifier_.tick(shared_.sessions.tracking_clients != 0, now());
  if (notifier_.feed().is_idle()) {
    tick_.stop();
  }
}

void NotificationService::keep_ticking() {
  if (!tick_.active()) {
    tick_.start(notifications::Notifier::kTickMs, notifications::Notifier::kTickMs);
  }
}

}  // namespace kindred::node

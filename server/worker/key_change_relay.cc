#include "server/worker/key_change_relay.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

void KeyChangeRelay::refresh() {
  if (!state_.is_startup_scan_done) {
    return;
  }
  const uint32_t wanted = state_.shared.sessions.wanted_changes.load(std::memory_order_relaxed);
  is_subscribed_ = (wanted & (event_class::kExpired | notifications::kWantChangedKeys)) != 0;
  state_.driver->shard().want_notifications(
      is_subscribed_, (wanted & notifications::kWantChangedKeys) != 0, state_.refresh_now());
  // Keep the timer running during a key migration too. The migration advances only at the end of an
  // event loop iteration, so an idle loop has to be woken regularly.
  if (!is_subscribed_ && !hub_.gateway().router().is_migrating()) {
    timer_.stop();
  } else if (!timer_.active()) {
    timer_.start(shard::Shard::kExpiryPollMs, shard::Shard::kExpiryPollMs);
  }
}

void KeyChangeRelay::post_changed_keys(const notifications::Changes& changes) {
  if (state_.worker_count == 1 || state_.shared.sessions.tracking_clients == 0) {
    return;
  }
  const auto keys = std::make_shared<const notifications::Changes>(
      notifications::Changes{{}, {}, changes.keys, changes.all_keys});
  mail_.broadcast_invalidations(keys);
}

void KeyChangeRelay::take_changed_keys() {
  std::vector<std::shared_ptr<const notifications::Changes>> arrived;
  mail_.take_invalidations(&arrived);
  for (const auto& changes : arrived) {
    hub_.tracking().invalidate(*changes);
  }
}

void KeyChangeRelay::before_commands() {
  state_.refresh_now();
  if (hub_.tracking().metrics_snapshot().clients != 0) {
    take_changed_keys();
    hub_.tracking().end_iteration();
  }
}

void KeyChangeRelay::collect_from_shard() {
  if (!is_subscribed_) {
    return;
  }
  core::ReplicaNotifications& notifications = state_.driver->shard().notifications();
  notifications::Changes& changes = hub_.gateway().gathered_changes();
  changes.all_keys = std::exchange(notifications.misses_expired, false) || changes.all_keys;
  for (const core::ReplicaNotifications::Expired& expired :
       std::exchange(notifications.expired, {})) {
    changes.votes.push_back({state_.view->cluster_config->database(database_of(expired.key)).number,
                             std::string(key_name(expired.key)), expired.at_ms,
                             expired.replicas_needed});
  }
  for (const std::string& key : std::exchange(notifications.late, {})) {
    changes.keys.push_back({std::string(key_name(key))});
  }
}

void KeyChangeRelay::tick() {
  if (is_subscribed_) {
    state_.driver->shard().poll_expired(state_.refresh_now());
  }
  refresh();
}

}  // namespace kindred::worker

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
  const auto wants = [wanted](uint32_t events) {
    return (wanted & (events | notifications::kWantChangedKeys)) != 0;
  };
  constexpr uint32_t kFieldExpiryEvents = event_class::kHash | event_class::kGeneric;
  is_subscribed_ = wants(event_class::kExpired | event_class::kEvicted | kFieldExpiryEvents);
  shard::Shard& shard = state_.driver->shard();
  shard.want_notifications(wants(event_class::kExpired), wants(0), state_.refresh_now());
  shard.notifications().wants_evicted = wants(event_class::kEvicted);
  shard.notifications().wants_expired_fields = wants(kFieldExpiryEvents);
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
  const uint32_t wanted = hub_.gateway().wanted_changes();
  const auto add_event = [&](std::string_view key, const char* name, uint32_t events) {
    if ((wanted & events) != 0) {
      changes.events.push_back({state_.view->cluster_config->database(database_of(key)).number,
                                std::string(key_name(key)), name, events});
    }
  };
  const auto invalidate = [&](std::string_view key, bool is_settled) {
    if ((wanted & notifications::kWantChangedKeys) != 0) {
      changes.keys.push_back({.key = std::string(key_name(key)), .is_settled = is_settled});
    }
  };
  for (const auto& [key, is_certain] : std::exchange(notifications.evicted, {})) {
    if (is_certain) {
      add_event(key, "evicted", event_class::kEvicted);
    }
    invalidate(key, /*is_settled=*/false);
  }
  for (const auto& [key, is_emptied] : std::exchange(notifications.expired_fields, {})) {
    add_event(key, "hexpired", event_class::kHash);
    if (is_emptied) {
      add_event(key, "del", event_class::kGeneric);
    }
    invalidate(key, /*is_settled=*/true);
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

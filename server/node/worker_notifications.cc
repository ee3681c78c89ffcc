// A worker's handling of cluster-wide queries, keyspace events and client-side cache invalidation.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/keyspace_events.h"
#include "server/node/worker.h"

namespace kindred {

Tally Worker::answer(const PollQuery& question) {
  Tally tally = hub_.answer(question);
  if (question.kind == PollQuery::Kind::kState && driver_) {
    tally[worker_state::kWrites] += driver_->shard().has_late_writes() ? 1 : 0;
    tally[worker_state::kSweeps] += driver_->shard().is_sweeping() ? 1 : 0;
  }
  return tally;
}

void Worker::refresh_notifications() {
  if (!is_inventory_taken_) {
    return;
  }
  const uint32_t wanted = shared_.sessions.wanted_changes.load(std::memory_order_relaxed);
  wants_copy_notifications_ = (wanted & (event_class::kExpired | kWantChangedKeys)) != 0;
  driver_->shard().want_notifications(wants_copy_notifications_, (wanted & kWantChangedKeys) != 0,
                                      refresh_now());
  // Keep the timer running during a key migration too. The migration advances only at the end of an
  // event loop iteration, so an idle loop has to be woken regularly.
  if (!wants_copy_notifications_ && !hub_.router().is_migrating()) {
    notifications_time_.stop();
  } else if (!notifications_time_.active()) {
    notifications_time_.start(Shard::kExpiryLookMs, Shard::kExpiryLookMs);
  }
}

void Worker::post_changed_keys(const Changes& changes) {
  if (workers_.size() == 1 || shared_.sessions.tracking_clients == 0) {
    return;
  }
  const auto keys =
      std::make_shared<const Changes>(Changes{{}, {}, changes.keys, changes.all_keys});
  for (const auto& worker : workers_) {
    if (worker.get() != this) {
      worker->changed_keys_.post(keys);
    }
  }
}

void Worker::take_changed_keys() {
  std::vector<std::shared_ptr<const Changes>> arrived;
  changed_keys_.take(&arrived);
  for (const auto& changes : arrived) {
    hub_.tracking().invalidate(*changes);
  }
}

/// Delivers pending cache invalidations before commands run. As in Redis, once this node has
/// acknowledged a write, a tracking client receives the invalidation before the reply to any later
/// command.
void Worker::before_commands() {
  refresh_now();
  if (hub_.tracking().metrics_snapshot().clients != 0) {
    take_changed_keys();
    hub_.tracking().end_turn();
  }
}

void Worker::on_notifications_time() {
  if (wants_copy_notifications_) {
    driver_->shard().look_for_expired(refresh_now());
  }
  refresh_notifications();
}

void Worker::take_copy_notifications() {
  ReplicaNotifications& notifications = driver_->shard().notifications();
  Changes& changes = hub_.gathered_changes();
  changes.all_keys = std::exchange(notifications.misses_expired, false) || changes.all_keys;
  for (const ReplicaNotifications::Expired& expired : std::exchange(notifications.expired, {})) {
    changes.votes.push_back({view_->document->database(database_of(expired.key)).number,
                             std::string(key_name(expired.key)), expired.at_ms,
                             expired.copies_needed});
  }
  for (const std::string& key : std::exchange(notifications.late, {})) {
    changes.keys.push_back({std::string(key_name(key))});
  }
}

}  // namespace kindred

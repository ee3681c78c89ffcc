#pragma once

#include <functional>
#include <string_view>

#include "replication/notifications/notifier.h"
#include "server/io/loop.h"
#include "server/worker/node_shared.h"
#include "server/worker/worker_pool.h"

namespace kindred::node {

/// Connects the node's Notifier to the clock and the workers. It runs on worker 0's
/// thread.
class NotificationService final : private notifications::NotificationPorts {
 public:
  /// Applies a notify-keyspace-events value that was set by CONFIG SET on another node.
  using AdoptClasses = std::function<void(uint32_t classes)>;

  /// `workers`, `shared` and `surveys` must outlive this object.
  NotificationService(worker::WorkerPool& workers, worker::NodeShared& shared,
                      survey::Surveys& surveys, AdoptClasses adopt);

  /// Applies the settings. `sets_events_for_all` is true if a client set notify-keyspace-events,
  /// which then spreads to all nodes.
  void set_config(const config::Config& config, bool sets_events_for_all);
  void peers_changed() { notifier_.feed().peers_changed(now()); }
  void set_distance(uint64_t distance_us) { notifier_.set_distance(distance_us); }
  /// Sends a query to all members.
  void poll(notifications::PollQuery query, notifications::Notifier::Done done);
  /// Sends a query on behalf of a client, and delivers the summed answers to the client's worker.
  void poll(worker::Requester requester, notifications::PollQuery query);
  void publish_changes(notifications::Changes changes);

 private:
  Now now() { return workers_.main().state().refresh_now(); }
  void post_changes(notifications::Changes changes, bool with_keys);
  void tick();
  void keep_ticking();

  void ask_workers(notifications::PollQuery query,
                   std::function<void(notifications::Tally)> done) override;
  void deliver(notifications::Changes changes) override {
    post_changes(std::move(changes), /*with_keys=*/true);
  }
  void set_wanted_changes(uint32_t wanted) override;
  void adopt_classes(uint32_t classes) override { adopt_classes_(classes); }
  bool is_advertised_here(uint8_t database, std::string_view key) override;

  worker::WorkerPool& workers_;
  worker::NodeShared& shared_;
  const AdoptClasses adopt_classes_;
  notifications::Notifier notifier_;
  io::Timer tick_;
};

}  // namespace kindred::node

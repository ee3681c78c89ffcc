#pragma once

#include <vector>

#include "replication/notifications/change_feed.h"
#include "replication/notifications/polls.h"

namespace kindred::notifications {

/// One node's side of cluster-wide queries (Polls) and key change notifications (ChangeFeed). It
/// decides which nodes a query waits for, and how long the node subscribes to cache invalidations.
/// Not thread-safe.
class Notifier {
 public:
  static constexpr uint64_t kTickMs = 50;

  struct Settings {
    bool has_cluster_scope = true;  // Whether pubsub-scope is `cluster`.
    uint32_t event_classes = 0;     // The value of notify-keyspace-events.
    uint32_t poll_timeout_ms = 0;
    bool has_local_quorums = false;  // Whether quorum-scope is `local`.
  };

  /// `ports` must outlive this object. `run` must be different each time the process starts.
  Notifier(NotificationPorts& ports, uint64_t run) : polls_(ports, run), feed_(ports, run) {}

  /// If `sets_events_for_all` is true, the other nodes adopt the event classes too.
  void configure(const Settings& settings, bool sets_events_for_all, Now now);
  void set_peers(std::vector<NotificationPeer> peers, Now now);
  /// Sets the round-trip time to the farthest member.
  void set_distance(uint64_t distance_us) { distance_us_ = distance_us; }
  /// Sends a query to all members.
  void poll(PollQuery query, Now now, Polls::Done done);
  /// Sends a client's query. Pub/sub queries follow pubsub-scope.
  void poll_for_client(PollQuery query, Now now, Polls::Done done);
  ChangeFeed& feed() { return feed_; }
  void receive(NodeId from, NotificationMessage message, Now now);

  /// Runs timed work. Call this every kTickMs unless is_idle() is true.
  void tick(bool has_tracking_clients, Now now);
  bool is_idle() const { return feed_.is_idle() && polls_.is_idle(); }

 private:
  uint64_t deadline_ms(Now now) const {
    return (now.mono_us + 2 * distance_us_) / 1000 + settings_.poll_timeout_ms;
  }
  Polls::Scope scope_of(const PollQuery& query) const;

  Settings settings_;
  uint64_t distance_us_ = 0;
  std::vector<NotificationPeer> peers_;
  uint64_t tracked_us_ = 0;  // The last time at which any client had CLIENT TRACKING enabled.
  Polls polls_;
  ChangeFeed feed_;
};

}  // namespace kindred::notifications

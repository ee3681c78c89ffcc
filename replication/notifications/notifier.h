#pragma once

#include <cstdint>
#include <functional>

#include "replication/notifications/change_feed.h"

namespace kindred::notifications {

/// One node's side of the queries to all workers of the cluster, and of key change notifications
/// (ChangeFeed). It decides which nodes a query waits for, and how long the node subscribes to
/// cache invalidations. Not thread-safe.
class Notifier {
 public:
  static constexpr uint64_t kTickMs = 50;

  /// Receives the sum of the answers. `all_answered` is true if every member contributed to it.
  using Done = std::function<void(Tally tally, bool all_answered)>;
  struct Settings {
    bool has_cluster_scope = true;  // Whether pubsub-scope is `cluster`.
    uint32_t event_classes = 0;     // The value of notify-keyspace-events.
    uint32_t poll_timeout_ms = 0;
    bool has_local_quorums = false;  // Whether quorum-scope is `local`.
  };

  /// Serves the topic kWorkers. The references must outlive this object. `run` must be different
  /// each time the process starts.
  Notifier(NotificationPorts& ports, survey::Surveys& surveys, uint64_t run);

  /// If `sets_events_for_all` is true, the other nodes adopt the event classes too.
  void configure(const Settings& settings, bool sets_events_for_all, Now now);
  /// Sets the round-trip time to the farthest member.
  void set_distance(uint64_t distance_us) { distance_us_ = distance_us; }
  /// Sends a query to all members.
  void poll(PollQuery query, Now now, Done done);
  /// Sends a client's query. Pub/sub queries follow pubsub-scope.
  void poll_for_client(PollQuery query, Now now, Done done);
  ChangeFeed& feed() { return feed_; }

  /// Runs timed work. Call this every kTickMs unless the feed is idle.
  void tick(bool has_tracking_clients, Now now);

 private:
  /// Whether a result includes the answers of all nodes, of this node's data centre, or only of
  /// this node.
  enum class Scope : uint8_t { kCluster, kSite, kNode };

  Scope scope_of(const PollQuery& query) const;
  void ask(PollQuery query, Scope scope, Now now, Done done);
  void answer(const survey::Request& request, const survey::Respond& respond);

  NotificationPorts& ports_;
  survey::Surveys& surveys_;
  Settings settings_;
  uint64_t distance_us_ = 0;
  uint64_t tracked_us_ = 0;  // The last time at which any client had CLIENT TRACKING enabled.
  ChangeFeed feed_;
};

}  // namespace kindred::notifications

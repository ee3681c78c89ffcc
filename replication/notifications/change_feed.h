#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "replication/causal/clock.h"
#include "replication/notifications/expiry_votes.h"
#include "replication/notifications/notification_ports.h"

namespace kindred::notifications {

/// Sends this node's key changes to the nodes that want them, and delivers their changes to local
/// clients. If changes may have been lost, client-side caches are invalidated completely. This
/// class is not thread-safe. See docs/design/types.md.
class ChangeFeed {
 public:
  /// A node with CLIENT TRACKING clients is sent a report at least this often, even if nothing has
  /// changed. The reports serve as heartbeats.
  static constexpr uint64_t kHeartbeatMs = 250;
  /// If a peer sends no report for this long, some of its changes may have been missed.
  static constexpr uint64_t kReportTimeoutMs = 1000;
  /// If a write has not reached enough replicas when its key is invalidated, a client may read and
  /// cache the old value again. Such a key is invalidated a second time after this delay.
  static constexpr uint64_t kRepeatMs = 1000;

  /// `ports` must outlive the feed. `run` must be different each time the process starts.
  ChangeFeed(NotificationPorts& ports, uint64_t run) : ports_(ports), run_(run) {}

  void set_peers(const std::vector<NotificationPeer>& peers, Now now);
  /// Sets notify-keyspace-events. If `for_all` is true, the other nodes adopt the value too.
  void set_classes(uint32_t classes, bool for_all, Now now);
  /// Applies pubsub-scope. If `is_cluster_wide` is false, clients receive only this node's keyspace
  /// events.
  void set_cluster_scope(bool is_cluster_wide) { has_cluster_scope_ = is_cluster_wide; }
  /// Records whether any local client has enabled CLIENT TRACKING or is about to.
  void set_tracks(bool tracks, Now now);
  /// Records that CLIENT TRACKING has taken effect, so local clients may hold cached values. From
  /// now on, their caches are flushed whenever invalidations may have been lost.
  void mark_caches_active() { has_caches_ = own_.tracks; }

  /// Sends local changes to the peers that subscribe to them. It also counts the local reports of
  /// expired keys in `changes.votes`, and calls deliver() for each key that enough replicas have
  /// now reported. The caller must deliver the remaining changes to local clients itself.
  void publish(const Changes& changes, Now now);
  void receive(NodeId from, ChangeReport message, Now now);
  /// Runs timed work. Call this several times per `kHeartbeatMs` unless is_idle() is true.
  void tick(Now now);
  bool is_idle() const { return wanted_ == 0 && own_ == NodeSubscription{} && repeats_.empty(); }

 private:
  struct Peer {
    NotificationPeer member;
    NodeSubscription subscription;
    uint64_t sent = 0;  // The sequence number of the last report sent.
    uint64_t sent_ms = 0;
    uint64_t run = 0;
    uint64_t received = 0;
    uint64_t received_ms = 0;
    /// True if the peer is sending cache invalidations to this node, according to its last report.
    bool sends_invalidations = false;
    uint64_t up_for_others_until_ms = 0;
  };
  struct Repeat {
    uint64_t due_ms = 0;
    std::string key;
  };

  void subscription_changed(Now now);
  void refresh_wanted();
  void report(Peer& peer, Changes changes, Now now);
  void send_to_subscribers(const Changes& changes, Now now);
  void count_votes(NodeId voter, const std::vector<ExpiryVote>& votes, Now now);
  void drop_caches(Now now);
  void repeat_due(Now now);

  NotificationPorts& ports_;
  const uint64_t run_;
  NodeSubscription own_;
  uint32_t wanted_ = 0;
  bool has_cluster_scope_ = true;
  bool has_caches_ = false;
  std::map<NodeId, Peer> peers_;
  ExpiryVotes votes_;
  std::deque<Repeat> repeats_;
  size_t repeat_bytes_ = 0;
  /// If too many keys are queued in `repeats_` for a second invalidation, entire client caches are
  /// flushed instead, on every tick until this time. It is 0 otherwise.
  uint64_t repeats_all_until_ms_ = 0;
  uint64_t drops_again_ms_ = 0;  // When to repeat a full cache invalidation, or 0 if none is due.
};

}  // namespace kindred::notifications

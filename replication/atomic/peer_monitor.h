#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>

#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// Detects unresponsive peers long before the cluster's failure detector marks them down. It sends
/// heartbeats only to peers that this shard is waiting for. A wrong result can affect availability,
/// but never correctness.
class PeerMonitor {
 public:
  static constexpr uint64_t kTimeoutUs = 100'000;

  PeerMonitor(core::ShardCore& core, LeaderNetwork& network) : core_(core), network_(network) {}

  /// Any message counts as a sign of life.
  void on_message(NodeId from, Now now) {
    Peer& peer = peers_[from];
    if (peer.silent_us > kTimeoutUs / 2 + peer.transit_us) [[unlikely]] {
      extend_timeout(peer, now);
    }
    peer.silent_us = 0;
    peer.heard_us = now.mono_us;
  }
  void on_liveness_changed(NodeId node) { peers_.erase(node); }

  /// Whether the node is up and has not timed out.
  bool is_reachable(NodeId node) const;
  /// Returns is_reachable(node) and starts monitoring the node. Call it on every tick while waiting
  /// for the node, because the timeout runs only while the calls continue.
  bool watch(NodeId node);
  /// Returns true if a message or a busy report from the node arrived well within its timeout, so
  /// that other nodes have no reason to consider it dead.
  bool was_heard_recently(NodeId node, Now now) const;

  void tick(Now now);
  bool needs_tick() const;

 private:
  struct Peer {
    uint64_t heard_us = 0;
    uint64_t silent_us = 0;  // How long the peer has been monitored without sending a message.
    uint64_t heartbeat_us = 0;
    uint64_t timeout_us = kTimeoutUs;
    /// The silence that distance can explain: a round trip, and another for a lost packet.
    uint64_t transit_us = 0;
    uint64_t extended_until_us = 0;
    /// The number of ticks until monitoring stops, unless watch() is called again.
    uint8_t watched_ticks = 0;

    bool has_timed_out() const { return silent_us >= timeout_us + transit_us; }
  };

  static void extend_timeout(Peer& peer, Now now);

  core::ShardCore& core_;
  LeaderNetwork& network_;
  boost::container::flat_map<NodeId, Peer> peers_;
  uint64_t tick_us_ = 0;
};

}  // namespace kindred::atomic

#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/atomic/leader_network.h"
#include "replication/atomic/peer_monitor.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// Knows which node leads each partition, and asks the replicas when it does not. Asking is what
/// starts an election. It runs on every node, whether or not that holds the partition.
class LeaderLocator {
 public:
  struct Route {
    Term term = 0;
    NodeId leader = 0;
    NodeId next_hop = 0;  // the leader, or a relay; 0 if there is no route

    explicit operator bool() const { return next_hop != 0; }
    friend bool operator==(const Route&, const Route&) = default;
  };

  LeaderLocator(ShardCore& core, LeaderNetwork& network, PeerMonitor& monitor)
      : core_(core), network_(network), monitor_(monitor) {}

  /// The way to the leader. If there is none, a search starts. Call it each tick while waiting.
  Route route(uint16_t partition, Now now);
  /// Checks that the partition has a working leader, which then also contacts its followers.
  void verify(uint16_t partition, Now now);
  /// The leader of `term` has answered that it does not lead.
  void invalidate(uint16_t partition, Term term);
  /// `relay` may be 0.
  void learn(uint16_t partition, Term term, NodeId leader, NodeId relay);
  /// Whether requests should stop waiting for a leader. The search goes on in the background.
  bool is_leaderless(uint16_t partition, Now now);
  /// The partitions whose search has ended or failed since the last call.
  std::vector<uint16_t> take_changed() { return std::exchange(changed_, {}); }
  bool has_changed() const { return !changed_.empty(); }

  void on_reply(NodeId from, uint16_t partition, const FindLeaderReply& reply, Now now);
  /// A node has come up or the cluster has changed, so searches that failed may succeed now.
  void restart_searches(Now now);
  void tick(Now now);
  bool needs_tick() const { return !searches_.empty(); }

 private:
  struct Known {
    Epoch epoch = 0;
    Term term = 0;
    NodeId leader = 0;  // 0 if the leader of `term` has resigned
    NodeId relay = 0;
  };
  struct Search {
    uint64_t began_us = 0;
    uint64_t wanted_us = 0;
    uint64_t retry_at_us = 0;
    NodeId asked = 0;
    std::vector<NodeId> declined;
    bool is_last_resort = false;
    bool lacks_majority = false;
  };

  Route known_route(uint16_t partition);
  NodeId next_to_ask(uint16_t partition, const Search& search) const;
  void ask(uint16_t partition, Search& search, Now now);
  void back_off(uint16_t partition, Search& search, Now now);

  ShardCore& core_;
  LeaderNetwork& network_;
  PeerMonitor& monitor_;
  std::unordered_map<uint16_t, Known> known_;
  std::map<uint16_t, Search> searches_;
  std::vector<uint16_t> changed_;
};

}  // namespace kindred

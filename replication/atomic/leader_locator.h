#pragma once

#include <cstdint>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"

namespace kindred::atomic {

/// Caches the leader of each group, and asks the group's replicas if the leader is unknown.
/// Such a query starts an election if there is no leader. Nodes also use this for groups that
/// they do not store.
class LeaderLocator {
 public:
  struct Route {
    Term term = 0;
    NodeId leader = 0;
    /// The node to send to: the leader or a node that relays to it. It is 0 if there is no route.
    NodeId next_hop = 0;

    explicit operator bool() const { return next_hop != 0; }
    friend bool operator==(const Route&, const Route&) = default;
  };

  LeaderLocator(core::ShardCore& core, LeaderNetwork& network) : core_(core), network_(network) {}

  /// Returns the route to the group's leader. If none is known, it starts a search and returns
  /// an empty route. Call it on every tick while waiting, to keep the search alive.
  Route route(uint16_t group, Now now);
  /// Returns the group's last known leader, or 0. It starts no search.
  NodeId known_leader(uint16_t group) const;
  /// Starts a search for the group's leader even if one is known. This triggers an election if
  /// the leader has failed, and otherwise makes it contact this node's replica.
  void verify(uint16_t group, Now now);
  /// Forgets the leader of `term`, because it no longer leads the group.
  void invalidate(uint16_t group, Term term);
  /// Records the group's leader. `relay` is a node that can reach the leader, or 0 if none is
  /// known.
  void learn(uint16_t group, Term term, NodeId leader, NodeId relay);
  /// Whether requests should stop waiting for a leader. The search goes on in the background.
  bool is_leaderless(uint16_t group, Now now);
  /// Returns the groups whose leader has changed, or whose search for one has succeeded or
  /// failed, since the last call.
  std::vector<uint16_t> take_changed() { return std::exchange(changed_, {}); }
  bool has_changed() const { return !changed_.empty(); }

  void on_reply(NodeId from, uint16_t group, const FindLeaderReply& reply, Now now);
  /// Restarts all searches for leaders. Call it when a node comes up or the cluster configuration
  /// changes, because failed searches may then succeed.
  void restart_searches(Now now);
  /// Finds or elects the leaders of groups with distant replicas before any request needs them,
  /// because an election takes several round trips (docs/design/datacenters.md). This only saves
  /// time. Call it after an event that may have changed leaders.
  void schedule_early_elections();
  void tick(Now now);
  bool needs_tick() const { return !searches_.empty() || passes_left_ > 0; }

 private:
  struct Known {
    Epoch epoch = 0;
    Term term = 0;
    NodeId leader = 0;  // The leader of `term`, or 0 if it has resigned.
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

  Route known_route(uint16_t group);
  NodeId next_to_ask(uint16_t group, const Search& search) const;
  void ask(uint16_t group, Search& search, Now now);
  void back_off(uint16_t group, Search& search, Now now);
  void elect_early(Now now);
  bool is_electable(uint16_t group) const;
  bool has_preferred_leader(uint16_t group) const;

  core::ShardCore& core_;
  LeaderNetwork& network_;
  std::unordered_map<uint16_t, Known> known_;
  std::map<uint16_t, Search> searches_;
  std::vector<uint16_t> changed_;
  uint32_t passes_left_ = 0;  // The remaining passes of early elections over all groups.
  uint64_t pass_at_us_ = 0;   // The time of the next pass, or 0 if the next tick must choose it.
};

}  // namespace kindred::atomic

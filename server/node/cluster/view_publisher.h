#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "replication/membership/membership.h"
#include "server/node/cluster/control_channel.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Decides which node should serve each partition, and publishes the result to the workers as a
/// ClusterView. It avoids nodes that are down, still copying their data, or drained by RING DRAIN.
class ViewPublisher {
 public:
  struct LiveMembers {
    std::vector<NodeId> live;
    std::vector<NodeId>
        preferred;  // The live members that have all their data and are not drained.
    friend bool operator==(const LiveMembers&, const LiveMembers&) = default;
  };

  ViewPublisher(const NodeContext& context, ControlChannel& channel,
                const membership::Membership& membership)
      : context_(context), channel_(channel), membership_(membership) {}

  /// Returns the initial view of a new cluster configuration, which the next refresh() completes.
  std::shared_ptr<const worker::ClusterView> reset();
  /// Publishes the members' statuses, and the view if it has changed.
  void refresh();
  LiveMembers live_members() const;
  /// Returns the live nodes that store the partition. Nodes that are still copying their data come
  /// last, because their key counts may be incomplete. So do drained nodes.
  std::vector<NodeId> reachable_replicas(uint16_t partition);

  bool is_drained() const { return is_drained_; }
  /// Implements RING DRAIN. The peers are notified immediately, so that they direct cluster clients
  /// to other nodes before this node stops.
  void drain(worker::Requester requester);
  /// Tells the peers that RING DRAIN is in effect on this node. The announcement expires unless it
  /// is repeated, so the peers use the node again after it restarts.
  void announce_drain();
  void receive_drain_notice(NodeId member);

 private:
  std::vector<NodeId> first_live_holders(const LiveMembers& members) const;
  bool is_member_drained(NodeId member) const;

  const NodeContext& context_;
  ControlChannel& channel_;
  const membership::Membership& membership_;
  std::shared_ptr<const worker::ClusterView> view_ = std::make_shared<const worker::ClusterView>();
  std::optional<LiveMembers> members_of_view_;  // The live members from which `view_` was built.
  bool is_drained_ = false;                     // Set by RING DRAIN.
  uint64_t drain_announced_us_ = 0;
  /// For each peer that announced RING DRAIN, the time at which it stops counting as drained unless
  /// it repeats the announcement.
  std::map<NodeId, uint64_t> drained_until_us_;
};

}  // namespace kindred::node

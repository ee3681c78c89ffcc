#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "replication/core/sites.h"
#include "replication/health/cluster_health.h"
#include "replication/membership/membership.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/cluster/tls_roster.h"
#include "server/node/node_context.h"
#include "server/session/pubsub/sentinel.h"

namespace kindred::node {

/// Decides which node should serve each partition, and publishes the result to the workers as a
/// ClusterView. It avoids nodes that are down, still copying their data, or drained by RING DRAIN.
class ViewPublisher {
 public:
  ViewPublisher(const NodeContext& context, PeerChannel& channel,
                const membership::Membership& membership, const health::ClusterHealth& health,
                const TlsRoster& tls)
      : context_(context), channel_(channel), membership_(membership), health_(health), tls_(tls) {}

  /// Returns the initial view of a new cluster configuration, which the next refresh() completes.
  std::shared_ptr<const worker::ClusterView> reset();
  /// Publishes the members' statuses, and the view if it has changed.
  void refresh();

 private:
  struct LiveMembers {
    std::vector<NodeId> live;
    /// The live members that have all their data, accept writes and are not drained.
    std::vector<NodeId> preferred;
    friend bool operator==(const LiveMembers&, const LiveMembers&) = default;
  };

  LiveMembers live_members() const;
  void refresh_sentinel_view();
  NodeId entry_node() const;
  std::vector<NodeId> first_live_holders(const LiveMembers& members) const;
  std::vector<NodeId> advertised_nodes(const LiveMembers& members) const;
  LiveMembers in_own_site(LiveMembers members) const;

  const NodeContext& context_;
  PeerChannel& channel_;
  const membership::Membership& membership_;
  const health::ClusterHealth& health_;
  const TlsRoster& tls_;
  core::Sites sites_;
  session::SentinelView sentinel_view_;
  std::shared_ptr<const worker::ClusterView> view_ = std::make_shared<const worker::ClusterView>();
  std::optional<LiveMembers> members_of_view_;  // The live members from which `view_` was built.
};

}  // namespace kindred::node

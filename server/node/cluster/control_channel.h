#pragma once

#include <memory>
#include <string_view>
#include <vector>

#include "protocol/peer/framing/frame.h"
#include "replication/membership/cluster.h"
#include "server/session/service/node_service.h"

namespace kindred::node {

/// Lets a component of the node find its peers and send them frames. Use it on the main thread.
class ControlChannel {
 public:
  virtual ~ControlChannel() = default;
  virtual NodeId self_id() const = 0;
  /// Returns the cluster configuration, or null if the node has not joined a cluster.
  virtual std::shared_ptr<const membership::ClusterConfig> cluster_config() = 0;
  /// Returns the status of every member, including this node.
  virtual std::vector<session::MemberStatus> member_statuses() const = 0;
  virtual bool is_node_reachable(NodeId node) = 0;
  /// Returns the cluster identity to put in outgoing frames.
  virtual peer::FrameOrigin origin() const = 0;
  /// Sends a frame, or drops it if the peer's address is unknown.
  virtual void send_frame(NodeId to, std::string_view frame) = 0;

  /// Returns the other members that are up.
  std::vector<NodeId> live_peers() const {
    std::vector<NodeId> peers;
    for (const session::MemberStatus& status : member_statuses()) {
      if (status.up && status.id != self_id()) {
        peers.push_back(status.id);
      }
    }
    return peers;
  }
};

}  // namespace kindred::node

#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "replication/survey/surveys.h"
#include "server/node/cluster/peer_channel.h"
#include "server/report/tls_status.h"

namespace kindred::node {

/// Knows how each member uses TLS. Two nodes exchange their statuses when one sees the other come
/// up, and when one's status changes. Nodes of release 1.0 have none. Use it on the main thread.
class TlsRoster {
 public:
  /// `changed` is called when another member's status has changed.
  TlsRoster(PeerChannel& channel, std::function<void()> changed);

  const report::TlsStatus& own() const { return own_; }
  void set_own(report::TlsStatus status);
  /// Call this when the members or their liveness have changed.
  void peers_changed();

  /// Returns the last known ports of a member, which may be this node.
  std::optional<report::ClientPorts> ports_of(NodeId member) const;
  /// Returns the known statuses of the live members, including this node.
  report::TlsStatuses live() const;
  /// Returns what is known about members that cannot connect. See PeerLinks::mismatch().
  std::string link_mismatch() const { return channel_.link_mismatch(); }

 private:
  void exchange_with(NodeId member);
  /// Returns false if the bytes are malformed.
  bool note(NodeId member, std::string_view bytes);

  const PeerChannel& channel_;
  survey::Surveys& surveys_;
  const std::function<void()> changed_;
  report::TlsStatus own_;
  report::TlsStatuses others_;
  std::vector<NodeId> greeted_;  // The live peers as of the last call of peers_changed(), sorted.
};

}  // namespace kindred::node

#pragma once

#include <map>
#include <string>

#include "replication/membership/gossip/liveness.h"
#include "replication/membership/local_member.h"
#include "replication/membership/protocol_version.h"

namespace kindred::membership {

/// Explains why a node with these versions cannot be a member, or returns an empty string if it
/// can.
std::string protocol_error(const ClusterConfig& config, ProtocolRange supported);

/// Decides when to raise the cluster's protocol version. See docs/design/membership.md.
class ProtocolUpgrade {
 public:
  ProtocolUpgrade(ProtocolRange supported, LocalMember self, const Liveness& liveness)
      : supported_(supported), self_(self), liveness_(liveness) {}

  /// Records the newest version that another member supports.
  void note(NodeId member, ProtocolVersion newest);
  /// Returns the version that the next configuration should have, or 0 to keep the current one.
  ProtocolVersion due_version() const;

 private:
  /// Returns the newest version that all members are known to support, or 0 if some member is down
  /// or has not been heard.
  ProtocolVersion common_version() const;

  const ProtocolRange supported_;
  LocalMember self_;
  const Liveness& liveness_;
  std::map<NodeId, ProtocolVersion> advertised_;
  /// The version that all members have advertised once. They must all repeat it, because one of
  /// them may have been rolled back since this node last heard from it.
  ProtocolVersion candidate_ = 0;
};

}  // namespace kindred::membership

#pragma once

#include <map>

#include "replication/base/result.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Returns an error for the log if a node with these versions cannot be a member.
Result<> check_protocol(const ClusterConfig& config, ProtocolRange supported);

/// Decides when to raise the cluster's protocol version. See docs/design/membership.md.
class ProtocolUpgrade {
 public:
  explicit ProtocolUpgrade(const LocalMember& self) : self_(self) {}

  /// Records the newest version that another member supports.
  void note(NodeId member, ProtocolVersion newest);
  /// Returns the version that the next configuration should have, or 0 to keep the current one.
  ProtocolVersion due_version() const;

 private:
  /// Returns the newest version that all members are known to support, or 0 if some member is down
  /// or has not been heard.
  ProtocolVersion common_version() const;

  const LocalMember& self_;
  std::map<NodeId, ProtocolVersion> advertised_;
  /// The version that all members have advertised once. They must all repeat it, because one of
  /// them may have been rolled back since this node last heard from it.
  ProtocolVersion candidate_ = 0;
};

}  // namespace kindred::membership

#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "replication/base/result.h"
#include "replication/membership/cluster.h"

namespace kindred::membership {

/// Edits the cluster configuration, for example to change a keyspace or an ACL user. After an
/// error, which is the reply to the client, the edited copy is discarded. The function is called
/// again on a newer configuration if another member's proposal wins.
using ConfigEdit = std::function<Result<>(ClusterConfig* next)>;
/// Receives the epoch that includes a change, or the error reply without the leading '-'. It is
/// called once, possibly during the request, and must not call into Membership.
using ChangeDone = std::function<void(const Result<uint64_t>& epoch)>;

/// The arguments of a RING command that changes the cluster.
struct RingChange {
  enum class Action : uint8_t {
    kChange,  // RING JOIN, LEAVE, REMOVE, REPLACE or REPLICAS, according to `kind`
    kCommit,
    kClear,
    /// Removes the members named in `lost` even if that discards data, and restores the votes of
    /// members whose data directories were replaced. It needs no majority. This is RING REMOVE ...
    /// FORCE and, if `lost` is empty, RING RECOVER.
    kRecover,
  };

  Action action = Action::kChange;
  ChangeKind kind = ChangeKind::kJoin;
  /// The name, peer address or id of the affected member, or empty for this node. For a join, it is
  /// the peer address of the other party: the waiting node, or a member if the command runs on the
  /// waiting node.
  std::string node = {};
  std::string replacement = {};  // For kReplace, the peer address of the new node.
  std::vector<std::string> lost = {};
  /// Whether to commit this change immediately instead of staging it for RING COMMIT.
  bool now = false;
  /// Whether `node` and `lost` name data centres. All their nodes are affected, and N is changed to
  /// match.
  bool is_datacenter = false;
  uint8_t replicas = 0;  // The new N, for kReplicas.
};

}  // namespace kindred::membership

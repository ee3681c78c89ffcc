#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred::session {

/// A client's request to change the ring.
struct RingRequest {
  enum Kind : uint8_t { kJoin, kLeave, kRemove, kReplace, kCommit, kClear, kRecover, kReplicas };

  Kind kind = kCommit;
  std::string node;               // A node's name, host:peerport or id. Empty means this node.
  std::string replacement;        // The new node's host:peerport, for kReplace.
  bool now = false;               // Whether to commit the change immediately instead of staging it.
  std::vector<std::string> lost;  // The members that kRecover removes by force.
  bool is_datacenter = false;     // Whether `node` and `lost` name data centres instead of nodes.
  uint8_t replicas = 0;           // The new N, for kReplicas.
};

}  // namespace kindred::session

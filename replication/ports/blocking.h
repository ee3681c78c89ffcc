#pragma once

#include <cstdint>
#include <vector>

#include "replication/ring/ring.h"

// Commands that block until they can consume an element, such as BLPOP (docs/design/blocking.md).
namespace kindred {

/// How a client's node ends a wait. It can only advance to a later value.
enum class WaitStop : uint8_t {
  kNone = 0,
  kAfterAttempt,  // The client has timed out. Its command runs once more, but no longer waits.
  kAtOnce,        // A command that has already waited does not run again.
};

/// What a blocked client waits for. If one client finds nothing in a key, neither would the others
/// with the same demand.
struct Demand {
  uint8_t type = 0;
  uint32_t consumer_group = 0;  // A hash of the group's name, for XREADGROUP.

  static void fields(auto& io, auto& self) { io(self.type, self.consumer_group); }
  friend auto operator<=>(const Demand&, const Demand&) = default;
};

/// Marks a procedure as one of the consecutive requests of a blocking command.
struct Blocking {
  /// Identifies the command on its node, and is based on the cluster time at which it began. It is
  /// 0 if the request does not block.
  uint64_t ticket = 0;
  Demand demand = {};
  bool has_waited = false;  // True once the command has found nothing.
  WaitStop stop = WaitStop::kNone;

  bool is_cancelled() const { return has_waited && stop == WaitStop::kAtOnce; }
  static void fields(auto& io, auto& self) {
    io.varint(self.ticket);
    if (self.ticket != 0) {
      io(self.demand, self.has_waited);
      io.choice(self.stop, WaitStop::kAtOnce);
    }
  }
};

/// A blocked client, as the leaders of its keys know it.
struct BlockedClient {
  struct Id {
    NodeId node = 0;
    uint64_t ticket = 0;
    friend auto operator<=>(const Id&, const Id&) = default;
  };
  Id id = {};
  uint64_t position = 0;  // Clients are served in the order of their positions.
  Demand demand = {};

  static void fields(auto& io, auto& self) {
    io(self.id.node, self.id.ticket, self.position, self.demand);
  }
};

/// The peers that may have clients blocked on a group's keys.
struct WaitingPeers {
  std::vector<NodeId> nodes = {};    // The nodes of the clients whose home is this group.
  std::vector<uint16_t> homes = {};  // The homes of the others.

  bool empty() const { return nodes.empty() && homes.empty(); }
  static void fields(auto& io, auto& self) { io(self.nodes, self.homes); }
};

}  // namespace kindred

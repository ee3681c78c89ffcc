#pragma once

#include <cstdint>
#include <variant>

#include "replication/keyspace/event_class.h"
#include "replication/notifications/changes.h"
#include "replication/notifications/poll_query.h"
#include "replication/ring/ring.h"

namespace kindred::notifications {

/// Another member, as this node sees it.
struct NotificationPeer {
  NodeId id = 0;
  bool is_up = false;
  bool is_remote = false;  // True if the peer is in another data centre.
  friend bool operator==(const NotificationPeer&, const NotificationPeer&) = default;
};

/// Describes the notifications that a node wants to receive.
struct NodeSubscription {
  uint32_t classes = 0;  // The node's notify-keyspace-events setting.
  /// The timestamp of the CONFIG SET that set `classes` on any node, or 0 if there was none.
  uint64_t set_stamp = 0;
  bool tracks = false;  // True if the node has clients that use CLIENT TRACKING.

  /// Returns the changes that the node wants, as a mask of `event_class` bits and kWantChangedKeys.
  uint32_t wanted() const {
    const bool publishes = (classes & (event_class::kKeyspace | event_class::kKeyevent)) != 0;
    return (publishes ? classes : 0) | (tracks ? kWantChangedKeys : 0);
  }
  friend bool operator==(const NodeSubscription&, const NodeSubscription&) = default;
};

/// A batch of changes sent from one node to another. Reports are numbered to detect losses.
struct ChangeReport {
  /// A random ID of the sending process. A new value shows that the sender has restarted.
  uint64_t run = 0;
  uint64_t sequence = 0;
  NodeSubscription own;
  /// The sender's latest copy of the receiver's subscription. `changes` contains only what this
  /// subscription asks for.
  NodeSubscription known;
  Changes changes;
  /// The peers that the sender sees as up. Only nodes with tracking clients receive this list.
  std::vector<NodeId> peers_up = {};
  friend bool operator==(const ChangeReport&, const ChangeReport&) = default;
};
struct PollRequest {
  uint64_t id = 0;
  PollQuery query;
  friend bool operator==(const PollRequest&, const PollRequest&) = default;
};
struct PollReply {
  uint64_t id = 0;
  Tally tally;
  friend bool operator==(const PollReply&, const PollReply&) = default;
};
using NotificationMessage = std::variant<ChangeReport, PollRequest, PollReply>;

}  // namespace kindred::notifications

#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "replication/notifications/notification_message.h"

namespace kindred::notifications {

/// The interface through which a Notifier reaches other nodes and the local workers.
/// Implementations must not call back into the Notifier before they return.
class NotificationPorts {
 public:
  virtual ~NotificationPorts() = default;
  /// Sends a message to each of the nodes. Delivery is not guaranteed.
  virtual void send(std::span<const NodeId> nodes, const NotificationMessage& message) = 0;
  /// Delivers keyspace events and cache invalidations to this node's clients. `changes.votes` is
  /// always empty.
  virtual void deliver(Changes changes) = 0;
  /// Sets the kinds of change that workers must collect. `wanted` is a mask of `event_class` bits
  /// and kWantChangedKeys.
  virtual void set_wanted_changes(uint32_t wanted) = 0;
  /// Applies a notify-keyspace-events value that was set by CONFIG SET on another node.
  virtual void adopt_classes(uint32_t classes) = 0;
  /// Returns whether CLUSTER SLOTS directs clients to this node for the key.
  virtual bool is_advertised_here(uint8_t database, std::string_view key) = 0;
  /// Queries this node's workers and passes the sum of their answers to `done`, always
  /// asynchronously.
  virtual void ask_workers(PollQuery query, std::function<void(Tally)> done) = 0;
};

}  // namespace kindred::notifications

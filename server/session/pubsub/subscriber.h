#pragma once

#include <memory>
#include <string_view>

#include "server/session/pubsub/pubsub.h"

namespace kindred::session {

/// The subscriptions and MONITOR mode of one connection. It keeps the worker's PubSub up to date.
class Subscriber {
 public:
  /// `pubsub` must stay valid while the subscriber is in use.
  Subscriber(PubSub& pubsub, SessionId id) : pubsub_(pubsub), id_(id) {}

  const Subscriptions& subscriptions() const;
  void subscribe(SubscriptionKind kind, std::string_view name);
  void unsubscribe(SubscriptionKind kind, std::string_view name);
  bool monitors() const { return monitors_; }
  void start_monitoring();
  bool has_subscriptions() const { return subscriptions_ != nullptr && !subscriptions_->empty(); }
  /// Returns whether the connection receives pub/sub messages or MONITOR lines.
  bool is_active() const { return monitors_ || has_subscriptions(); }
  /// Returns whether the connection has subscribed or run MONITOR since the last unsubscribe_all().
  bool was_active() const { return monitors_ || subscriptions_ != nullptr; }
  /// Ends all subscriptions and MONITOR.
  void unsubscribe_all();
  /// Unsubscribes a disconnected client for good, even if its unfinished EXEC subscribes again.
  void close() {
    unsubscribe_all();
    closed_ = true;
  }

 private:
  PubSub& pubsub_;
  SessionId id_;
  std::unique_ptr<Subscriptions> subscriptions_;  // Null until the first subscription.
  bool monitors_ = false;
  bool closed_ = false;
};

}  // namespace kindred::session

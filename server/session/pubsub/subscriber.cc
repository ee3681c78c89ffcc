#include "server/session/pubsub/subscriber.h"

namespace kindred::session {

namespace {

const Subscriptions kNoSubscriptions;

}  // namespace

const Subscriptions& Subscriber::subscriptions() const {
  return subscriptions_ != nullptr ? *subscriptions_ : kNoSubscriptions;
}

void Subscriber::subscribe(SubscriptionKind kind, std::string_view name) {
  if (closed_) {
    return;
  }
  if (subscriptions_ == nullptr) {
    subscriptions_ = std::make_unique<Subscriptions>();
  }
  if (subscriptions_->add(kind, name)) {
    pubsub_.channels().add(kind, name, id_);
  }
}

void Subscriber::unsubscribe(SubscriptionKind kind, std::string_view name) {
  if (subscriptions_ != nullptr && subscriptions_->remove(kind, name)) {
    pubsub_.channels().remove(kind, name, id_);
  }
}

void Subscriber::start_monitoring() {
  if (!monitors_ && !closed_) {
    monitors_ = true;
    pubsub_.add_monitor(id_);
  }
}

void Subscriber::unsubscribe_all() {
  if (subscriptions_ != nullptr) {
    for (const SubscriptionKind kind : {SubscriptionKind::kChannel, SubscriptionKind::kPattern,
                                        SubscriptionKind::kShardChannel}) {
      for (const std::string& name : subscriptions_->of(kind)) {
        pubsub_.channels().remove(kind, name, id_);
      }
    }
    subscriptions_.reset();
  }
  if (monitors_) {
    monitors_ = false;
    pubsub_.remove_monitor(id_);
  }
}

}  // namespace kindred::session

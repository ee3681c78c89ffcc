// The part of Session that manages pub/sub subscriptions and MONITOR.
#include <memory>

#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/session.h"

namespace kindred {

namespace {

const Subscriptions kNoSubscriptions;

}  // namespace

const Subscriptions& Session::subscriptions() const {
  return subscriptions_ != nullptr ? *subscriptions_ : kNoSubscriptions;
}

void Session::listen(SubscriptionKind kind, std::string_view name) {
  if (closed_) {
    return;
  }
  if (subscriptions_ == nullptr) {
    subscriptions_ = std::make_unique<Subscriptions>();
  }
  if (subscriptions_->add(kind, name)) {
    hub_.channels().add(kind, name, id_);
  }
}

void Session::unsubscribe(SubscriptionKind kind, std::string_view name) {
  if (subscriptions_ != nullptr && subscriptions_->remove(kind, name)) {
    hub_.channels().remove(kind, name, id_);
  }
}

void Session::start_monitoring() {
  if (!monitors_ && !closed_) {
    monitors_ = true;
    hub_.add_monitor(id_);
  }
}

/// Ends all subscriptions and MONITOR, after RESET or a disconnect.
void Session::unsubscribe_all() {
  if (subscriptions_ != nullptr) {
    for (const SubscriptionKind kind : {SubscriptionKind::kChannel, SubscriptionKind::kPattern,
                                        SubscriptionKind::kShardChannel}) {
      for (const std::string& name : subscriptions_->of(kind)) {
        hub_.channels().remove(kind, name, id_);
      }
    }
    subscriptions_.reset();
  }
  if (monitors_) {
    monitors_ = false;
    hub_.remove_monitor(id_);
  }
}

std::optional<uint32_t> Session::last_reply_about_keys() {
  for (uint32_t sequence = slots_.head() + slots_.size(); sequence-- != slots_.head();) {
    const CommandSpec* spec = slots_.at(sequence).spec;
    if (spec != nullptr &&
        (is_on_keys(*spec) || has_effect(*spec) || spec->id == CommandId::kExec) &&
        !spec->has(CommandFlag::kAdmin)) {
      return sequence;
    }
  }
  return std::nullopt;
}

void Session::show_to_monitors(const CommandSpec& spec, std::span<const std::string_view> args) {
  hub_.show_to_monitors(
      monitor_line(hub_.now_ms(), database_, info_.peer_address, redacted_args(spec, args)));
}

}  // namespace kindred

// The part of Session that manages pub/sub subscriptions and MONITOR.
#include <memory>

#include "server/session/hub.h"
#include "server/session/monitor.h"
#include "server/session/session.h"

namespace kindred {

namespace {

const ListenedNames kNothingListened;

}  // namespace

const ListenedNames& Session::listened() const {
  return listened_ != nullptr ? *listened_ : kNothingListened;
}

void Session::listen(ListenKind kind, std::string_view name) {
  if (closed_) {
    return;
  }
  if (listened_ == nullptr) {
    listened_ = std::make_unique<ListenedNames>();
  }
  if (listened_->add(kind, name)) {
    hub_.channels().add(kind, name, id_);
  }
}

void Session::listen_no_more(ListenKind kind, std::string_view name) {
  if (listened_ != nullptr && listened_->remove(kind, name)) {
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
void Session::stop_listening() {
  if (listened_ != nullptr) {
    for (const ListenKind kind :
         {ListenKind::kChannel, ListenKind::kPattern, ListenKind::kShardChannel}) {
      for (const std::string& name : listened_->of(kind)) {
        hub_.channels().remove(kind, name, id_);
      }
    }
    listened_.reset();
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
      monitor_line(hub_.now_ms(), database_, info_.peer_address, shown_args(spec, args)));
}

}  // namespace kindred

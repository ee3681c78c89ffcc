#include "server/node/peer_links.h"

#include <utility>

#include "server/node/incoming_link.h"
#include "server/node/outgoing_link.h"

namespace kindred {

namespace {

constexpr uint64_t kLogAgainUs = 600'000'000;
constexpr size_t kLoggedMax = 1024;

}  // namespace

PeerLinks::PeerLinks(Loop& loop, std::string local_host, PeerLinkEvents& events,
                     uint64_t stuck_us_max)
    : loop_(loop),
      local_host_(std::move(local_host)),
      stuck_us_max_(stuck_us_max),
      events_(events),
      stall_check_(loop, [this] { drop_stalled(); }) {}

PeerLinks::~PeerLinks() = default;

void PeerLinks::set_hello(const LinkHello& hello) {
  encode_frame(FrameKind::kHello, {}, encode_hello(hello), &hello_frame_);
  for (const auto& [address, link] : outgoing_) {
    if (link->up()) {
      link->send(hello_frame_);
    }
  }
}

void PeerLinks::set_cluster(ClusterId cluster_id) {
  cluster_id_ = cluster_id;
  for (const auto& link : incoming_) {
    link->set_cluster(cluster_id);
  }
}

PeerLinks::Outgoing& PeerLinks::link_to(const Address& to) {
  auto found = outgoing_.find(to);
  if (found == outgoing_.end()) {
    found = outgoing_.emplace(to, std::make_unique<Outgoing>(*this, to)).first;
  }
  return *found->second;
}

void PeerLinks::send(const Address& to, std::string_view frame) {
  if (frame.size() <= kPartBytes) {
    return link_to(to).send(frame);
  }
  send_large(to, large_frame_of(Value::kept(frame)));
}

void PeerLinks::send_large(const Address& to, LargeFrame frame) {
  link_to(to).send_large(std::move(frame));
}

void PeerLinks::drop_large(const Address& to) {
  if (const auto link = outgoing_.find(to); link != outgoing_.end()) {
    link->second->drop_large();
  }
}

void PeerLinks::serve(int socket) {
  drop_unidentified(Loop::mono_us());
  auto link = std::make_unique<Incoming>(*this);
  if (link->adopt(socket)) {
    incoming_.push_back(std::move(link));
  }
}

void PeerLinks::forget_unused() {
  const uint64_t now_us = Loop::mono_us();
  std::erase_if(outgoing_, [now_us](const auto& link) { return link.second->is_unused(now_us); });
  std::erase_if(kept_,
                [now_us](const auto& one) { return now_us > one.second.since_us + kKeptUsMax; });
  drop_unidentified(now_us);
}

/// Closes unidentified incoming links that have timed out, and the oldest ones if there are too
/// many.
void PeerLinks::drop_unidentified(uint64_t now_us) {
  size_t strangers = 0;
  for (const auto& link : incoming_) {
    strangers += link->is_untrusted() ? 1 : 0;
  }
  incoming_.remove_if([&](const auto& link) {
    const bool is_late = now_us > link->accepted_us() + kGreetingUsMax;
    if (!link->is_untrusted() || (!is_late && strangers < kUnidentifiedMax)) {
      return false;
    }
    --strangers;
    return true;
  });
}

void PeerLinks::watch_for_stalls() {
  if (!stall_check_.active()) {
    stall_check_.start(kStallCheckMs, kStallCheckMs);
  }
}

void PeerLinks::drop_stalled() {
  bool is_needed = false;
  for (auto next = incoming_.begin(); next != incoming_.end();) {
    Incoming& link = **next++;  // Advance first, because the link may be removed below.
    is_needed = is_needed || link.has_partial_frame();
    if (link.has_stalled()) {
      link.close_stalled();
    }
  }
  if (!is_needed) {
    stall_check_.stop();
  }
}

/// Logs a rejected link. Messages are rate-limited per host and reason, so that retries cannot
/// flood the log.
void PeerLinks::log_rejection(const SocketAddress& from, std::string_view why) {
  const uint64_t now_us = Loop::mono_us();
  if (logged_us_.size() >= kLoggedMax) {
    logged_us_.clear();
  }
  uint64_t& told_us = logged_us_[{from.host, std::string(why)}];
  if (told_us == 0 || now_us > told_us + kLogAgainUs) {
    told_us = now_us;
    events_.frame_rejected(to_text(from), why);
  }
}

}  // namespace kindred

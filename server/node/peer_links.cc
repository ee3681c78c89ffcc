#include "server/node/peer_links.h"

#include <utility>

#include "server/node/incoming_link.h"
#include "server/node/outgoing_link.h"

namespace kindred {

namespace {

constexpr uint64_t kTellAgainUs = 600'000'000;
constexpr size_t kToldMax = 1024;

}  // namespace

PeerLinks::PeerLinks(Loop& loop, std::string local_host, PeerLinkEvents& events,
                     uint64_t stuck_us_max)
    : loop_(loop),
      local_host_(std::move(local_host)),
      stuck_us_max_(stuck_us_max),
      events_(events),
      silence_check_(loop, [this] { drop_silent(); }) {}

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
  drop_strangers(Loop::mono_us());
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
  drop_strangers(now_us);
}

/// Closes unidentified incoming links that have timed out, and the oldest ones if there are too
/// many.
void PeerLinks::drop_strangers(uint64_t now_us) {
  size_t strangers = 0;
  for (const auto& link : incoming_) {
    strangers += link->is_stranger() ? 1 : 0;
  }
  incoming_.remove_if([&](const auto& link) {
    const bool is_late = now_us > link->came_us() + kGreetingUsMax;
    if (!link->is_stranger() || (!is_late && strangers < kStrangersMax)) {
      return false;
    }
    --strangers;
    return true;
  });
}

void PeerLinks::watch_silence() {
  if (!silence_check_.active()) {
    silence_check_.start(kSilenceCheckMs, kSilenceCheckMs);
  }
}

void PeerLinks::drop_silent() {
  bool is_needed = false;
  for (auto next = incoming_.begin(); next != incoming_.end();) {
    Incoming& link = **next++;  // Advance first, because the link may be removed below.
    is_needed = is_needed || link.has_half_a_frame();
    if (link.has_fallen_silent()) {
      link.close_silent();
    }
  }
  if (!is_needed) {
    silence_check_.stop();
  }
}

/// Logs a rejected link. Messages are rate-limited per host and reason, so that retries cannot
/// flood the log.
void PeerLinks::tell_rejection(const SocketAddress& from, std::string_view why) {
  const uint64_t now_us = Loop::mono_us();
  if (told_us_.size() >= kToldMax) {
    told_us_.clear();
  }
  uint64_t& told_us = told_us_[{from.host, std::string(why)}];
  if (told_us == 0 || now_us > told_us + kTellAgainUs) {
    told_us = now_us;
    events_.frame_rejected(to_text(from), why);
  }
}

}  // namespace kindred

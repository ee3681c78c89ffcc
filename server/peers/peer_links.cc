#include "server/peers/peer_links.h"

#include <algorithm>

namespace kindred::peers {

PeerLinks::PeerLinks(io::Loop& loop, std::string local_host, PeerLinkEvents& events,
                     uint64_t stuck_us_max)
    : context_{loop, std::move(local_host), stuck_us_max, events},
      stall_check_(loop, [this] { drop_stalled(); }) {}

void PeerLinks::set_secret(const std::string& secret, const std::string& alternate) {
  if (secret == context_.secret && alternate == context_.alternate_secret) {
    return;
  }
  context_.secret = secret;
  context_.alternate_secret = alternate;
  incoming_.remove_if([](const auto& link) { return link->is_revoked(); });
  for (auto& [address, link] : outgoing_) {
    link.renew();
  }
}

void PeerLinks::set_hello(const peer::LinkHello& hello) {
  if (hello == context_.hello) {
    return;  // A node without a cluster calls this after every message that it receives.
  }
  context_.hello = hello;
  for (auto& [address, link] : outgoing_) {
    link.send_hello();
  }
}

void PeerLinks::set_identity(const LinkIdentity& identity) {
  set_hello(identity.hello);
  set_secret(identity.secret, identity.alternate_secret);
  set_tls(identity.tls);
}

void PeerLinks::note_busy(NodeId peer) {
  for (const auto& link : incoming_) {
    link->note_busy(peer);
  }
}

void PeerLinks::set_cluster(membership::ClusterId cluster_id) {
  context_.cluster_id = cluster_id;
  for (const auto& link : incoming_) {
    link->set_cluster(cluster_id);
  }
}

void PeerLinks::set_remote_peers(const std::map<membership::Address, uint64_t>& distances_us) {
  std::erase_if(context_.remote_peers,
                [&](const auto& one) { return !distances_us.contains(one.first); });
  for (const auto& [address, distance_us] : distances_us) {
    context_.remote_peers[address].distance_us = distance_us;
    if (OutgoingLink* link = find_link_to(address)) {
      link->adapt_to_site();
    }
  }
}

OutgoingLink* PeerLinks::find_link_to(const membership::Address& to) {
  const auto found = outgoing_.find(to);
  return found != outgoing_.end() ? &found->second : nullptr;
}

OutgoingLink& PeerLinks::link_to(const membership::Address& to) {
  return outgoing_.try_emplace(to, context_, to).first->second;
}

void PeerLinks::send(const membership::Address& to, std::string_view frame) {
  if (frame.size() <= peer::kPartBytes) {
    return link_to(to).send(frame);
  }
  send_large(to, peer::large_frame_of(Value::kept(frame)));
}

void PeerLinks::drop_large(const membership::Address& to) {
  if (OutgoingLink* link = find_link_to(to)) {
    link->drop_large();
  }
}

void PeerLinks::serve(int socket) {
  drop_unidentified(io::Loop::mono_us());
  auto link = std::make_unique<IncomingLink>(context_, static_cast<IncomingLinkPorts&>(*this));
  if (link->adopt(socket)) {
    incoming_.push_back(std::move(link));
    watch_for_stalls();
  }
}

void PeerLinks::forget_unused() {
  const uint64_t now_us = io::Loop::mono_us();
  std::erase_if(outgoing_, [now_us](const auto& link) { return link.second.is_unused(now_us); });
  std::erase_if(context_.interrupted,
                [now_us](const auto& one) { return now_us > one.second.since_us + kKeptUsMax; });
}

/// Closes unidentified incoming links that have timed out, and the oldest ones if there are too
/// many.
void PeerLinks::drop_unidentified(uint64_t now_us) {
  size_t unidentified = std::ranges::count_if(incoming_, &IncomingLink::is_unidentified);
  incoming_.remove_if([&](const auto& link) {
    const bool is_late = now_us > link->accepted_us() + kGreetingUsMax;
    if (!link->is_unidentified() || (!is_late && unidentified < kUnidentifiedMax)) {
      return false;
    }
    --unidentified;
    return true;
  });
}

void PeerLinks::watch_for_stalls() {
  if (!stall_check_.active()) {
    stall_check_.start(LinkContext::kStallCheckMs, LinkContext::kStallCheckMs);
  }
}

void PeerLinks::drop_stalled() {
  drop_unidentified(io::Loop::mono_us());
  bool is_needed = false;
  for (auto next = incoming_.begin(); next != incoming_.end();) {
    IncomingLink& link = **next++;  // Advance first, because the link may be removed below.
    is_needed = is_needed || link.has_partial_frame() || link.is_unidentified();
    if (link.has_stalled()) {
      link.close_stalled();
    }
  }
  if (!is_needed) {
    stall_check_.stop();
  }
}

void PeerLinks::destroy(const IncomingLink& link) {
  incoming_.remove_if([&link](const auto& each) { return each.get() == &link; });
}

}  // namespace kindred::peers

#include "replication/membership/gossip/liveness.h"

#include <algorithm>
#include <utility>

namespace kindred::membership {
namespace {

constexpr uint8_t kBootstrappedFlag = 1;  // This value is part of the wire format.

}  // namespace

void Liveness::set_members(const ClusterConfig& config, NodeId self, uint64_t prng_seed) {
  std::vector<MemberView> views;
  std::vector<NodeId> others;
  const Member* own = config.find_member(self);
  for (const Member& member : config.members) {
    if (member.id == self) {
      continue;
    }
    const MemberView* known = find(member.id);
    views.push_back(known != nullptr ? *known : MemberView{});
    views.back().id = member.id;
    views.back().peer_address = member.peer_address;
    views.back().distance.set_remote(own != nullptr && own->datacenter != member.datacenter);
    others.push_back(member.id);
  }
  views_ = std::move(views);
  if (!swim_) {
    swim_.emplace(self, SwimConfig{}, prng_seed);
    set_bootstrapped(is_bootstrapped_);
  }
  swim_->set_members(others);
}

void Liveness::set_addresses(const ClusterConfig& config) {
  for (MemberView& view : views_) {
    view.peer_address = config.find_member(view.id)->peer_address;
  }
}

void Liveness::set_bootstrapped(bool is_bootstrapped) {
  is_bootstrapped_ = is_bootstrapped;
  if (swim_) {
    swim_->set_flags(is_bootstrapped ? kBootstrappedFlag : 0);
  }
}

void Liveness::receive(const Gossip& gossip, LocalTime now, SwimEffects* effects) {
  if (!swim_) {
    return;
  }
  MemberView& sender = *std::ranges::find(views_, gossip.sender.node, &MemberView::id);
  sender.directory = gossip.sender.directory;
  sender.config = gossip.version;
  const std::size_t answered = effects->answers.size();
  swim_->receive(gossip.sender.node, gossip.message, now.mono_us, effects);
  for (std::size_t i = answered; i < effects->answers.size(); ++i) {
    take_clock(effects->answers[i], gossip, now);
    take_distance(effects->answers[i], now, effects);
  }
  refresh(now);
}

void Liveness::probe_unless_up(NodeId member, LocalTime now, SwimEffects* effects) {
  if (swim_) {
    swim_->probe_unless_up(member, now.mono_us, effects);
    refresh(now);
  }
}

void Liveness::expect(NodeId member, LocalTime now, SwimEffects* effects) {
  if (swim_) {
    swim_->expect(member, now.mono_us, effects);
    refresh(now);
  }
}

void Liveness::link_lost(NodeId member, LocalTime now, SwimEffects* effects) {
  if (swim_) {
    swim_->link_lost(member, now.mono_us, effects);
    refresh(now);
  }
}

void Liveness::tick(LocalTime now, SwimEffects* effects) {
  if (swim_ && swim_->next_deadline_us() <= now.mono_us) {
    swim_->tick(now.mono_us, effects);
    refresh(now);
  }
}

uint64_t Liveness::next_deadline_us() const {
  return views_.empty() ? kNever : swim_->next_deadline_us();
}

void Liveness::clear_gossip() {
  if (swim_) {
    swim_->clear_gossip();
  }
}

void Liveness::refresh(LocalTime now) {
  for (MemberView& view : views_) {
    const SwimPeer& peer = *swim_->find(view.id);
    view.is_up = peer.is_up;
    view.gossip = peer.gossip;
    view.is_bootstrapped = (peer.gossip.flags & kBootstrappedFlag) != 0;
    view.phi = swim_->phi(peer);
    if (peer.unanswered_since_us == 0) {
      view.ping_sent_ms = 0;
    } else if (view.ping_sent_ms == 0) {
      view.ping_sent_ms = now.unix_ms;
    }
    if (!peer.is_up) {
      view.clock.reset();
    }
  }
}

void Liveness::take_distance(const SwimEffects::Answer& answer, LocalTime now,
                             SwimEffects* effects) {
  DistanceEstimator& distance = std::ranges::find(views_, answer.member, &MemberView::id)->distance;
  if (distance.add(answer.round_trip_us)) {
    swim_->set_distance(answer.member, distance.distance_us());
    effects->new_distances.push_back(answer.member);
  }
  if (distance.needs_samples()) {
    swim_->measure(answer.member, now.mono_us, effects);
  }
}

uint64_t Liveness::farthest_us() const {
  uint64_t farthest = 0;
  for (const MemberView& view : views_) {
    farthest = std::max(farthest, view.distance.distance_us());
  }
  return farthest;
}

void Liveness::take_clock(const SwimEffects::Answer& answer, const Gossip& gossip, LocalTime now) {
  MemberView& view = *std::ranges::find(views_, answer.member, &MemberView::id);
  view.pong_received_ms = now.unix_ms;
  view.answered_us = now.mono_us;
  view.known_alive_us = now.mono_us - answer.round_trip_us;
  if (answer.round_trip_us >= kReadingUsMax) {
    return;
  }
  const uint64_t half_trip_ms = answer.round_trip_us / 2 / 1000;
  const uint64_t their_ms = std::min(gossip.unix_ms, ClusterClock::kUnixMsMax) + half_trip_ms;
  const uint64_t our_ms = std::min(now.unix_ms, ClusterClock::kUnixMsMax);
  view.clock = ClockReading{static_cast<int64_t>(their_ms) - static_cast<int64_t>(our_ms),
                            static_cast<int64_t>(half_trip_ms) + 1, gossip.clock};
}

std::vector<ClockReading> Liveness::clock_readings() const {
  std::vector<ClockReading> readings;
  for (const MemberView& view : views_) {
    if (view.is_up && view.clock) {
      readings.push_back(*view.clock);
    }
  }
  return readings;
}

void Liveness::note_clock_jump(int64_t jump_ms) {
  for (MemberView& view : views_) {
    if (view.clock) {
      view.clock->difference_ms -= jump_ms;
    }
  }
}

bool Liveness::has_heard_clocks() const {
  return std::ranges::all_of(views_, [this](const MemberView& view) {
    return view.clock || swim_->find(view.id)->link == LinkState::kDown;
  });
}

const MemberView* Liveness::find(NodeId member) const {
  const auto found = std::ranges::find(views_, member, &MemberView::id);
  return found == views_.end() ? nullptr : &*found;
}

bool Liveness::is_unreachable(NodeId member) const {
  const SwimPeer* peer = swim_ ? swim_->find(member) : nullptr;
  return peer != nullptr && peer->link == LinkState::kDown;
}

std::string_view Liveness::why_down(NodeId member) const {
  const SwimPeer* peer = swim_ ? swim_->find(member) : nullptr;
  return peer == nullptr || peer->link == LinkState::kDown
             ? "it stopped answering"
             : "other members report it as unresponsive";
}

std::size_t Liveness::up_count() const {
  return 1 + static_cast<std::size_t>(std::ranges::count_if(views_, &MemberView::is_up));
}

}  // namespace kindred::membership

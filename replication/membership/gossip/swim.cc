#include "replication/membership/gossip/swim.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

#include "replication/ring/mix.h"

namespace kindred::membership {
namespace {

constexpr double kLatePhi = 3;
constexpr double kTimeoutPhi = 8;
// If a deadline is missed by more than this, the node assumes that it was paused.
constexpr uint64_t kOwnPauseUs = 300'000;
constexpr std::size_t kRepeatedProbesMax = 16;
// With these weights, a node is congested while over a quarter of its recent answers are slow.
constexpr int kSlowAnswerWeight = 3;
constexpr int kCongestedSlowness = 12;

constexpr uint64_t kEarlyProbeIntervalUs = 100'000;
// The maximum number of concurrent probes that this node runs on behalf of other nodes.
constexpr std::size_t kIndirectProbesMax = 64;
// The maximum number of members that are probed because one gossip exchange reported them as
// failed.
constexpr std::size_t kAskedMembersMax = 8;
constexpr uint32_t kTransmissionsPerDoubling =
    3;  // A rumour is sent this many times for each doubling of the cluster size.

std::size_t bucket_of(NodeId node) {
  return ring_detail::mix(node) % Swim::kBuckets;
}

uint64_t hash_of(const Rumour& gossip) {
  const auto state = static_cast<uint64_t>(gossip.state);
  return ring_detail::mix(ring_detail::mix(gossip.node, gossip.incarnation),
                          state << 8 | gossip.flags);
}

bool is_exchange(SwimKind kind) {
  return kind == SwimKind::kExchange || kind == SwimKind::kExchangeReply;
}

}  // namespace

Swim::Swim(NodeId self, SwimConfig config, uint64_t prng_seed)
    : self_{self, 1, SwimState::kAlive, 0},
      config_(config),
      late_deviations_(deviations_at_phi(kLatePhi)),
      timeout_deviations_(deviations_at_phi(kTimeoutPhi)),
      prng_state_(ring_detail::mix(self, prng_seed)),
      last_sequence_(random() >> 1) {}

void Swim::set_members(std::span<const NodeId> others) {
  std::vector<SwimPeer> peers;
  for (const NodeId id : others) {
    const SwimPeer* known = find_peer(id);
    peers.push_back(known != nullptr ? *known : SwimPeer{});
    peers.back().gossip.node = id;
  }
  std::ranges::sort(peers, {}, [](const SwimPeer& peer) { return peer.gossip.node; });
  peers_ = std::move(peers);
  pass_.clear();
  const auto is_gone = [this](NodeId id) { return find_peer(id) == nullptr; };
  std::erase_if(suspected_, is_gone);
  std::erase_if(probes_, [&](const Probe& each) { return is_gone(each.member); });
  for (Probe& probe : probes_) {
    probe.requester = is_gone(probe.requester) ? 0 : probe.requester;
  }
  if (now_us_ != 0) {
    end_step();
  }
}

void Swim::set_flags(uint8_t flags) {
  if (flags != self_.flags) {
    self_.flags = flags;
    ++self_.incarnation;
    rumours_.add(self_);
  }
}

void Swim::probe_unless_up(NodeId member, uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  if (SwimPeer* peer = find_peer(member); peer != nullptr && peer->link != LinkState::kUp) {
    probe_early(*peer);
  }
  end_step();
}

void Swim::measure(NodeId member, uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  if (SwimPeer* peer = find_peer(member); peer != nullptr && !is_congested()) {
    send_probe(*peer);
  }
  end_step();
}

void Swim::expect(NodeId member, uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  SwimPeer* peer = find_peer(member);
  if (peer != nullptr && peer->link == LinkState::kUnknown &&
      peer->gossip.state == SwimState::kUnknown) {
    if (!peer->is_up) {
      peer->is_up = true;
      effects_->changes.push_back({member, true});
    }
    probe_early(*peer);
  }
  end_step();
}

void Swim::link_lost(NodeId member, uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  if (SwimPeer* peer = find_peer(member); peer != nullptr && peer->link != LinkState::kDown) {
    const bool was_asked = peer->link == LinkState::kUp || peer->unanswered_since_us != 0;
    link_failed(*peer);
    if (was_asked && peer->gossip.state == SwimState::kAlive) {
      send_probe(*peer);
      probe_indirectly(probes_.back());
    }
  }
  end_step();
}

void Swim::note_busy(NodeId member, uint64_t now_us) {
  constexpr uint64_t kUnansweredUsMax = 30'000'000;
  begin_step(now_us, nullptr);
  if (SwimPeer* peer = find_peer(member);
      peer != nullptr &&
      (peer->unanswered_since_us == 0 || now_us_ < peer->unanswered_since_us + kUnansweredUsMax)) {
    peer->busy_us = now_us_;
  }
  end_step();
}

void Swim::tick(uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  expire_probes();
  expire_suspicions();
  if (!peers_.empty() && next_period_us_ <= now_us_) {
    begin_period();
    if (next_exchange_us_ < next_period_us_) {
      // The gossip exchange is due before the next probe period, so run it now to save a wakeup.
      begin_exchange();
    }
  }
  end_step();
}

uint64_t Swim::next_deadline_us() const {
  return deadline_us_ == kNever ? kNever : deadline_us_ + paused_us_;
}

void Swim::clear_gossip() {
  for (SwimPeer& peer : peers_) {
    peer.gossip = {peer.gossip.node, 0, SwimState::kUnknown, 0};
    peer.suspicion_ends_us = 0;
  }
  suspected_.clear();
  rumours_.clear();
}

const SwimPeer* Swim::find(NodeId member) const {
  const auto found = std::ranges::lower_bound(
      peers_, member, {}, [](const SwimPeer& peer) { return peer.gossip.node; });
  return found == peers_.end() || found->gossip.node != member ? nullptr : &*found;
}

SwimPeer* Swim::find_peer(NodeId member) {
  return const_cast<SwimPeer*>(std::as_const(*this).find(member));
}

double Swim::phi(const SwimPeer& peer) const {
  return peer.unanswered_since_us == 0 ? 0 : peer.answers.phi(now_us_ - peer.unanswered_since_us);
}

bool Swim::is_up(NodeId member) const {
  const SwimPeer* peer = find(member);
  return member == self_.node || (peer != nullptr && peer->is_up);
}

std::size_t Swim::up_count() const {
  return 1 + static_cast<std::size_t>(std::ranges::count_if(peers_, &SwimPeer::is_up));
}

// Returns the current time minus the time for which this process was paused, which is detected from
// missed deadlines. Without this correction, all outstanding probes would time out after a pause
// and healthy peers would be marked down.
uint64_t Swim::awake_time_us(uint64_t now_us) {
  const uint64_t awake_us = std::max(now_us - std::min(now_us, paused_us_), now_us_);
  if (now_us_ == 0) {
    heard_us_ = awake_us;
    next_period_us_ = awake_us + random() % config_.period_us;
    next_exchange_us_ = awake_us + random() % config_.exchange_us;
    return awake_us;
  }
  if (deadline_us_ != kNever && awake_us > deadline_us_ + kOwnPauseUs) {
    const uint64_t resumed_us = std::max(deadline_us_, now_us_);
    paused_us_ += awake_us - resumed_us;
    return resumed_us;
  }
  return awake_us;
}

void Swim::begin_step(uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = awake_time_us(now_us);
}

void Swim::end_step() {
  deadline_us_ = std::max(deadline(), now_us_);
  effects_ = nullptr;
}

uint64_t Swim::deadline() const {
  if (peers_.empty()) {
    return kNever;
  }
  uint64_t next = next_period_us_;
  for (const Probe& probe : probes_) {
    const SwimPeer* peer = find(probe.member);
    next = std::min(next, probe.sent_us + config_.link_timeout_us_max);
    if (!probe.helpers_asked) {
      next = std::min(next, probe.sent_us + late_us(*peer));
    }
    if (!probe.is_evaluated) {
      next = std::min(next, probe.sent_us + suspect_after_us(*peer));
    }
    if (peer->link != LinkState::kDown && peer->unanswered_since_us != 0) {
      next = std::min(next, link_deadline_us(*peer));
    }
  }
  for (const NodeId id : suspected_) {
    next = std::min(next, find(id)->suspicion_ends_us);
  }
  return next;
}

// Recomputes whether a peer is up. The status is kept if both link state and gossip are unknown.
void Swim::refresh(SwimPeer& peer) {
  bool is_up = peer.is_up;
  if (peer.link != LinkState::kUnknown) {
    is_up = peer.link == LinkState::kUp;
  } else if (peer.gossip.state != SwimState::kUnknown) {
    is_up = peer.gossip.state != SwimState::kDead;
  }
  if (is_up != peer.is_up) {
    peer.is_up = is_up;
    effects_->changes.push_back({peer.gossip.node, is_up});
  }
}

void Swim::link_failed(SwimPeer& peer) {
  peer.link = LinkState::kDown;
  peer.accepted_from = last_sequence_ + 1;
  refresh(peer);
}

void Swim::begin_period() {
  next_period_us_ = now_us_ + config_.period_us;
  const auto count = std::min<std::size_t>(config_.fan_out, peers_.size());
  for (std::size_t probed = 0; probed < count; ++probed) {
    if (pass_next_ >= pass_.size()) {
      pass_.clear();
      for (const SwimPeer& peer : peers_) {
        pass_.push_back(peer.gossip.node);
      }
      for (std::size_t i = pass_.size(); i > 1; --i) {
        std::swap(pass_[i - 1], pass_[random() % i]);
      }
      pass_next_ = 0;
    }
    SwimPeer* peer = find_peer(pass_[pass_next_++]);
    if (peer != nullptr && peer->probed_us != now_us_) {
      send_probe(*peer);
    }
  }
  if (!is_congested()) {
    probe_unanswered();
  }
  probe_one_down();
}

// Slow answers from many members indicate overload rather than failures. Further probes and
// suspicions would multiply the traffic of a large cluster and keep it overloaded.
bool Swim::is_congested() const {
  return peers_.size() > config_.fan_out && slowness_ >= kCongestedSlowness;
}

// Probes members with an outstanding reply again, so that one lost message does not mark them down.
void Swim::probe_unanswered() {
  std::vector<NodeId> unanswered;
  for (const Probe& probe : probes_) {
    const SwimPeer* peer = find(probe.member);
    if (peer->probed_us != now_us_ && peer->is_up && unanswered.size() < kRepeatedProbesMax) {
      unanswered.push_back(probe.member);
    }
  }
  for (const NodeId id : unanswered) {
    if (SwimPeer* peer = find_peer(id); peer->probed_us != now_us_) {
      send_probe(*peer);
    }
  }
}

// Probes one down member in rotation, so that the end of a network partition is noticed.
void Swim::probe_one_down() {
  SwimPeer* next = nullptr;
  for (SwimPeer& peer : peers_) {
    if (!peer.is_up && (next == nullptr || (peer.gossip.node > last_down_probed_ &&
                                            next->gossip.node <= last_down_probed_))) {
      next = &peer;
    }
  }
  if (next != nullptr) {
    last_down_probed_ = next->gossip.node;
    if (next->probed_us != now_us_) {
      send_probe(*next);
    }
  }
}

// Suspects a member that answered neither direct nor indirect probes. If no other member has
// replied either, this node is probably isolated and raises no suspicion.
void Swim::check_probe(Probe& probe) {
  probe.is_evaluated = true;
  SwimPeer* peer = find_peer(probe.member);
  const bool is_isolated = heard_us_ <= probe.sent_us;
  if (!is_isolated && peer->gossip.state == SwimState::kAlive && peer->busy_us <= probe.sent_us) {
    ++metrics_.suspicions;
    apply_rumour(*peer,
                 {probe.member, peer->gossip.incarnation, SwimState::kSuspect, peer->gossip.flags},
                 Source::kOther);
  }
}

void Swim::expire_probes() {
  // This loop needs an index, because check_probe() can append to `probes_`.
  for (std::size_t i = 0; i < probes_.size(); ++i) {
    Probe& probe = probes_[i];
    SwimPeer* peer = find_peer(probe.member);
    if (is_congested()) {
      probe.helpers_asked = probe.is_evaluated = true;
    }
    if (!probe.helpers_asked && probe.sent_us + late_us(*peer) <= now_us_) {
      probe_indirectly(probe);
    }
    if (!probe.is_evaluated && probe.sent_us + suspect_after_us(*peer) <= now_us_) {
      check_probe(probe);
    }
    if (peer->link != LinkState::kDown && peer->unanswered_since_us != 0 &&
        link_deadline_us(*peer) <= now_us_) {
      link_failed(*peer);
    }
  }
  std::erase_if(probes_, [this](const Probe& probe) {
    return probe.sent_us + config_.link_timeout_us_max <= now_us_;
  });
}

void Swim::expire_suspicions() {
  std::vector<NodeId> due;
  std::erase_if(suspected_, [&](NodeId id) {
    const uint64_t ends_us = find(id)->suspicion_ends_us;
    if (ends_us != 0 && ends_us <= now_us_) {
      due.push_back(id);
    }
    return ends_us <= now_us_;
  });
  for (const NodeId id : due) {
    SwimPeer* peer = find_peer(id);
    if (answered_since_suspected(*peer)) {
      // The suspected member still answers our probes, so do not declare it dead. Our probes tell
      // it of the suspicion, and we give it more time to announce that it is alive.
      peer->suspicion_ends_us = now_us_ + suspicion_us(*peer);
      suspected_.push_back(id);
      probe_early(*peer);
    } else {
      apply_rumour(*peer, {id, peer->gossip.incarnation, SwimState::kDead, peer->gossip.flags},
                   Source::kOther);
    }
  }
}

bool Swim::answered_since_suspected(const SwimPeer& peer) const {
  const uint64_t alive_us = std::max(peer.answered_us, peer.busy_us);
  return peer.link == LinkState::kUp &&
         (peer.suspicion_began_us != 0 ? alive_us > peer.suspicion_began_us
                                       : now_us_ < alive_us + config_.link_timeout_us_min);
}

uint64_t Swim::late_us(const SwimPeer& peer) const {
  return std::clamp(peer.answers.elapsed_us_at(late_deviations_),
                    config_.late_us_min + peer.distance_us, config_.late_us_max + peer.distance_us);
}

// The time allows for a direct probe and an indirect one.
uint64_t Swim::suspect_after_us(const SwimPeer& peer) const {
  return config_.period_us + 2 * peer.distance_us;
}

uint64_t Swim::link_deadline_us(const SwimPeer& peer) const {
  return std::max(peer.unanswered_since_us, peer.busy_us) +
         std::clamp(peer.answers.elapsed_us_at(timeout_deviations_), config_.link_timeout_us_min,
                    config_.link_timeout_us_max);
}

uint64_t Swim::suspicion_us(const SwimPeer& peer) const {
  return peer.distance_us + config_.suspicion_us +
         config_.suspicion_per_doubling_us * std::bit_width(peers_.size());
}

uint64_t Swim::random() {
  return ring_detail::mix(++prng_state_);
}

void Swim::receive(NodeId from, const SwimMessage& message, uint64_t now_us, SwimEffects* effects) {
  begin_step(now_us, effects);
  SwimPeer* peer = find_peer(from);
  if (peer == nullptr || !is_valid(message)) {
    ++metrics_.rejected;
    end_step();
    return;
  }
  hear({from, message.incarnation, SwimState::kAlive, message.flags}, Source::kItself);
  if (is_exchange(message.kind)) {
    on_exchange(*peer, message);
  } else {
    for (const Rumour& rumour : message.rumours) {
      hear(rumour, Source::kOther);
    }
  }
  switch (message.kind) {
    case SwimKind::kPing:
      on_ping(*peer, message);
      break;
    case SwimKind::kAck:
      on_ack(*peer, message);
      break;
    case SwimKind::kPingRequest:
      on_ping_request(*peer, message);
      break;
    case SwimKind::kDigest:
      on_digest(*peer, message);
      break;
    case SwimKind::kExchange:
    case SwimKind::kExchangeReply:
      break;
  }
  end_step();
}

bool Swim::is_valid(const SwimMessage& message) const {
  const bool is_known = message.kind >= SwimKind::kPing && message.kind <= SwimKind::kExchangeReply;
  const bool has_valid_rumours = std::ranges::all_of(message.rumours, [](const Rumour& rumour) {
    return rumour.incarnation > 0 && rumour.incarnation <= kIncarnationMax &&
           (rumour.state == SwimState::kAlive || rumour.is_accusation());
  });
  return is_known && has_valid_rumours && message.incarnation > 0 &&
         message.incarnation <= kIncarnationMax &&
         message.rumours.size() <= rumours_max(message.kind) &&
         message.digests.size() == digests_of(message.kind);
}

void Swim::send(NodeId to, SwimMessage message) {
  message.incarnation = self_.incarnation;
  message.flags = self_.flags;
  if (!is_exchange(message.kind)) {
    const uint32_t max_transmissions =
        kTransmissionsPerDoubling * static_cast<uint32_t>(std::bit_width(peers_.size()));
    rumours_.take_for_message(config_.rumours_per_message, max_transmissions, &message.rumours);
  }
  effects_->sends.push_back({to, std::move(message)});
}

// Pings a member. If the member has been reported as failed, the ping carries that report, because
// only the member itself can override it by announcing that it is alive.
void Swim::send_probe(SwimPeer& peer, const Rumour* accusation) {
  Probe probe;
  probe.sequence = ++last_sequence_;
  probe.member = peer.gossip.node;
  probe.sent_us = now_us_;
  probe.slept_us = paused_us_;
  const bool may_be_accused = peer.gossip.state == SwimState::kAlive;
  probe.helpers_asked = !may_be_accused;
  probe.is_evaluated = !may_be_accused;
  probes_.push_back(probe);
  peer.probed_us = now_us_;
  if (peer.unanswered_since_us == 0) {
    peer.unanswered_since_us = now_us_;
  }
  SwimMessage ping{.kind = SwimKind::kPing, .sequence = probe.sequence};
  if (accusation != nullptr) {
    ping.rumours.push_back(*accusation);
  } else if (peer.gossip.is_accusation()) {
    ping.rumours.push_back(peer.gossip);
  }
  send(peer.gossip.node, std::move(ping));
}

void Swim::probe_early(SwimPeer& peer, const Rumour* accusation) {
  if (peer.probed_us == 0 || peer.probed_us + kEarlyProbeIntervalUs <= now_us_) {
    send_probe(peer, accusation);
  }
}

void Swim::probe_indirectly(Probe& probe) {
  probe.helpers_asked = true;
  if (probe.requester != 0) {
    return;
  }
  std::vector<NodeId> helpers;
  for (const SwimPeer& peer : peers_) {
    if (peer.is_up && peer.gossip.node != probe.member) {
      helpers.push_back(peer.gossip.node);
    }
  }
  for (uint32_t asked = 0; asked < config_.helpers && !helpers.empty(); ++asked) {
    const std::size_t chosen = random() % helpers.size();
    send(helpers[chosen],
         {.kind = SwimKind::kPingRequest, .sequence = probe.sequence, .subject = probe.member});
    helpers.erase(helpers.begin() + static_cast<std::ptrdiff_t>(chosen));
  }
}

void Swim::on_ping(SwimPeer& from, const SwimMessage& message) {
  SwimMessage ack{.kind = SwimKind::kAck, .sequence = message.sequence, .subject = self_.node};
  if (from.gossip.overrides(
          {from.gossip.node, message.incarnation, SwimState::kAlive, message.flags})) {
    // We know a rumour about the sender that overrides its own announcement, for example because a
    // restart reset its incarnation number. Send it the rumour, so that it can choose a higher
    // number.
    ack.rumours.push_back(from.gossip);
  }
  send(from.gossip.node, std::move(ack));
  if (from.link != LinkState::kUp) {
    probe_early(from);
  }
}

void Swim::on_ack(SwimPeer& from, const SwimMessage& message) {
  const auto probe = std::ranges::find(probes_, message.sequence, &Probe::sequence);
  if (probe == probes_.end() || probe->member != message.subject) {
    return;  // The probe has expired or was already answered.
  }
  if (message.subject == from.gossip.node) {
    answered(from, message.sequence);
  } else {
    heard_us_ = now_us_;
    probe->is_evaluated = true;
  }
}

void Swim::answered(SwimPeer& peer, uint64_t sequence) {
  if (sequence < peer.accepted_from) {
    return;
  }
  heard_us_ = now_us_;
  peer.answered_us = now_us_;
  peer.unanswered_since_us = 0;
  peer.link = LinkState::kUp;
  const NodeId member = peer.gossip.node;
  std::vector<Probe> done;
  for (const Probe& probe : probes_) {
    if (probe.member == member && probe.sequence <= sequence) {
      done.push_back(probe);
    } else if (probe.member == member && peer.unanswered_since_us == 0) {
      peer.unanswered_since_us = probe.sent_us;
    }
  }
  const uint64_t answer_us = now_us_ - done.back().sent_us;
  peer.answers.add(answer_us);
  const bool is_slow = answer_us > config_.late_us_max + peer.distance_us;
  slowness_ = std::clamp(slowness_ + (is_slow ? kSlowAnswerWeight : -1), 0, 2 * kCongestedSlowness);
  effects_->answers.push_back({member, answer_us + paused_us_ - done.back().slept_us});
  std::erase_if(probes_, [&](const Probe& probe) {
    return probe.member == member && probe.sequence <= sequence;
  });
  for (const Probe& probe : done) {
    if (probe.requester != 0) {
      SwimMessage ack{.kind = SwimKind::kAck, .sequence = probe.their_sequence, .subject = member};
      ack.rumours.push_back(peer.gossip);
      send(probe.requester, std::move(ack));
    }
  }
  refresh(peer);
}

void Swim::on_ping_request(SwimPeer& from, const SwimMessage& message) {
  SwimPeer* subject = find_peer(message.subject);
  const auto helped =
      std::ranges::count_if(probes_, [](const Probe& probe) { return probe.requester != 0; });
  if (subject == nullptr || is_congested() ||
      static_cast<std::size_t>(helped) >= kIndirectProbesMax) {
    return;
  }
  send_probe(*subject);
  probes_.back().requester = from.gossip.node;
  probes_.back().their_sequence = message.sequence;
}

void Swim::begin_exchange() {
  next_exchange_us_ = now_us_ + config_.exchange_us / 2 + random() % config_.exchange_us;
  const std::size_t start = random() % peers_.size();
  for (std::size_t hop = 0; hop < peers_.size(); ++hop) {
    const SwimPeer& peer = peers_[(start + hop) % peers_.size()];
    if (peer.is_up) {
      send(peer.gossip.node, {.kind = SwimKind::kDigest, .digests = digests()});
      return;
    }
  }
}

std::vector<uint64_t> Swim::digests() const {
  std::vector<uint64_t> hashes(kBuckets, 0);
  hashes[bucket_of(self_.node)] ^= hash_of(self_);
  for (const SwimPeer& peer : peers_) {
    if (peer.gossip.state != SwimState::kUnknown) {
      hashes[bucket_of(peer.gossip.node)] ^= hash_of(peer.gossip);
    }
  }
  return hashes;
}

std::vector<Rumour> Swim::rumours_in(uint32_t buckets) const {
  std::vector<Rumour> rumours;
  const auto add = [&](const Rumour& gossip) {
    if ((buckets >> bucket_of(gossip.node) & 1) != 0 && gossip.state != SwimState::kUnknown &&
        rumours.size() < kExchangedMax) {
      rumours.push_back(gossip);
    }
  };
  add(self_);
  for (const SwimPeer& peer : peers_) {
    add(peer.gossip);
  }
  return rumours;
}

void Swim::on_digest(const SwimPeer& from, const SwimMessage& message) {
  const std::vector<uint64_t> ours = digests();
  SwimMessage exchange{.kind = SwimKind::kExchange};
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    exchange.buckets |= ours[bucket] != message.digests[bucket] ? uint32_t{1} << bucket : 0;
  }
  if (exchange.buckets != 0) {
    exchange.rumours = rumours_in(exchange.buckets);
    send(from.gossip.node, std::move(exchange));
  }
}

// Merges the rumours that a peer sent in a gossip exchange. After a network partition, each side
// considers the other dead, so such rumours are often wrong. If one reports the failure of a member
// that we consider up, we do not apply it but send it to that member, which can then refute it.
void Swim::on_exchange(const SwimPeer& from, const SwimMessage& message) {
  std::vector<Rumour> to_verify;
  for (const Rumour& rumour : message.rumours) {
    if (!hear(rumour, Source::kExchange)) {
      to_verify.push_back(rumour);
    }
  }
  for (std::size_t asked = 0; asked < kAskedMembersMax && !to_verify.empty(); ++asked) {
    const std::size_t chosen = random() % to_verify.size();
    probe_early(*find_peer(to_verify[chosen].node), &to_verify[chosen]);
    to_verify.erase(to_verify.begin() + static_cast<std::ptrdiff_t>(chosen));
  }
  if (message.kind == SwimKind::kExchange) {
    SwimMessage reply{.kind = SwimKind::kExchangeReply, .buckets = message.buckets};
    reply.rumours = rumours_in(message.buckets);
    send(from.gossip.node, std::move(reply));
  }
}

// Processes a rumour. Returns false if the caller should verify it by probing the member.
bool Swim::hear(const Rumour& rumour, Source source) {
  if (rumour.node == self_.node) {
    hear_of_self(rumour);
    return true;
  }
  SwimPeer* peer = find_peer(rumour.node);
  if (peer == nullptr || !rumour.overrides(peer->gossip)) {
    return true;
  }
  const bool is_first = source == Source::kItself && peer->gossip.state == SwimState::kUnknown;
  if (!is_first && rumour.incarnation > peer->gossip.incarnation + kIncarnationJumpMax) {
    ++metrics_.rejected;
    return true;
  }
  if (source == Source::kExchange && rumour.is_accusation() && peer->is_up) {
    return false;
  }
  apply_rumour(*peer, rumour, source);
  return true;
}

void Swim::hear_of_self(const Rumour& rumour) {
  if (rumour.incarnation > self_.incarnation + kIncarnationJumpMax) {
    ++metrics_.rejected;
    return;
  }
  // If the rumour says that this node has failed, or dates from before a restart, override it by
  // announcing a higher incarnation number.
  if (rumour.overrides(self_)) {
    self_.incarnation = rumour.incarnation + 1;
    metrics_.refutations += rumour.is_accusation() ? 1 : 0;
    rumours_.add(self_);
  }
}

void Swim::apply_rumour(SwimPeer& peer, const Rumour& rumour, Source source) {
  if (peer.gossip.state == SwimState::kDead && !peer.is_up && peer.unanswered_since_us != 0) {
    // The member owes us a reply, so only a reply may mark it up. If a rumour did, a member that
    // only others can reach would be marked down again when our probe times out.
    peer.link = LinkState::kDown;
  }
  peer.gossip = rumour;
  rumours_.add(rumour);
  peer.suspicion_ends_us = 0;
  bool should_contact = false;
  if (rumour.state == SwimState::kSuspect) {
    should_contact = peer.link == LinkState::kUp &&
                     now_us_ < peer.answered_us + config_.link_timeout_us_max + config_.period_us;
    peer.suspicion_began_us = now_us_;
    peer.suspicion_ends_us = now_us_ + suspicion_us(peer);
    if (std::ranges::find(suspected_, rumour.node) == suspected_.end()) {
      suspected_.push_back(rumour.node);
    }
  } else {
    const bool is_dead = rumour.state == SwimState::kDead;
    // After a WAN outage, other sites still report our neighbours as dead, so our own probe
    // decides.
    const bool is_doubtful =
        is_dead && peer.link == LinkState::kUp &&
        std::ranges::any_of(peers_, [](const SwimPeer& one) { return one.distance_us != 0; });
    should_contact =
        is_dead ? is_doubtful || answered_since_suspected(peer) : peer.link == LinkState::kDown;
    if (is_dead && peer.link == LinkState::kUp && !should_contact) {
      // The member's last reply to us is too old to disprove the rumour that it is dead.
      peer.link = LinkState::kUnknown;
    }
    peer.suspicion_began_us = 0;
  }
  if (source != Source::kItself) {
    // Update the member's up or down status, unless the rumour came from the member itself.
    // Receiving its message does not prove that our messages reach it.
    refresh(peer);
  }
  if (should_contact && !is_congested()) {
    probe_early(peer);
  }
}

}  // namespace kindred::membership

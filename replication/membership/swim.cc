#include "replication/membership/swim.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/ring/mix.h"

namespace kindred {
namespace {

constexpr double kLatePhi = 3;
constexpr double kSilencePhi = 8;
// If a deadline is missed by more than this, the node assumes that it was paused.
constexpr uint64_t kOwnPauseUs = 300'000;
constexpr std::size_t kDoubtfulMax = 16;

}  // namespace

Swim::Swim(NodeId self, SwimConfig config, uint64_t prng_seed)
    : self_{self, 1, SwimState::kAlive, 0},
      config_(config),
      late_deviations_(deviations_at_phi(kLatePhi)),
      silence_deviations_(deviations_at_phi(kSilencePhi)),
      prng_state_(ring_detail::mix(self, prng_seed)),
      last_sequence_(random() >> 1) {}

void Swim::set_members(std::span<const NodeId> others) {
  std::vector<SwimPeer> peers;
  for (const NodeId id : others) {
    const SwimPeer* known = find_peer(id);
    peers.push_back(known != nullptr ? *known : SwimPeer{});
    peers.back().word.node = id;
  }
  std::ranges::sort(peers, {}, [](const SwimPeer& peer) { return peer.word.node; });
  peers_ = std::move(peers);
  pass_.clear();
  const auto is_gone = [this](NodeId id) { return find_peer(id) == nullptr; };
  std::erase_if(suspected_, is_gone);
  std::erase_if(probes_, [&](const Probe& each) { return is_gone(each.member); });
  for (Probe& probe : probes_) {
    probe.asked_for = is_gone(probe.asked_for) ? 0 : probe.asked_for;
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

void Swim::look_at(NodeId member, uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = begin_step(now_us);
  if (SwimPeer* peer = find_peer(member); peer != nullptr && peer->link != LinkState::kUp) {
    probe_early(*peer);
  }
  end_step();
}

void Swim::expect(NodeId member, uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = begin_step(now_us);
  SwimPeer* peer = find_peer(member);
  if (peer != nullptr && peer->link == LinkState::kUnknown &&
      peer->word.state == SwimState::kUnknown) {
    if (!peer->is_up) {
      peer->is_up = true;
      effects_->changes.push_back({member, true});
    }
    probe_early(*peer);
  }
  end_step();
}

void Swim::link_lost(NodeId member, uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = begin_step(now_us);
  if (SwimPeer* peer = find_peer(member); peer != nullptr && peer->link != LinkState::kDown) {
    const bool was_asked = peer->link == LinkState::kUp || peer->unanswered_since_us != 0;
    link_failed(*peer);
    if (was_asked && peer->word.state == SwimState::kAlive) {
      ask(*peer);
      probe_indirectly(probes_.back());
    }
  }
  end_step();
}

void Swim::tick(uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = begin_step(now_us);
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
    peer.word = {peer.word.node, 0, SwimState::kUnknown, 0};
    peer.suspicion_ends_us = 0;
  }
  suspected_.clear();
  rumours_.clear();
}

const SwimPeer* Swim::find(NodeId member) const {
  const auto found = std::ranges::lower_bound(peers_, member, {},
                                              [](const SwimPeer& peer) { return peer.word.node; });
  return found == peers_.end() || found->word.node != member ? nullptr : &*found;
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
uint64_t Swim::begin_step(uint64_t now_us) {
  const uint64_t awake_us = std::max(now_us - std::min(now_us, paused_us_), now_us_);
  if (now_us_ == 0) {
    heard_us_ = awake_us;
    next_period_us_ = awake_us + random() % config_.period_us;
    next_exchange_us_ = awake_us + random() % config_.exchange_us;
    return awake_us;
  }
  if (deadline_us_ != kNever && awake_us > deadline_us_ + kOwnPauseUs &&
      !KINDRED_BUG(own_pause_blamed)) {
    const uint64_t resumed_us = std::max(deadline_us_, now_us_);
    paused_us_ += awake_us - resumed_us;
    return resumed_us;
  }
  return awake_us;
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
      next = std::min(next, probe.sent_us + config_.period_us);
    }
    if (peer->link != LinkState::kDown && peer->unanswered_since_us != 0) {
      next = std::min(next, peer->unanswered_since_us + silence_us(*peer));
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
  } else if (peer.word.state != SwimState::kUnknown) {
    is_up = peer.word.state != SwimState::kDead;
  }
  if (is_up != peer.is_up) {
    peer.is_up = is_up;
    effects_->changes.push_back({peer.word.node, is_up});
  }
}

void Swim::link_failed(SwimPeer& peer) {
  peer.link = LinkState::kDown;
  peer.accepted_from = last_sequence_ + 1;
  refresh(peer);
}

void Swim::begin_period() {
  next_period_us_ = now_us_ + config_.period_us;
  const uint64_t begun_us = now_us_;
  const auto count = std::min<std::size_t>(config_.fan_out, peers_.size());
  for (std::size_t probed = 0; probed < count; ++probed) {
    if (pass_next_ >= pass_.size()) {
      pass_.clear();
      for (const SwimPeer& peer : peers_) {
        pass_.push_back(peer.word.node);
      }
      for (std::size_t i = pass_.size(); i > 1; --i) {
        std::swap(pass_[i - 1], pass_[random() % i]);
      }
      pass_next_ = 0;
    }
    SwimPeer* peer = find_peer(pass_[pass_next_++]);
    if (peer != nullptr && peer->probed_us != begun_us) {
      ask(*peer);
    }
  }
  probe_doubtful();
  probe_one_lost();
}

// Probes members with an outstanding reply again, so that one lost message does not mark them down.
void Swim::probe_doubtful() {
  std::vector<NodeId> doubtful;
  for (const Probe& probe : probes_) {
    const SwimPeer* peer = find(probe.member);
    if (peer->probed_us != now_us_ && peer->is_up && doubtful.size() < kDoubtfulMax) {
      doubtful.push_back(probe.member);
    }
  }
  for (const NodeId id : doubtful) {
    SwimPeer* peer = find_peer(id);
    if (peer->probed_us != now_us_) {
      ask(*peer);
    }
  }
}

// Probes one down member in rotation, so that the end of a network partition is noticed.
void Swim::probe_one_lost() {
  SwimPeer* next = nullptr;
  for (SwimPeer& peer : peers_) {
    if (!peer.is_up &&
        (next == nullptr || (peer.word.node > lost_last_ && next->word.node <= lost_last_))) {
      next = &peer;
    }
  }
  if (next != nullptr) {
    lost_last_ = next->word.node;
    if (next->probed_us != now_us_) {
      ask(*next);
    }
  }
}

// Suspects a member that answered neither direct nor indirect probes. If no other member has
// replied either, this node is probably isolated and raises no suspicion.
void Swim::check_probe(Probe& probe) {
  probe.is_evaluated = true;
  SwimPeer* peer = find_peer(probe.member);
  const bool is_isolated = heard_us_ <= probe.sent_us;
  if (!is_isolated && peer->word.state == SwimState::kAlive) {
    accuse(*peer);
  }
}

void Swim::expire_probes() {
  for (std::size_t i = 0; i < probes_.size(); ++i) {
    Probe& probe = probes_[i];
    SwimPeer* peer = find_peer(probe.member);
    if (!probe.helpers_asked && probe.sent_us + late_us(*peer) <= now_us_) {
      probe_indirectly(probe);
    }
    if (!probe.is_evaluated && probe.sent_us + config_.period_us <= now_us_) {
      check_probe(probe);
    }
    if (peer->link != LinkState::kDown && peer->unanswered_since_us != 0 &&
        peer->unanswered_since_us + silence_us(*peer) <= now_us_) {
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
      peer->suspicion_ends_us = now_us_ + suspicion_us();
      suspected_.push_back(id);
      probe_early(*peer);
    } else {
      apply_rumour(*peer, {id, peer->word.incarnation, SwimState::kDead, peer->word.flags},
                   Source::kOther);
    }
  }
}

bool Swim::answered_lately(const SwimPeer& peer) const {
  return peer.link == LinkState::kUp &&
         now_us_ < peer.answered_us + config_.link_timeout_us_max + config_.period_us;
}

bool Swim::answered_since_suspected(const SwimPeer& peer) const {
  return peer.link == LinkState::kUp &&
         (peer.suspicion_began_us != 0 ? peer.answered_us > peer.suspicion_began_us
                                       : now_us_ < peer.answered_us + config_.link_timeout_us_min);
}

uint64_t Swim::late_us(const SwimPeer& peer) const {
  return std::clamp(peer.answers.elapsed_us_at(late_deviations_), config_.late_us_min,
                    config_.late_us_max);
}

uint64_t Swim::silence_us(const SwimPeer& peer) const {
  return std::clamp(peer.answers.elapsed_us_at(silence_deviations_), config_.link_timeout_us_min,
                    config_.link_timeout_us_max);
}

uint64_t Swim::suspicion_us() const {
  return config_.suspicion_us + config_.suspicion_per_doubling_us * std::bit_width(peers_.size());
}

uint64_t Swim::random() {
  return ring_detail::mix(++prng_state_);
}

}  // namespace kindred

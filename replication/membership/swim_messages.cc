#include <algorithm>
#include <bit>
#include <iterator>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/membership/swim.h"
#include "replication/ring/mix.h"

namespace kindred {
namespace {

constexpr uint64_t kAskSoonerUs = 100'000;
// The maximum number of concurrent probes that this node runs on behalf of other nodes.
constexpr std::size_t kHelpedMax = 64;
// The maximum number of members that are probed because one gossip exchange reported them as
// failed.
constexpr std::size_t kAskedMembersMax = 8;
constexpr uint32_t kTransmissionsPerDoubling =
    3;  // A rumour is sent this many times for each doubling of the cluster size.
constexpr std::size_t kFixedBytes = 1 + 8 + 8 + 8 + 1 + 4;
constexpr std::size_t kRumourBytes = 8 + 8 + 1 + 1;

std::size_t bucket_of(NodeId node) {
  return ring_detail::mix(node) % Swim::kBuckets;
}

uint64_t hash_of(const Rumour& word) {
  const auto state = static_cast<uint64_t>(word.state);
  return ring_detail::mix(ring_detail::mix(word.node, word.incarnation), state << 8 | word.flags);
}

bool is_exchange(SwimKind kind) {
  return kind == SwimKind::kExchange || kind == SwimKind::kExchangeReply;
}

}  // namespace

std::size_t encoded_bytes(const SwimMessage& message) {
  const auto list_bytes = [](std::size_t count, std::size_t each_bytes) {
    return (count < 128 ? 1 : 2) + count * each_bytes;  // The count is a varint.
  };
  return kFixedBytes + list_bytes(message.rumours.size(), kRumourBytes) +
         list_bytes(message.digests.size(), sizeof(uint64_t));
}

void Swim::receive(NodeId from, const SwimMessage& message, uint64_t now_us, SwimEffects* effects) {
  effects_ = effects;
  now_us_ = begin_step(now_us);
  SwimPeer* peer = find_peer(from);
  if (peer == nullptr || !is_valid(message)) {
    ++metrics_.rejected;
    end_step();
    return;
  }
  metrics_.bytes_received += encoded_bytes(message);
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
  const auto kind = static_cast<uint8_t>(message.kind);
  const bool is_known = kind >= static_cast<uint8_t>(SwimKind::kPing) &&
                        kind <= static_cast<uint8_t>(SwimKind::kExchangeReply);
  const bool has_sane_words = std::ranges::all_of(message.rumours, [](const Rumour& rumour) {
    return rumour.incarnation > 0 && rumour.incarnation <= kIncarnationMax &&
           (rumour.state == SwimState::kAlive || rumour.is_accusation());
  });
  return is_known && has_sane_words && message.incarnation > 0 &&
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
    rumours_.tell(config_.rumours_per_message, max_transmissions, &message.rumours);
  }
  ++metrics_.messages_sent;
  metrics_.bytes_sent += encoded_bytes(message);
  effects_->sends.push_back({to, std::move(message)});
}

// Sends a probe. It includes any rumour that the member has failed, so that it can be refuted.
void Swim::ask(SwimPeer& peer, const Rumour* accusation) {
  Probe probe;
  probe.sequence = ++last_sequence_;
  probe.member = peer.word.node;
  probe.sent_us = now_us_;
  probe.slept_us = paused_us_;
  const bool may_be_accused = peer.word.state == SwimState::kAlive;
  probe.helpers_asked = !may_be_accused;
  probe.is_evaluated = !may_be_accused;
  probes_.push_back(probe);
  peer.probed_us = now_us_;
  if (peer.unanswered_since_us == 0) {
    peer.unanswered_since_us = now_us_;
  }
  SwimMessage ping;
  ping.kind = SwimKind::kPing;
  ping.sequence = probe.sequence;
  if (accusation != nullptr) {
    ping.rumours.push_back(*accusation);
  } else if (peer.word.is_accusation()) {
    ping.rumours.push_back(peer.word);
  }
  send(peer.word.node, std::move(ping));
}

void Swim::probe_early(SwimPeer& peer, const Rumour* accusation) {
  if (peer.probed_us == 0 || peer.probed_us + kAskSoonerUs <= now_us_) {
    ask(peer, accusation);
  }
}

void Swim::probe_indirectly(Probe& probe) {
  probe.helpers_asked = true;
  if (probe.asked_for != 0) {
    return;
  }
  std::vector<NodeId> helpers;
  for (const SwimPeer& peer : peers_) {
    if (peer.is_up && peer.word.node != probe.member) {
      helpers.push_back(peer.word.node);
    }
  }
  for (uint32_t asked = 0; asked < config_.helpers && !helpers.empty(); ++asked) {
    const std::size_t chosen = random() % helpers.size();
    SwimMessage request;
    request.kind = SwimKind::kPingRequest;
    request.sequence = probe.sequence;
    request.subject = probe.member;
    ++metrics_.ping_requests;
    send(helpers[chosen], std::move(request));
    helpers.erase(helpers.begin() + static_cast<std::ptrdiff_t>(chosen));
  }
}

void Swim::on_ping(SwimPeer& from, const SwimMessage& message) {
  SwimMessage ack;
  ack.kind = SwimKind::kAck;
  ack.sequence = message.sequence;
  ack.subject = self_.node;
  if (from.word.overrides(
          {from.word.node, message.incarnation, SwimState::kAlive, message.flags})) {
    // We know a rumour about the sender that overrides its own announcement, for example because a
    // restart reset its incarnation number. Send it the rumour, so that it can choose a higher
    // number.
    ack.rumours.push_back(from.word);
  }
  send(from.word.node, std::move(ack));
  if (from.link != LinkState::kUp) {
    probe_early(from);
  }
}

void Swim::on_ack(SwimPeer& from, const SwimMessage& message) {
  const auto probe = std::ranges::find(probes_, message.sequence, &Probe::sequence);
  if (probe == probes_.end() || probe->member != message.subject) {
    return;  // The probe has expired or was already answered.
  }
  if (message.subject == from.word.node) {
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
  const NodeId member = peer.word.node;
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
  effects_->answers.push_back({member, answer_us + paused_us_ - done.back().slept_us});
  std::erase_if(probes_, [&](const Probe& probe) {
    return probe.member == member && probe.sequence <= sequence;
  });
  for (const Probe& probe : done) {
    if (probe.asked_for != 0) {
      SwimMessage ack;
      ack.kind = SwimKind::kAck;
      ack.sequence = probe.their_sequence;
      ack.subject = member;
      ack.rumours.push_back(peer.word);
      send(probe.asked_for, std::move(ack));
    }
  }
  refresh(peer);
}

void Swim::on_ping_request(SwimPeer& from, const SwimMessage& message) {
  SwimPeer* subject = find_peer(message.subject);
  const auto helped =
      std::ranges::count_if(probes_, [](const Probe& probe) { return probe.asked_for != 0; });
  if (subject == nullptr || static_cast<std::size_t>(helped) >= kHelpedMax) {
    return;
  }
  ask(*subject);
  probes_.back().asked_for = from.word.node;
  probes_.back().their_sequence = message.sequence;
}

void Swim::begin_exchange() {
  next_exchange_us_ = now_us_ + config_.exchange_us / 2 + random() % config_.exchange_us;
  if (KINDRED_BUG(gossip_not_exchanged)) {
    return;
  }
  const std::size_t start = random() % peers_.size();
  for (std::size_t hop = 0; hop < peers_.size(); ++hop) {
    const SwimPeer& peer = peers_[(start + hop) % peers_.size()];
    if (peer.is_up) {
      SwimMessage digest;
      digest.kind = SwimKind::kDigest;
      digest.digests = digests();
      send(peer.word.node, std::move(digest));
      return;
    }
  }
}

std::vector<uint64_t> Swim::digests() const {
  std::vector<uint64_t> hashes(kBuckets, 0);
  hashes[bucket_of(self_.node)] ^= hash_of(self_);
  for (const SwimPeer& peer : peers_) {
    if (peer.word.state != SwimState::kUnknown) {
      hashes[bucket_of(peer.word.node)] ^= hash_of(peer.word);
    }
  }
  return hashes;
}

std::vector<Rumour> Swim::rumours_in(uint32_t buckets) const {
  std::vector<Rumour> words;
  const auto add = [&](const Rumour& word) {
    if ((buckets >> bucket_of(word.node) & 1) != 0 && word.state != SwimState::kUnknown &&
        words.size() < kExchangedMax) {
      words.push_back(word);
    }
  };
  add(self_);
  for (const SwimPeer& peer : peers_) {
    add(peer.word);
  }
  return words;
}

void Swim::on_digest(const SwimPeer& from, const SwimMessage& message) {
  const std::vector<uint64_t> ours = digests();
  SwimMessage exchange;
  exchange.kind = SwimKind::kExchange;
  for (std::size_t bucket = 0; bucket < kBuckets; ++bucket) {
    exchange.buckets |= ours[bucket] != message.digests[bucket] ? uint32_t{1} << bucket : 0;
  }
  if (exchange.buckets != 0) {
    ++metrics_.exchanges;
    exchange.rumours = rumours_in(exchange.buckets);
    send(from.word.node, std::move(exchange));
  }
}

// Merges the rumours that a peer sent in a gossip exchange. After a network partition, each side
// considers the other dead, so such rumours are often wrong. If one reports the failure of a member
// that we consider up, we do not apply it but send it to that member, which can then refute it.
void Swim::on_exchange(const SwimPeer& from, const SwimMessage& message) {
  std::vector<Rumour> to_look_at;
  for (const Rumour& rumour : message.rumours) {
    if (!hear(rumour, Source::kExchange)) {
      to_look_at.push_back(rumour);
    }
  }
  for (std::size_t asked = 0; asked < kAskedMembersMax && !to_look_at.empty(); ++asked) {
    const std::size_t chosen = random() % to_look_at.size();
    probe_early(*find_peer(to_look_at[chosen].node), &to_look_at[chosen]);
    to_look_at.erase(to_look_at.begin() + static_cast<std::ptrdiff_t>(chosen));
  }
  if (message.kind == SwimKind::kExchange) {
    SwimMessage reply;
    reply.kind = SwimKind::kExchangeReply;
    reply.buckets = message.buckets;
    reply.rumours = rumours_in(message.buckets);
    send(from.word.node, std::move(reply));
  }
}

// Processes a rumour. Returns false if the caller should verify it by probing the member.
bool Swim::hear(const Rumour& rumour, Source source) {
  if (rumour.node == self_.node) {
    hear_of_self(rumour);
    return true;
  }
  SwimPeer* peer = find_peer(rumour.node);
  if (peer == nullptr || !rumour.overrides(peer->word)) {
    return true;
  }
  const bool is_first = source == Source::kItself && peer->word.state == SwimState::kUnknown;
  if (!is_first && rumour.incarnation > peer->word.incarnation + kIncarnationJumpMax &&
      !KINDRED_BUG(incarnation_unbounded)) {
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
  if (rumour.incarnation > self_.incarnation + kIncarnationJumpMax &&
      !KINDRED_BUG(incarnation_unbounded)) {
    ++metrics_.rejected;
    return;
  }
  // If the rumour says that this node has failed, or dates from before a restart, override it by
  // announcing a higher incarnation number.
  if (rumour.overrides(self_) && !(rumour.is_accusation() && KINDRED_BUG(accusation_not_refuted))) {
    self_.incarnation = rumour.incarnation + 1;
    metrics_.refutations += rumour.is_accusation() ? 1 : 0;
    rumours_.add(self_);
  }
}

void Swim::apply_rumour(SwimPeer& peer, const Rumour& rumour, Source source) {
  peer.word = rumour;
  rumours_.add(rumour);
  peer.suspicion_ends_us = 0;
  bool is_to_be_asked = false;
  if (rumour.state == SwimState::kSuspect) {
    is_to_be_asked = answered_lately(peer);
    peer.suspicion_began_us = now_us_;
    peer.suspicion_ends_us = now_us_ + suspicion_us();
    if (std::ranges::find(suspected_, rumour.node) == suspected_.end()) {
      suspected_.push_back(rumour.node);
    }
  } else {
    const bool is_dead = rumour.state == SwimState::kDead;
    is_to_be_asked = is_dead ? answered_since_suspected(peer) : peer.link == LinkState::kDown;
    if (is_dead && peer.link == LinkState::kUp && !is_to_be_asked) {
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
  if (is_to_be_asked) {
    probe_early(peer);
  }
}

void Swim::accuse(SwimPeer& peer) {
  ++metrics_.suspicions;
  apply_rumour(peer, {peer.word.node, peer.word.incarnation, SwimState::kSuspect, peer.word.flags},
               Source::kOther);
}

}  // namespace kindred

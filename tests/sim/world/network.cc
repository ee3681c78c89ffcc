#include "tests/sim/world/network.h"

#include <algorithm>

#include "protocol/record/hash.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

namespace {

constexpr uint64_t kFirstPauseUs = 50'000;
constexpr uint64_t kPauseUsMax = 1'000'000;
constexpr size_t kWaitingMax = 256;
/// A membership message that takes longer than this can make a live member seem unresponsive.
constexpr uint64_t kLateUs = 100'000;

}  // namespace

uint64_t Network::delay_us(Number from, Number to) {
  const Plan& plan = cluster_.plan();
  Prng& prng = cluster_.prng(RandomPurpose::kNetwork);
  const uint64_t lan_us = plan.delay_us + prng.below(plan.delay_spread_us + 1);
  if (plan.sites.of(from) == plan.sites.of(to)) {
    return lan_us;
  }
  return lan_us + plan.sites.delay_us + prng.below(plan.sites.delay_spread_us + 1);
}

void Network::send(Number from, Number to, std::shared_ptr<const SimPacket> packet) {
  Link& link = links_[from][to];
  switch (link.state) {
    case State::kUp:
      return transmit(from, to, packet);
    case State::kPausing:
      return;  // Like the server, drop frames while waiting to reconnect.
    case State::kUndialled:
      link.pause_us = kFirstPauseUs;
      dial(from, to);
      [[fallthrough]];
    case State::kDialling:
      if (link.waiting.size() < kWaitingMax) {
        link.waiting.push_back(std::move(packet));
      }
  }
}

void Network::dial(Number from, Number to) {
  Link& link = links_[from][to];
  link.state = State::kDialling;
  const uint64_t version = ++link.version;
  cluster_.queue().after(2 * delay_us(from, to),
                         [this, from, to, version] { try_to_connect(from, to, version); });
}

void Network::try_to_connect(Number from, Number to, uint64_t version) {
  Link& link = links_[from][to];
  if (link.version != version) {
    return;
  }
  SimNode& target = cluster_.node(to);
  if (cut_[from][to] || cut_[to][from] || !target.machine_is_up) {
    // The peer is unreachable, so TCP retries.
    cluster_.queue().after(cluster_.prng(RandomPurpose::kNetwork).between(300'000, 1'200'000),
                           [this, from, to, version] { try_to_connect(from, to, version); });
    return;
  }
  if (target.is_up()) {
    return connected(from, to);
  }
  link.waiting.clear();
  SimNode& owner = cluster_.node(from);
  owner.later(0, [&owner, to] { owner.link_changed(to, false); });
  redial_later(from, to);
}

void Network::connected(Number from, Number to) {
  Link& link = links_[from][to];
  link.state = State::kUp;
  ++link.version;
  link.process = cluster_.node(to).incarnation;
  link.pause_us = kFirstPauseUs;
  SimNode& owner = cluster_.node(from);
  owner.later(0, [&owner, to] { owner.link_changed(to, true); });
  const std::vector<std::shared_ptr<const SimPacket>> waiting = std::move(link.waiting);
  link.waiting.clear();
  for (const auto& packet : waiting) {
    transmit(from, to, packet);
  }
  if (links_[to][from].state == State::kPausing) {
    dial(to, from);  // The peer is evidently up, so skip the backoff.
  }
}

void Network::redial_later(Number from, Number to) {
  Link& link = links_[from][to];
  link.state = State::kPausing;
  const uint64_t version = ++link.version;
  const uint64_t pause_us =
      cluster_.prng(RandomPurpose::kNetwork).between(link.pause_us / 2, link.pause_us);
  link.pause_us = std::min(2 * link.pause_us, kPauseUsMax);
  cluster_.queue().after(pause_us, [this, from, to, version] {
    if (links_[from][to].version == version) {
      dial(from, to);
    }
  });
}

void Network::break_later(Number from, Number to) {
  const uint64_t version = links_[from][to].version;
  cluster_.queue().after(delay_us(from, to), [this, from, to, version] {
    if (!cut_[to][from]) {
      break_link(from, to, version);
    }
  });
}

void Network::break_link(Number from, Number to, uint64_t version) {
  Link& link = links_[from][to];
  if (link.state != State::kUp || link.version != version) {
    return;
  }
  SimNode& owner = cluster_.node(from);
  owner.later(0, [&owner, to] { owner.link_changed(to, false); });
  redial_later(from, to);
}

void Network::reset_link(Number from, Number to) {
  break_link(from, to, links_[from][to].version);
}

void Network::process_ended(Number number, bool with_machine) {
  for (Number other = 1; other <= cluster_.stale_instance().number(); ++other) {
    Link& own = links_[number][other];
    own.state = State::kUndialled;
    ++own.version;
    own.waiting.clear();
    if (!with_machine && links_[other][number].state == State::kUp) {
      break_later(other, number);
    }
  }
}

void Network::transmit(Number from, Number to, const std::shared_ptr<const SimPacket>& packet) {
  const Plan& plan = cluster_.plan();
  Prng& prng = cluster_.prng(RandomPurpose::kNetwork);
  const bool without_faults = cluster_.is_healing();
  cluster_.trace().mix(cluster_.queue().now_us() << 8 | from << 4 | to);
  cluster_.trace().mix(record::hash64(packet->frame));
  SimNode& target = cluster_.node(to);
  const bool is_dead = !target.is_up() || links_[from][to].process != target.incarnation;
  if (is_dead || cut_[from][to] || prng.chance(without_faults ? 0 : plan.drop_chance)) {
    if (packet->is_membership) {
      cluster_.membership_checker().lost(from, to);
    }
    if (is_dead && target.machine_is_up && !cut_[from][to] && !cut_[to][from]) {
      break_later(from, to);  // The peer's kernel resets the unknown connection.
    }
    return;
  }
  const bool is_garbled = !without_faults && prng.chance(plan.garble_chance);
  const int copies =
      packet->may_repeat && !without_faults && !is_garbled && prng.chance(plan.duplicate_chance)
          ? 2
          : 1;
  for (int i = 0; i < copies; ++i) {
    uint64_t delay = delay_us(from, to);
    if (!without_faults && prng.chance(plan.slow_chance)) {
      delay += prng.below(plan.slow_us_max);
    }
    Link& link = links_[from][to];
    const uint64_t now_us = cluster_.queue().now_us();
    if (plan.is_fault_free && plan.has_sites()) {
      // TCP keeps messages in order. Across a WAN, a request or log entry that is overtaken costs
      // as much time as a lost one, so that counts as a fault.
      link.last_arrival_us = std::max(link.last_arrival_us, now_us + delay);
      delay = link.last_arrival_us - now_us;
    } else if (plan.keeps_request_order && !packet->may_repeat) {
      if (std::exchange(link.request_sent_us, now_us) != now_us) {
        link.request_delay_us = delay;
      }
      delay = link.request_delay_us;
    }
    if (packet->is_membership && (delay > kLateUs + plan.sites.delay_us || is_garbled)) {
      cluster_.membership_checker().lost(from, to);
    }
    // The frame is lost if the target process ends before it arrives.
    target.later(delay, [this, from, to, packet, is_garbled] {
      if (!cut_[from][to]) {
        arrive(from, to, *packet, is_garbled);
      } else if (packet->is_membership) {
        cluster_.membership_checker().lost(from, to);
      }
    });
  }
}

void Network::arrive(Number from, Number to, const SimPacket& packet, bool is_garbled) {
  SimNode& target = cluster_.node(to);
  if (!is_garbled) {
    if (!target.deliver(from, packet)) {
      cluster_.oracle().fail("a frame can't be read");
    }
    return;
  }
  SimPacket garbled = packet;
  const uint64_t bit = cluster_.prng(RandomPurpose::kNetwork).below(garbled.frame.size() * 8);
  garbled.frame[bit / 8] = static_cast<char>(garbled.frame[bit / 8] ^ (1 << (bit % 8)));
  cluster_.probes().add("garbled");
  if (target.deliver(from, garbled)) {
    cluster_.oracle().fail("a corrupted frame was accepted");
  }
  cluster_.membership_checker().fault(from, to);
  reset_link(from, to);
}

}  // namespace kindred::sim

#include "replication/core/peers.h"

namespace kindred::core {

namespace {

constexpr uint64_t kHeartbeatIntervalUs = timing::kPeerTimeoutUs / 4;
constexpr uint8_t kWatchedTicks = 3;
/// One tick counts at most this much towards a peer's timeout. A longer gap between ticks means
/// that this node was stalled, which is not the peer's fault.
constexpr uint64_t kListenedPerTickUsMax = 3 * timing::kTickUs;
constexpr uint64_t kLearnedPauseUsMax = 2'000'000;
/// The timeout of a peer that has just reported a backlog, behind which heartbeats may wait.
constexpr uint64_t kBacklogTimeoutUs = 10 * timing::kProgressIntervalUs;
/// By now the failure detector has declared an unresponsive peer down if it really failed.
constexpr uint64_t kUnresponsiveForgottenUs = 3'000'000;
constexpr uint64_t kLateReplyUs = 10'000;
/// Requests then try the peer again. That must be rare, or it would show in their tail latency.
constexpr uint64_t kLateForgottenUs = 10'000'000;

}  // namespace

const Peers::Peer& Peers::find(NodeId node) const {
  static constexpr Peer kUnknown{};
  const auto found = peers_.find(node);
  return found != peers_.end() ? found->second : kUnknown;
}

void Peers::note_unanswered(NodeId node, Now now) {
  peers_[node].unresponsive_until_us = now.mono_us + kUnresponsiveForgottenUs;
  is_any_slow_ = true;
}

void Peers::note_latency(NodeId node, uint64_t waited_us, uint64_t distance_us, Now now) {
  const bool is_late = waited_us > 2 * distance_us + kLateReplyUs;
  is_any_slow_ = is_any_slow_ || is_late;
  if (is_any_slow_) {
    Peer& peer = peers_[node];
    peer.late_us = is_late ? waited_us : 0;
    peer.late_until_us = now.mono_us + kLateForgottenUs;
  }
}

bool Peers::has_faster(NodeId node, std::span<const NodeId> others) const {
  const uint64_t late_us = is_any_slow_ ? find(node).late_us : 0;
  return late_us != 0 && std::ranges::any_of(others, [&](NodeId other) {
           if (other == node) {
             return false;
           }
           const Peer& peer = find(other);
           return peer.unresponsive_until_us == 0 &&
                  late_us > 2 * (peer.late_us != 0 ? peer.late_us : topology_.distance_us(other));
         });
}

bool Peers::watch(NodeId node) {
  if (!topology_.is_up(node)) {
    return false;
  }
  Silence& silence = peers_[node].silence;
  silence.watched_ticks = node != topology_.self() ? kWatchedTicks : 0;
  return !silence.has_timed_out();
}

bool Peers::was_heard_recently(NodeId node, Now now) const {
  const Peer& peer = find(node);
  return topology_.is_up(node) && peer.silence.heard_us != 0 &&
         now.mono_us < std::max(peer.silence.heard_us, peer.busy_us) + peer.silence.timeout_us +
                           topology_.distance_us(node) - kHeartbeatIntervalUs;
}

uint64_t Peers::timeout_start_us(std::span<const NodeId> nodes, uint64_t began_us) const {
  uint64_t start_us = began_us;
  for (const NodeId node : nodes) {
    start_us = std::max(start_us, busy_us(node));
  }
  return std::min(start_us, began_us + timing::kExtensionUsMax);
}

uint64_t Peers::timeout_start_us(uint16_t partition, uint64_t began_us) const {
  const NodeId self[] = {topology_.self()};
  return std::max(timeout_start_us(self, began_us),
                  timeout_start_us(topology_.write_targets(partition), began_us));
}

/// Temporarily raises the timeout of a peer that responded late. Otherwise a slow link or one
/// expensive command would depose one leader after another.
void Peers::Silence::extend_timeout(Now now) {
  const uint64_t pause_us = std::min(length_us - transit_us, kLearnedPauseUsMax);
  if (2 * pause_us >= timeout_us || now.mono_us + 4 * pause_us > extended_until_us) {
    timeout_us = 2 * pause_us;
    extended_until_us = now.mono_us + 3 * pause_us + 10 * timing::kPeerTimeoutUs;
  }
}

/// Gives a peer more time while its silence has an explanation. Only a message from the peer itself
/// takes back a timeout that has already happened.
void Peers::adapt_timeout(Peer& peer, uint64_t large_until_us, Now now) {
  Silence& silence = peer.silence;
  if (now.mono_us > silence.extended_until_us && silence.length_us == 0) {
    silence.timeout_us = timing::kPeerTimeoutUs;
  }
  if (silence.has_timed_out()) {
    return;
  }
  if (now.mono_us < large_until_us) {
    silence.timeout_us = std::max(silence.timeout_us, kLargeWorkTimeoutUs);
    silence.extended_until_us = std::max(silence.extended_until_us, large_until_us);
  }
  if (peer.busy_us != 0 && now.mono_us < peer.busy_us + kBacklogTimeoutUs) {
    const uint64_t since_us = now.mono_us - std::min(now.mono_us, peer.busy_us);
    silence.timeout_us = std::max(silence.timeout_us, kBacklogTimeoutUs);
    silence.length_us = std::min(silence.length_us, since_us + kHeartbeatIntervalUs);
  }
}

void Peers::tick(Now now, FunctionRef<void(NodeId)> send_heartbeat) {
  const uint64_t listened_us = std::min(now.mono_us - tick_us_, kListenedPerTickUsMax);
  tick_us_ = now.mono_us;
  const uint64_t large_us = large_.progress_us(kVeryLargeProgressId);
  is_any_slow_ = false;
  for (auto& [node, peer] : peers_) {
    if (peer.unresponsive_until_us <= now.mono_us) {
      peer.unresponsive_until_us = 0;
    }
    peer.late_us = peer.late_until_us > now.mono_us ? peer.late_us : 0;
    is_any_slow_ = is_any_slow_ || peer.unresponsive_until_us != 0 || peer.late_us != 0;

    Silence& silence = peer.silence;
    const uint64_t distance_us = topology_.distance_us(node);
    silence.transit_us = 2 * distance_us;
    adapt_timeout(peer, large_us == 0 ? 0 : large_us + 2 * kLargeWorkTimeoutUs, now);
    const bool is_awaited = silence.watched_ticks > 0 || silence.has_timed_out();
    silence.watched_ticks -= silence.watched_ticks > 0 ? 1 : 0;
    if (!is_awaited || !topology_.is_up(node) || topology_.cluster().find_member(node) == nullptr) {
      silence.length_us = 0;
      continue;
    }
    silence.length_us += std::min(listened_us, now.mono_us - silence.heard_us);
    const uint64_t interval_us = kHeartbeatIntervalUs + distance_us / 4;
    if (silence.length_us >= interval_us && now.mono_us >= silence.heartbeat_us + interval_us) {
      silence.heartbeat_us = now.mono_us;
      send_heartbeat(node);
    }
  }
}

bool Peers::needs_tick() const {
  return std::ranges::any_of(peers_,
                             [](const auto& one) { return one.second.silence.length_us != 0; });
}

}  // namespace kindred::core

#include "replication/atomic/peer_monitor.h"

#include <algorithm>

#include "replication/atomic/progress_ids.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kHeartbeatIntervalUs = 25'000;
/// One tick counts at most this much towards a peer's timeout. A longer gap between ticks means
/// that this node was stalled, which is not the peer's fault.
constexpr uint64_t kListenedPerTickUsMax = 15'000;
constexpr uint8_t kWatchedTicks = 3;
constexpr uint64_t kLearnedPauseUsMax = 2'000'000;
/// The peer timeout while any node handles a very large record. Replacing a leader that is merely
/// busy would not help, because its successor would repeat the same work.
constexpr uint64_t kBusyTimeoutUs = 1'500'000;
/// The timeout of a peer that has just reported a backlog, behind which heartbeats may wait.
constexpr uint64_t kBacklogTimeoutUs = 500'000;

}  // namespace

/// Temporarily raises the timeout of a peer that responded late. Otherwise a slow link or one
/// expensive command would depose one leader after another.
void PeerMonitor::extend_timeout(Peer& peer, Now now) {
  const uint64_t pause_us = std::min(peer.silent_us - peer.transit_us, kLearnedPauseUsMax);
  if (2 * pause_us >= peer.timeout_us || now.mono_us + 4 * pause_us > peer.extended_until_us) {
    peer.timeout_us = 2 * pause_us;
    peer.extended_until_us = now.mono_us + 3 * pause_us + 10 * kTimeoutUs;
  }
}

bool PeerMonitor::is_reachable(NodeId node) const {
  const auto peer = peers_.find(node);
  return core_.topology.is_up(node) && (peer == peers_.end() || !peer->second.has_timed_out());
}

bool PeerMonitor::watch(NodeId node) {
  if (node != core_.self && core_.topology.is_up(node)) {
    peers_[node].watched_ticks = kWatchedTicks;
  }
  return is_reachable(node);
}

bool PeerMonitor::was_heard_recently(NodeId node, Now now) const {
  const auto peer = peers_.find(node);
  return core_.topology.is_up(node) && peer != peers_.end() && peer->second.heard_us != 0 &&
         now.mono_us < std::max(peer->second.heard_us, core_.busy.reported_us(node)) +
                           peer->second.timeout_us + core_.topology.distance_us(node) -
                           kHeartbeatIntervalUs;
}

void PeerMonitor::tick(Now now) {
  const uint64_t listened_us = std::min(now.mono_us - tick_us_, kListenedPerTickUsMax);
  tick_us_ = now.mono_us;
  const uint64_t busy_us = core_.large.progress_us(kVeryLargeProgressId);
  const uint64_t busy_until_us = busy_us == 0 ? 0 : busy_us + 2 * kBusyTimeoutUs;
  for (auto& [node, peer] : peers_) {
    const uint64_t distance_us = core_.topology.distance_us(node);
    peer.transit_us = 2 * distance_us;
    if (now.mono_us > peer.extended_until_us && peer.silent_us == 0) {
      peer.timeout_us = kTimeoutUs;
    }
    if (now.mono_us < busy_until_us && !peer.has_timed_out()) {
      peer.timeout_us = std::max(peer.timeout_us, kBusyTimeoutUs);
      peer.extended_until_us = std::max(peer.extended_until_us, busy_until_us);
    }
    if (const uint64_t reported_us = core_.busy.reported_us(node);
        reported_us != 0 && now.mono_us < reported_us + kBacklogTimeoutUs &&
        !peer.has_timed_out()) {
      peer.timeout_us = std::max(peer.timeout_us, kBacklogTimeoutUs);
      peer.silent_us = std::min(
          peer.silent_us, now.mono_us - std::min(now.mono_us, reported_us) + kHeartbeatIntervalUs);
    }
    const bool is_awaited = peer.watched_ticks > 0 || peer.has_timed_out();
    peer.watched_ticks -= peer.watched_ticks > 0 ? 1 : 0;
    if (!is_awaited || !core_.topology.is_up(node) ||
        core_.topology.cluster().find_member(node) == nullptr) {
      peer.silent_us = 0;
      continue;
    }
    peer.silent_us += std::min(listened_us, now.mono_us - peer.heard_us);
    const uint64_t interval_us = kHeartbeatIntervalUs + distance_us / 4;
    if (peer.silent_us >= interval_us && now.mono_us >= peer.heartbeat_us + interval_us) {
      peer.heartbeat_us = now.mono_us;
      // Replies are routed to shards by partition number. The partition whose number equals this
      // shard's index always belongs to this shard.
      network_.send(node, core_.config.shard_index, Heartbeat{});
    }
  }
}

bool PeerMonitor::needs_tick() const {
  return std::ranges::any_of(peers_, [](const auto& one) { return one.second.silent_us != 0; });
}

}  // namespace kindred::atomic

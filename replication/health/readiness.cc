#include "replication/health/readiness.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace kindred::health {
namespace {

/// The wait for the members to agree on who is up is limited, because one broken link can keep
/// them from ever agreeing.
constexpr uint64_t kMeetPeersUs = 10'000'000;

/// The lowest rank wins. A member's incarnation rises when it recovers from a failure, so clients
/// are not normally sent back to it.
auto entry_rank(const EntryCandidate& node) {
  const bool is_last_resort =
      node.lifecycle == Lifecycle::kDrained || node.is_leaving || node.refuses_writes;
  return std::tuple(is_last_resort, node.is_remote, node.is_bootstrapping, node.incarnation,
                    node.id);
}

}  // namespace

void Readiness::tick(uint64_t now_us) {
  track_join();
  if (phase_ == Phase::kCaughtUp && !health_.serves_any_key()) {
    phase_ = Phase::kUnableToServe;  // The node may be cut off and missing writes.
  } else if (phase_ == Phase::kUnableToServe && health_.serves_any_key() && !awaits_bootstrap()) {
    phase_ = Phase::kMeetingPeers;
    meet_peers(now_us, now_us + kMeetPeersUs);
  }
}

std::string_view Readiness::why_not_ready() const {
  const Report& own = health_.local().report;
  if (own.lifecycle == Lifecycle::kDrained) {
    return "drained: other nodes coordinate";
  }
  if (is_joining_ || (phase_ != Phase::kCaughtUp && awaits_bootstrap())) {
    return "bootstrapping: copying data from other nodes";
  }
  if (!health_.serves_any_key()) {
    return "no quorum: too few nodes are usable";
  }
  // If all disks are full, the nodes stay in service so that clients can still read.
  if (own.refuses_writes && is_any_member_healthy()) {
    return "storage refuses writes";
  }
  return phase_ == Phase::kCaughtUp ? "" : "catching up with other nodes";
}

bool Readiness::is_any_member_healthy() const {
  return std::ranges::any_of(health_.reports(),
                             [](const auto& member) { return member.second.is_healthy(); });
}

/// A bootstrap may need a replica that is down. Waiting for it must not leave clients without any
/// ready node.
bool Readiness::awaits_bootstrap() const {
  const LocalView& local = health_.local();
  const bool has_substitute = is_any_member_healthy();
  return std::ranges::any_of(local.report.bootstrapping, [&](uint16_t partition) {
    const auto holds = [&](NodeId member) { return local.cluster->holds(partition, member); };
    return has_substitute || std::ranges::none_of(local.report.unreachable, holds);
  });
}

/// Established members also receive partitions, for example all at once when another node leaves.
/// Only a node that began without any counts as joining.
void Readiness::track_join() {
  const LocalView& local = health_.local();
  if (std::exchange(tracked_, local.cluster) == local.cluster) {
    return;
  }
  const auto is_incoming = [&](const membership::Move& move) {
    return std::ranges::count(move.new_replicas, local.self) != 0;
  };
  const bool owns_none = std::ranges::count(tracked_->ring.flat_replicas(), local.self) == 0;
  is_joining_ = (is_joining_ || owns_none) && std::ranges::any_of(tracked_->moves, is_incoming);
}

/// Waits until the peers see this node, and this node sees every member that they see. Until then,
/// stopping another node would leave some coordinator without a quorum.
void Readiness::meet_peers(uint64_t start_us, uint64_t until_us) {
  const auto done = [this, until_us](const Reports& reports, uint64_t now_us) {
    const LocalView& local = health_.local();
    const bool do_agree = std::ranges::all_of(reports, [&](const auto& member) {
      const std::vector<NodeId>& unreachable = member.second.unreachable;
      return !std::ranges::binary_search(unreachable, local.self) &&
             std::ranges::includes(unreachable, local.report.unreachable);
    });
    if (!do_agree && now_us < until_us) {
      return meet_peers(now_us + health_.query_pause_us(), until_us);
    }
    phase_ = Phase::kCatchingUp;
    ports_.catch_up(
        [this] { phase_ = awaits_bootstrap() ? Phase::kUnableToServe : Phase::kCaughtUp; });
  };
  health_.survey(until_us, done, start_us);
}

NodeId choose_entry_node(std::span<const EntryCandidate> candidates) {
  const EntryCandidate* best = nullptr;
  for (const EntryCandidate& node : candidates) {
    const bool accepts_commands =
        node.lifecycle != Lifecycle::kStarting && node.lifecycle != Lifecycle::kStopping;
    if (accepts_commands && (best == nullptr || entry_rank(node) < entry_rank(*best))) {
      best = &node;
    }
  }
  return best != nullptr ? best->id : 0;
}

}  // namespace kindred::health

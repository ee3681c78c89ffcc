#include "replication/health/lifecycle.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "replication/health/availability.h"
#include "replication/membership/changes/ring_plan.h"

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

constexpr uint64_t kStopSurveyUs = 2'000'000;
constexpr uint64_t kCheckRetryUs = 20'000;
constexpr uint64_t kLeadershipStallUs = 10'000'000;
constexpr uint64_t kHintStallUs = 3'000'000;
constexpr const char* kDrainCancelled =
    "ERR RING UNDRAIN cancelled the drain; run RING DRAIN again before you stop this node";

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

Result<> Readiness::check() const {
  const Report& own = health_.local().report;
  if (own.lifecycle == Lifecycle::kDrained) {
    return make_error("drained: other nodes coordinate");
  }
  if (is_joining_ || (phase_ != Phase::kCaughtUp && awaits_bootstrap())) {
    return make_error("bootstrapping: copying data from other nodes");
  }
  if (!health_.serves_any_key()) {
    return make_error("no quorum: too few nodes are usable");
  }
  // If all disks are full, the nodes stay in service so that clients can still read.
  if (own.refuses_writes && is_any_member_healthy()) {
    return make_error("storage refuses writes");
  }
  return phase_ == Phase::kCaughtUp ? Result<>() : make_error("catching up with other nodes");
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

void Drain::can_stop(std::string node, uint64_t now_us, Done done) {
  const auto reply = [done = std::move(done)](const Result<>& result, uint64_t) { done(result); };
  run({std::move(node), /*is_for_drain=*/false, now_us + kStopSurveyUs, reply}, now_us);
}

void Drain::start(bool is_forced, uint64_t now_us, Done done) {
  if (is_forced) {
    return hand_over(is_forced, now_us, std::move(done));
  }
  // The request becomes visible before the survey begins. Of two nodes that do this at once, at
  // least one therefore sees the other's request.
  ++requests_;
  const auto checked = [this, done, before = cancellations_](const Result<>& result,
                                                             uint64_t later_us) {
    --requests_;
    if (cancellations_ != before) {
      return done(make_error(kDrainCancelled));
    }
    result ? hand_over(/*is_forced=*/false, later_us, done) : done(result);
  };
  run({"", /*is_for_drain=*/true, now_us + kStopSurveyUs, checked}, now_us);
}

void Drain::cancel() {
  ++cancellations_;
  if (std::exchange(is_drained_, false)) {
    ports_.yield(false);
  }
  for (const Waiter& waiter : std::exchange(waiters_, {})) {
    waiter.done(make_error(kDrainCancelled));
  }
}

Lifecycle Drain::lifecycle() const {
  if (is_drained_) {
    return Lifecycle::kDrained;
  }
  return requests_ > 0 ? Lifecycle::kDrainRequested : Lifecycle::kRunning;
}

void Drain::run(Check check, uint64_t start_us) {
  health_.survey(start_us + kStopSurveyUs, std::bind_front(&Drain::decide, this, std::move(check)),
                 start_us);
}

void Drain::decide(const Check& check, const Reports& reports, uint64_t now_us) {
  const LocalView& local = health_.local();
  const membership::ClusterConfig& cluster = *local.cluster;
  const membership::Member* node = check.node.empty() ? cluster.find_member(local.self)
                                                      : membership::find_named(cluster, check.node);
  if (node == nullptr) {
    return check.done(
        make_error("ERR no such member; use a name or peer address from RING MEMBERS"), now_us);
  }
  bool is_outdated = false;
  NodeId first_rival = 0;  // The peer with the lowest id that is also asking to be drained.
  for (const auto& [member, report] : reports) {
    is_outdated |=
        std::pair(report.generation, report.epoch) > std::pair(cluster.generation, cluster.epoch);
    if (first_rival == 0 && member != local.self &&
        report.lifecycle == Lifecycle::kDrainRequested) {
      first_rival = member;
    }
  }
  const Result<> result =
      is_outdated
          ? Result<>(make_error(
                "TRYAGAIN this node's cluster configuration is out of date; repeat the command"))
          : check_stop(cluster, local.quorum, reports, *node);
  // Of several simultaneous requests, one that was already granted, or else the one with the lowest
  // id, waits for the others to withdraw.
  const bool has_priority =
      check.is_for_drain && first_rival != 0 && (is_drained_ || local.self < first_rival);
  if (!result && (is_outdated || has_priority) && now_us < check.retry_until_us) {
    return run(check, now_us + kCheckRetryUs);
  }
  check.done(result, now_us);
}

void Drain::hand_over(bool is_forced, uint64_t now_us, Done done) {
  if (!std::exchange(is_drained_, true)) {
    ports_.yield(true);
  }
  // A peer answers this survey after it has stopped forwarding requests to this node.
  health_.survey(now_us + kStopSurveyUs,
                 [this, is_forced, done = std::move(done), before = cancellations_](
                     const Reports&, uint64_t later_us) {
                   cancellations_ == before ? waiters_.push_back({is_forced, done, later_us})
                                            : done(make_error(kDrainCancelled));
                 });
}

void Drain::on_progress(const Handover& left, uint64_t now_us) {
  const uint64_t total = left.leaderships + left.hints;
  const uint64_t patience_us = left.leaderships > 0 ? kLeadershipStallUs : kHintStallUs;
  for (Waiter& waiter : std::exchange(waiters_, {})) {
    if (total < waiter.least_left) {
      waiter.least_left = total;
      waiter.progress_us = now_us;
    }
    if (total > 0 && now_us < waiter.progress_us + patience_us) {
      waiters_.push_back(std::move(waiter));
    } else if (waiter.is_forced) {
      waiter.done({});
    } else if (left.leaderships > 0) {
      waiter.done(
          make_error("TRYAGAIN this node still leads " + std::to_string(left.leaderships) +
                     " partitions, perhaps for a long script or transaction; repeat RING DRAIN, or "
                     "run RING UNDRAIN to return it to service"));
    } else {
      // Hints that nobody accepts stay on disk and need not prevent a restart. However, another
      // member may have failed during the handover.
      const auto checked = [this, done = waiter.done, before = cancellations_](
                               const Result<>& result, uint64_t) {
        cancellations_ == before ? done(result) : done(make_error(kDrainCancelled));
      };
      run({"", /*is_for_drain=*/true, now_us + kStopSurveyUs, checked}, now_us);
    }
  }
}

}  // namespace kindred::health

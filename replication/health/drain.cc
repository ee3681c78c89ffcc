#include "replication/health/drain.h"

#include <algorithm>
#include <utility>

#include "replication/health/availability.h"
#include "replication/membership/changes/ring_plan.h"

namespace kindred::health {
namespace {

constexpr uint64_t kStopSurveyUs = 2'000'000;
constexpr uint64_t kCheckRetryUs = 20'000;
constexpr uint64_t kLeadershipStallUs = 10'000'000;
constexpr uint64_t kHintStallUs = 3'000'000;
constexpr const char* kDrainCancelled =
    "ERR RING UNDRAIN cancelled the drain; run RING DRAIN again before you stop this node";

}  // namespace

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

#include "replication/membership/flush/flush_coordinator.h"

#include <algorithm>
#include <utility>

namespace kindred::membership {
namespace {

/// A member does not answer while one of its logs lacks a leader, so queries are repeated.
constexpr uint64_t kQueryResendUs = 20'000;
constexpr std::string_view kBarrierTaken = "the barrier is taken";

}  // namespace

FlushCoordinator::FlushCoordinator(LocalMember self, const Liveness& liveness,
                                   const VoterCensus& census, const ClusterClock& clock,
                                   MembershipPorts& ports, uint32_t timeout_ms, SubmitChange submit)
    : self_(self),
      liveness_(liveness),
      census_(census),
      clock_(clock),
      ports_(ports),
      timeout_us_(uint64_t{timeout_ms} * 1000),
      submit_(std::move(submit)) {}

uint64_t FlushCoordinator::deadline_after(LocalTime now) const {
  return now.mono_us + timeout_us_ + kRoundTripsPerRequest * liveness_.farthest_us();
}

std::set<NodeId> FlushCoordinator::live_members() const {
  std::set<NodeId> live = {self_.id()};
  for (const MemberView& member : liveness_.views()) {
    if (member.is_up) {
      live.insert(member.id);
    }
  }
  return live;
}

// --- the coordinator ---

void FlushCoordinator::begin(FlushToken token, const DatabaseChange& change, LocalTime now) {
  if (!change.swapped && !queue_.empty() && !queue_.back().change.swapped) {
    queue_.back().change.flushed |= change.flushed;
    queue_.back().tokens.push_back(token);
  } else if (queue_.size() < kQueuedMax) {
    queue_.push_back({change, {token}});
  } else {
    ports_.flush_done(token,
                      "TRYAGAIN too many flushes and swaps are in progress, nothing was applied");
  }
  start_next(now);
}

void FlushCoordinator::start_next(LocalTime now) {
  if (run_ || queue_.empty()) {
    return;
  }
  run_ = Run{std::move(queue_.front()), deadline_after(now)};
  queue_.pop_front();
  census_.has_majority()
      ? begin_query(Phase::kChecking, now)
      : finish(census_.refusal(run_->request.change.command(), "nothing was applied"), now);
}

void FlushCoordinator::begin_query(Phase phase, LocalTime now) {
  Run& run = *run_;
  run.phase = phase;
  run.awaited = run.members = live_members();
  const std::string error =
      run.request.change.check_reach(self_.config(), run.members, phase == Phase::kConfirming);
  if (!error.empty()) {
    return finish(error, now);
  }
  run.query = {self_.sender(), ports_.random(), number_of(self_.config())};
  for (const Member& member : self_.config().members) {
    if (phase == Phase::kCollecting && !run.members.contains(member.id)) {
      run.query.absent.push_back(member.id);
    }
  }
  send_query(now);
}

void FlushCoordinator::send_query(LocalTime now) {
  run_->resend_us = now.mono_us + kQueryResendUs + liveness_.farthest_us();
  for (const NodeId member : run_->awaited) {
    member == self_.id() ? receive({}, run_->query)
                         : ports_.send(liveness_.find(member)->peer_address, run_->query);
  }
}

void FlushCoordinator::receive(const StampAnswer& answer, LocalTime now) {
  if (!run_ || answer.query_id != run_->query.id || run_->awaited.erase(answer.sender.node) == 0) {
    return;
  }
  Run& run = *run_;
  run.highest = std::max(run.highest, answer.highest);
  run.clock_least_ms = std::min(run.clock_least_ms, answer.cluster_ms);
  run.clock_most_ms = std::max({run.clock_most_ms, answer.cluster_ms, stamp_unix_ms(run.highest)});
  if (run.awaited.empty()) {
    end_query(now);
  }
}

void FlushCoordinator::end_query(LocalTime now) {
  const Run& run = *run_;
  if (run.phase == Phase::kConfirming) {
    finish({}, now);
  } else if (!run.request.change.swapped &&
             run.clock_most_ms - run.clock_least_ms > kClockSkewMsMax) {
    finish("ERR " + run.request.change.command() +
               " refused: the members' clocks or write timestamps are more than a day apart, "
               "nothing was applied; correct the clocks and retry",
           now);
  } else if (run.phase == Phase::kChecking) {
    submit(Phase::kRaising, &FlushCoordinator::raise_barrier, now);
  } else {
    submit(Phase::kCommitting, &FlushCoordinator::apply_change, now);
  }
}

/// The edit is called again whenever another proposal seems to have won. It always changes the
/// configuration, so its success is followed by config_installed().
void FlushCoordinator::submit(Phase phase, std::string (FlushCoordinator::*edit)(ClusterConfig*),
                              LocalTime now) {
  run_->phase = phase;
  run_->resend_us = Liveness::kNever;
  const auto is_current = [this, number = finished_runs_] { return number == finished_runs_; };
  const auto apply = [this, edit, is_current](ClusterConfig* next) {
    return is_current() ? (this->*edit)(next) : "the command has ended";
  };
  const auto done = [this, is_current, now](std::string_view error, uint64_t /*epoch*/) {
    if (!is_current()) {
      return;
    }
    if (error.empty()) {
      run_->is_committed = true;
    } else if (error == kBarrierTaken) {
      run_->phase = Phase::kQueued;
    } else {
      finish(error, now);
    }
  };
  submit_({apply, done, run_->deadline_us}, now);
}

std::string FlushCoordinator::raise_barrier(ClusterConfig* next) {
  if (next->barrier != 0 && next->barrier != self_.id()) {
    return std::string(kBarrierTaken);
  }
  set_barrier(self_.id(), next);
  return {};
}

/// Only this node raises its barrier, so the logs have not advanced if the barrier is still there.
std::string FlushCoordinator::apply_change(ClusterConfig* next) {
  Run& run = *run_;
  const DatabaseChange& change = run.request.change;
  if (next->barrier != self_.id()) {
    return run.may_be_applied
               ? "NOQUORUM " + change.command() +
                     " was overtaken by other changes of the cluster, and may have been applied"
               : "TRYAGAIN another member cancelled " + change.command() +
                     " because this node seemed to have failed, nothing was applied";
  }
  run.may_be_applied = true;
  // One millisecond past the fastest clock is above any timestamp that a member has issued.
  change.swapped ? swap_databases(change.swapped->first, change.swapped->second, next)
                 : flush_databases(change.flushed, stamp_at_ms(run.clock_most_ms + 1), next);
  set_barrier(0, next);
  return {};
}

std::string FlushCoordinator::timeout_error() const {
  const Run& run = *run_;
  std::string need = "a majority of the members";
  if (run.phase == Phase::kQueued) {
    need = "the flushes and swaps of other members to end";
  } else if (!run.awaited.empty()) {
    need = "all " + std::to_string(run.members.size()) + " live members" +
           (run.query.absent.empty() ? "" : " and a leader for every log group") +
           ", answered=" + std::to_string(run.members.size() - run.awaited.size());
  }
  return (run.may_be_applied ? "NOQUORUM " : "NOREPLICAS ") + run.request.change.command() +
         " needs " + need +
         (run.phase == Phase::kConfirming ? ", it was applied; check RING MEMBERS"
          : run.may_be_applied            ? ", it may still take effect; check RING MEMBERS"
                                          : ", nothing was applied; check RING MEMBERS and retry");
}

void FlushCoordinator::finish(std::string_view error, LocalTime now) {
  for (const FlushToken token : run_->request.tokens) {
    ports_.flush_done(token, error);
  }
  run_.reset();
  ++finished_runs_;
  watch_barrier(now);
  start_next(now);
}

// --- every member ---

void FlushCoordinator::receive(const Address& from, const StampQuery& query) {
  if (number_of(self_.config()) < query.config) {
    early_queries_[query.sender.node] = {from, query};
    return;
  }
  if (pending_stamps_.size() >= kPendingStampsMax) {
    pending_stamps_.erase(pending_stamps_.begin());  // Its sender repeats the query.
  }
  pending_stamps_[++last_stamp_token_] = {from, query};
  ports_.collect_stamp(last_stamp_token_, query.absent);
}

void FlushCoordinator::stamp_collected(StampToken token, Stamp highest, LocalTime now) {
  const auto pending = pending_stamps_.extract(token);
  if (!pending || highest == kUnsettledStamp) {
    return;
  }
  const auto& [from, query] = pending.mapped();
  const StampAnswer answer{self_.sender(), query.id, std::max(highest, self_.config().flush_stamp),
                           clock_.setting().cluster_ms(now)};
  from.host.empty() ? receive(answer, now) : ports_.send(from, answer);
}

void FlushCoordinator::config_installed(LocalTime now) {
  for (const auto& [member, early] : std::exchange(early_queries_, {})) {
    receive(early.from, early.query);
  }
  if (run_ && run_->phase == Phase::kQueued && self_.config().barrier == 0) {
    run_->resend_us = now.mono_us;
  } else if (run_ && std::exchange(run_->is_committed, false)) {
    run_->deadline_us = deadline_after(now);
    begin_query(run_->phase == Phase::kRaising ? Phase::kCollecting : Phase::kConfirming, now);
  }
  watch_barrier(now);
}

/// Schedules the removal of a barrier that its owner may have abandoned. That is always safe,
/// because it only makes the owner's command fail.
void FlushCoordinator::watch_barrier(LocalTime now) {
  const ClusterConfig& config = self_.config();
  const bool is_new = std::exchange(barrier_epoch_, config.epoch_of(0)) != config.epoch_of(0);
  if (config.barrier == 0) {
    lift_at_us_ = Liveness::kNever;
  } else if (config.barrier == self_.id()) {
    lift_at_us_ = run_ && run_->phase >= Phase::kRaising ? Liveness::kNever : now.mono_us;
  } else if (is_new || lift_at_us_ == Liveness::kNever) {
    lift_at_us_ = deadline_after(now);
  }
}

void FlushCoordinator::lift_barrier(LocalTime now) {
  lift_at_us_ = deadline_after(now);
  const auto apply = [epoch = barrier_epoch_](ClusterConfig* next) {
    if (next->barrier != 0 && next->epoch_of(0) == epoch) {
      set_barrier(0, next);
    }
    return std::string();
  };
  // If the change fails, the barrier stays and `lift_at_us_` causes another attempt.
  submit_({apply, [](std::string_view, uint64_t) {}, lift_at_us_}, now);
}

void FlushCoordinator::member_down(NodeId member, LocalTime now) {
  if (member == self_.config().barrier) {
    lift_at_us_ = now.mono_us;
  }
}

void FlushCoordinator::tick(LocalTime now) {
  const bool is_due = run_ && run_->resend_us <= now.mono_us;
  if (run_ && run_->deadline_us <= now.mono_us) {
    finish(timeout_error(), now);
  } else if (is_due && run_->phase == Phase::kQueued) {
    submit(Phase::kRaising, &FlushCoordinator::raise_barrier, now);
  } else if (is_due) {
    run_->members == live_members() ? send_query(now) : begin_query(run_->phase, now);
  }
  if (lift_at_us_ <= now.mono_us) {
    lift_barrier(now);
  }
}

uint64_t FlushCoordinator::next_deadline_us() const {
  return run_ ? std::min({run_->deadline_us, run_->resend_us, lift_at_us_}) : lift_at_us_;
}

}  // namespace kindred::membership

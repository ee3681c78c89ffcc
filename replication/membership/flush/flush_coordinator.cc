#include "replication/membership/flush/flush_coordinator.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "replication/base/fields.h"

namespace kindred::membership {
namespace {

/// A member does not answer while one of its logs lacks a leader, so queries are repeated.
constexpr uint64_t kQueryResendUs = 20'000;
constexpr char kBarrierTaken[] = "the barrier is taken";

/// Asks a member for its highest write timestamp. The member answers once all its shards use at
/// least the version `config` of the cluster configuration.
struct StampQuery {
  ConfigNumber config = {};
  std::vector<NodeId> absent = {};  // See MembershipPorts::collect_stamp().

  static void fields(auto& io, auto& self) {
    io(self.config.generation, self.config.epoch);
    io.list(self.absent, kMembersMax);
  }
};

struct StampAnswer {
  Stamp highest = 0;
  uint64_t cluster_ms = 0;

  static void fields(auto& io, auto& self) { io(self.highest, self.cluster_ms); }
};

}  // namespace

FlushCoordinator::FlushCoordinator(LocalMember& self, const VoterCensus& census,
                                   ChangeRequests& changes)
    : self_(self),
      census_(census),
      changes_(changes),
      surveys_(self.settings.survey_id_seed, std::bind_front(&FlushCoordinator::send, this)) {
  surveys_.serve(survey::Topic::kStamp, std::bind_front(&FlushCoordinator::answer, this));
}

std::set<NodeId> FlushCoordinator::live_members() const {
  std::set<NodeId> live = {self_.id()};
  for (const MemberView& member : self_.liveness.views()) {
    if (member.is_up) {
      live.insert(member.id);
    }
  }
  return live;
}

// --- the coordinator ---

void FlushCoordinator::begin(const DatabaseChange& change, Done done, LocalTime now) {
  if (!self_.is_running_member()) {
    return done(make_error(kNotMemberYet));
  }
  if (!change.swapped && !queue_.empty() && !queue_.back().change.swapped) {
    queue_.back().change.flushed |= change.flushed;
    queue_.back().waiting.push_back(std::move(done));
  } else if (queue_.size() < kQueuedMax) {
    queue_.push_back({change, {std::move(done)}});
  } else {
    done(make_error("TRYAGAIN too many flushes and swaps are in progress, nothing was applied"));
  }
  start_next(now);
}

void FlushCoordinator::start_next(LocalTime now) {
  if (run_ || queue_.empty()) {
    return;
  }
  run_ = Run{std::move(queue_.front()), self_.request_deadline_us(now)};
  queue_.pop_front();
  census_.has_majority()
      ? begin_query(Phase::kChecking, now)
      : finish(make_error(census_.refusal(run_->request.change.command(), "nothing was applied")),
               now);
}

void FlushCoordinator::begin_query(Phase phase, LocalTime now) {
  Run& run = *run_;
  surveys_.cancel(run.survey_id);
  run.phase = phase;
  run.members = live_members();
  const Result<> reach =
      run.request.change.check_reach(self_.config(), run.members, phase == Phase::kConfirming);
  if (!reach) {
    return finish(reach, now);
  }
  StampQuery query{number_of(self_.config())};
  std::vector<survey::Peer> peers;
  for (const MemberView& member : self_.liveness.views()) {
    peers.push_back({member.id, member.is_up});
    if (phase == Phase::kCollecting && !member.is_up) {
      query.absent.push_back(member.id);
    }
  }
  run.needs_leaders = !query.absent.empty();
  // The survey keeps this view of the members, so only its deadline can end it without all answers.
  // If the view changes, tick() begins another, because `absent` and the reach depend on it.
  surveys_.set_members(self_.id(), std::move(peers));
  run.survey_id = surveys_.ask(
      {.topic = survey::Topic::kStamp,
       .body = codec::encode(query),
       .nodes = std::vector<NodeId>(run.members.begin(), run.members.end()),
       .deadline_us = run.deadline_us,
       .repeat_us = kQueryResendUs + self_.liveness.farthest_us()},
      [this](survey::Answers answers, uint64_t /*now_us*/) { run_->answers = std::move(answers); });
  surveys_.tick(now.mono_us);
}

void FlushCoordinator::receive(const SurveyMessage& carrier, LocalTime now) {
  surveys_.receive(carrier.sender.node, carrier.message, now.mono_us);
  end_query(now);
}

/// Continues with the next phase if the query has ended.
void FlushCoordinator::end_query(LocalTime now) {
  if (!run_ || !run_->answers) {
    return;
  }
  Run& run = *run_;
  std::size_t answered = 0;
  for (const auto& [member, bytes] : *run.answers) {
    if (const auto stamp = codec::decode<StampAnswer>(bytes)) {
      ++answered;
      run.highest = std::max(run.highest, stamp->highest);
      run.clock_least_ms = std::min(run.clock_least_ms, stamp->cluster_ms);
      run.clock_most_ms =
          std::max({run.clock_most_ms, stamp->cluster_ms, stamp_unix_ms(run.highest)});
    }
  }
  run.answers.reset();
  run.survey_id = 0;
  if (answered < run.members.size()) {
    time_out("all " + std::to_string(run.members.size()) + " live members" +
                 (run.needs_leaders ? " and a leader for every log group" : "") +
                 ", answered=" + std::to_string(answered),
             now);
  } else if (run.phase == Phase::kConfirming) {
    finish({}, now);
  } else if (!run.request.change.swapped &&
             run.clock_most_ms - run.clock_least_ms > kClockSkewMsMax) {
    finish(
        make_error("ERR " + run.request.change.command() +
                   " refused: the members' clocks or write timestamps are more than a day apart, "
                   "nothing was applied; correct the clocks and retry"),
        now);
  } else if (run.phase == Phase::kChecking) {
    submit(Phase::kRaising, &FlushCoordinator::raise_barrier, now);
  } else {
    submit(Phase::kCommitting, &FlushCoordinator::apply_change, now);
  }
}

/// The edit is called again whenever another proposal seems to have won. It always changes the
/// configuration, so its success is followed by config_installed().
void FlushCoordinator::submit(Phase phase, Result<> (FlushCoordinator::*edit)(ClusterConfig*),
                              LocalTime now) {
  run_->phase = phase;
  run_->retry_us = Liveness::kNever;
  const auto is_current = [this, number = finished_runs_] { return number == finished_runs_; };
  const auto apply = [this, edit, is_current](ClusterConfig* next) {
    return is_current() ? (this->*edit)(next) : Result<>(make_error("the command has ended"));
  };
  const auto done = [this, is_current, now](const Result<uint64_t>& epoch) {
    if (!is_current()) {
      return;
    }
    if (epoch) {
      run_->is_committed = true;
    } else if (epoch.error() == kBarrierTaken) {
      run_->phase = Phase::kQueued;
    } else {
      finish(make_error(epoch.error()), now);
    }
  };
  changes_.submit(apply, done, run_->deadline_us, now);
}

Result<> FlushCoordinator::raise_barrier(ClusterConfig* next) {
  if (next->barrier != 0 && next->barrier != self_.id()) {
    return make_error(kBarrierTaken);
  }
  set_barrier(self_.id(), next);
  return {};
}

/// Only this node raises its barrier, so the logs have not advanced if the barrier is still there.
Result<> FlushCoordinator::apply_change(ClusterConfig* next) {
  Run& run = *run_;
  const DatabaseChange& change = run.request.change;
  if (next->barrier != self_.id()) {
    return make_error(
        run.may_be_applied
            ? "NOQUORUM " + change.command() +
                  " was overtaken by other changes of the cluster, and may have been applied"
            : "TRYAGAIN another member cancelled " + change.command() +
                  " because this node seemed to have failed, nothing was applied");
  }
  run.may_be_applied = true;
  // One millisecond past the fastest clock is above any timestamp that a member has issued.
  change.swapped ? swap_databases(change.swapped->first, change.swapped->second, next)
                 : flush_databases(change.flushed, stamp_at_ms(run.clock_most_ms + 1), next);
  set_barrier(0, next);
  return {};
}

void FlushCoordinator::time_out(const std::string& need, LocalTime now) {
  const Run& run = *run_;
  const char* outcome = run.phase == Phase::kConfirming ? ", it was applied; check RING MEMBERS"
                        : run.may_be_applied
                            ? ", it may still take effect; check RING MEMBERS"
                            : ", nothing was applied; check RING MEMBERS and retry";
  finish(make_error((run.may_be_applied ? "NOQUORUM " : "NOREPLICAS ") +
                    run.request.change.command() + " needs " + need + outcome),
         now);
}

void FlushCoordinator::finish(const Result<>& result, LocalTime now) {
  for (const Done& done : run_->request.waiting) {
    done(result);
  }
  surveys_.cancel(run_->survey_id);
  run_.reset();
  ++finished_runs_;
  watch_barrier(now);
  start_next(now);
}

// --- every member ---

void FlushCoordinator::send(std::span<const NodeId> nodes, const survey::Message& message) {
  for (const NodeId node : nodes) {
    self_.send(node, SurveyMessage{self_.sender(), number_of(self_.config()), message});
  }
}

void FlushCoordinator::answer(NodeId from, const survey::Request& request,
                              const survey::Respond& respond) {
  const std::optional<StampQuery> query = codec::decode<StampQuery>(request.body);
  if (!query) {
    return;
  }
  if (number_of(self_.config()) < query->config) {
    early_queries_[from] = {request, respond};
    return;
  }
  self_.ports.collect_stamp(query->absent, [this, respond](Stamp highest, LocalTime now) {
    if (self_.is_running() && highest != kUnsettledStamp) {
      respond(codec::encode(StampAnswer{std::max(highest, self_.config().flush_stamp),
                                        self_.clock.setting().cluster_ms(now)}));
    }
  });
}

void FlushCoordinator::config_installed(LocalTime now) {
  for (const auto& [member, early] : std::exchange(early_queries_, {})) {
    answer(member, early.first, early.second);
  }
  if (run_ && run_->phase == Phase::kQueued && self_.config().barrier == 0) {
    run_->retry_us = now.mono_us;
  } else if (run_ && std::exchange(run_->is_committed, false)) {
    run_->deadline_us = self_.request_deadline_us(now);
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
    lift_at_us_ = self_.request_deadline_us(now);
  }
}

void FlushCoordinator::lift_barrier(LocalTime now) {
  lift_at_us_ = self_.request_deadline_us(now);
  const auto apply = [epoch = barrier_epoch_](ClusterConfig* next) {
    if (next->barrier != 0 && next->epoch_of(0) == epoch) {
      set_barrier(0, next);
    }
    return Result<>();
  };
  // If the change fails, the barrier stays and `lift_at_us_` causes another attempt.
  changes_.submit(
      apply, [](const Result<uint64_t>&) {}, lift_at_us_, now);
}

void FlushCoordinator::member_down(NodeId member, LocalTime now) {
  if (member == self_.config().barrier) {
    lift_at_us_ = now.mono_us;
  }
}

void FlushCoordinator::tick(LocalTime now) {
  if (run_ && run_->survey_id != 0 && now.mono_us < run_->deadline_us &&
      run_->members != live_members()) {
    begin_query(run_->phase, now);
  }
  surveys_.tick(now.mono_us);
  end_query(now);
  if (run_ && run_->deadline_us <= now.mono_us) {
    time_out(run_->phase == Phase::kQueued ? "the flushes and swaps of other members to end"
                                           : "a majority of the members",
             now);
  } else if (run_ && run_->retry_us <= now.mono_us) {
    submit(Phase::kRaising, &FlushCoordinator::raise_barrier, now);
  }
  if (lift_at_us_ <= now.mono_us) {
    lift_barrier(now);
  }
}

uint64_t FlushCoordinator::next_deadline_us() const {
  const uint64_t next_us = std::min(surveys_.next_deadline_us(), lift_at_us_);
  return run_ ? std::min({run_->deadline_us, run_->retry_us, next_us}) : next_us;
}

}  // namespace kindred::membership

#include "replication/atomic/execution/procedure_run.h"

#include <utility>

#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

// The delay before a restart. It grows by this amount with each failed attempt.
constexpr uint64_t kRestartBackoffUs = timing::kTickUs;
constexpr uint32_t kLostAttemptsMin = 3;

}  // namespace

ProcedureRun::ProcedureRun(TermState& term, ExecuteRequest& request,
                           std::unique_ptr<Procedure> procedure, Now now)
    : term_(term),
      request_(request),
      age_(term.age_for(request, now)),
      start_{term.core.topology.cluster().epoch, now.mono_us} {
  attempt_.emplace(term, request, std::move(procedure), age_, /*was_wounded=*/false);
}

std::optional<Outcome> ProcedureRun::advance(Decisions& decisions, Now now) {
  using Progress = ProcedureAttempt::Progress;
  if (!attempt_) {
    if (now.mono_us < restart_at_us_) {
      return std::nullopt;
    }
    start_ = {term_.core.topology.cluster().epoch, now.mono_us};
    const Operation& operation = request_.operation->operation;
    attempt_.emplace(term_, request_, term_.core.ports.make_procedure(operation), age_,
                     was_wounded_);
  }
  const Progress progress = attempt_->advance(decisions, now);
  if (progress == Progress::kWaiting) {
    return std::nullopt;
  }
  if (progress == Progress::kEnded ||
      (progress == Progress::kFailed && gives_up(attempt_->outcome().code, now))) {
    if (attempt_->outcome().code == OutcomeCode::kNoReplicas) {
      // Nothing was written. Waiting for the write quorum would turn that certainty into NOQUORUM.
      request_.replicas = request_.synced = 0;
    }
    return std::move(attempt_->outcome());
  }
  if (progress == Progress::kFailed && attempt_->has_begun() && attempt_->remote() != nullptr &&
      attempt_->remote()->has_lost_locks()) {
    note_interruption(term_.core, request_, start_, now);
    if (request_.is_exhausted()) {
      return failure(OutcomeCode::kInterrupted);
    }
  }
  attempt_.reset();
  ++term_.core.metrics.transaction_restarts;
  if (progress == Progress::kWounded) {
    was_wounded_ = true;
    term_.wake();
  } else {
    restart_at_us_ = now.mono_us + kRestartBackoffUs * (failures_ + 1);
  }
  return std::nullopt;
}

/// Records a failed attempt, and returns true if the procedure should not be retried. The time
/// limit starts at the first failure, so that a procedure that waited long for its locks still
/// survives a change of leader.
bool ProcedureRun::gives_up(OutcomeCode error, Now now) {
  first_failure_us_ = failures_++ == 0 ? now.mono_us : first_failure_us_;
  return now.mono_us >= first_failure_us_ + term_.context.request_timeout_us() / 2 &&
         (error != OutcomeCode::kLocksLost || failures_ >= kLostAttemptsMin);
}

}  // namespace kindred::atomic

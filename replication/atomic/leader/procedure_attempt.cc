#include "replication/atomic/leader/procedure_attempt.h"

#include <utility>

#include "replication/atomic/sites/site_rules.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

// The delay before a restart. It grows by this amount with each failed attempt.
constexpr uint64_t kRestartBackoffUs = timing::kTickUs;
constexpr uint32_t kLostAttemptsMin = 3;

}  // namespace

ProcedureAttempt::ProcedureAttempt(TermState& term, ExecuteRequest& request,
                                   std::unique_ptr<Procedure> procedure, const LockAge& age,
                                   bool was_wounded, std::span<const KeyHolder> known_keys)
    : term_(term),
      request_(request),
      age_(age),
      was_wounded_(was_wounded),
      known_keys_(known_keys),
      locks_(term.context, term.group(), age),
      staged_(term, locks_),
      procedure_(std::move(procedure)) {
  staged_.set_site(request);
}

std::vector<KeyVersion> ProcedureAttempt::seen_versions() const {
  std::vector<KeyVersion> versions = staged_.seen_versions(commits_);
  if (remote_ != nullptr) {
    remote_->add_seen_versions(commits_, &versions);
  }
  return versions;
}

std::vector<KeyHolder> ProcedureAttempt::locked_keys() const {
  std::vector<KeyHolder> keys;
  for (const KeyRef& key : staged_.locked_keys()) {
    keys.emplace_back(key);
  }
  if (remote_ != nullptr) {
    keys.append_range(remote_->names());
  }
  return keys;
}

bool ProcedureAttempt::open(const KeyRef& key) {
  if (staged_.is_open(key)) {
    return true;
  }
  const KeyRef placed = term_.core.topology.with_partition(key);
  const uint16_t group = term_.core.topology.log_group(placed.partition);
  if (group == term_.group()) {
    return staged_.open(placed);
  }
  if (phase_ == Phase::kNew) {
    declared_groups_.insert(group);
  } else if (!procedure_->position().is_ordered && !declared_groups_.contains(group)) {
    // An earlier command of the same connection may still be on its way to that group.
    is_given_back_ = true;
    return false;
  }
  if (remote_ == nullptr) {
    remote_ = std::make_unique<RemoteKeys>(term_, request_, age_, staged_);
  }
  return remote_->open(placed);
}

bool ProcedureAttempt::precompute(const Operation& operation) {
  if (is_at_participant(operation.key)) {
    return remote_->precompute(operation);
  }
  return (!wants_remote_usage(operation) || remote_->precompute(operation)) &&
         staged_.precompute(operation);
}

void ProcedureAttempt::raise_write_quorum(const KeyRef& key) {
  const core::ShardCore& core = term_.core;
  const uint8_t copies =
      core.topology.replica_count_of(core.topology.with_partition(key).partition);
  const uint8_t replicas =
      quorum_size(core.topology.quorum_of(core.topology.keyspace_of(key.key)).write, copies);
  if (replicas > copies / 2 + 1 && !has_local_quorums(core.topology, key)) {
    request_.replicas = std::max(request_.replicas, replicas);
  }
}

Outcome ProcedureAttempt::run(const Operation& operation) {
  if (is_write(operation.kind) && operation.quorum.w == QuorumSpec::kAsConfigured &&
      !term_.core.topology.cluster().keyspaces.empty()) {
    raise_write_quorum(operation.key);
  }
  if (is_at_participant(operation.key)) {
    return remote_->take_result(operation.key);
  }
  Outcome outcome = staged_.run(operation);
  if (wants_remote_usage(operation)) {
    outcome.detail = remote_->take_result(operation.key).detail;
  }
  return outcome;
}

uint64_t ProcedureAttempt::fingerprint(const KeyRef& key) {
  return is_at_participant(key) ? remote_->fingerprint(key) : staged_.fingerprint(key);
}

bool ProcedureAttempt::is_contended() const {
  return remote_ != nullptr && (was_wounded_ || locks_.has_waited() || remote_->has_waited());
}

ProcedureAttempt::Progress ProcedureAttempt::advance(Decisions& decisions, Now now) {
  if (large_write_ != nullptr) {
    return decide(decisions);  // All groups have voted, so nothing can abort the attempt any more.
  }
  std::optional<Progress> progress;
  while (!progress) {
    progress = await_keys(now);
    if (!progress) {
      progress = step(decisions, now);
    }
  }
  return *progress;
}

std::optional<ProcedureAttempt::Progress> ProcedureAttempt::await_keys(Now now) {
  const bool is_ready = staged_.poll(now);
  if (std::optional<Outcome> error = staged_.error()) {
    outcome_ = std::move(*error);
    return staged_.awaits_repair() ? Progress::kFailed : Progress::kEnded;
  }
  if (remote_ != nullptr && remote_->error()) {
    outcome_ = *remote_->error();
    const bool is_transient =
        outcome_.code == OutcomeCode::kLocksLost ||
        (outcome_.code == OutcomeCode::kNoReplicas && !remote_->lacks_majority());
    return is_transient ? Progress::kFailed : Progress::kEnded;
  }
  if (locks_.is_wounded() &&
      (locks_.is_waiting() || (remote_ != nullptr && remote_->awaits_locks()))) {
    return Progress::kWounded;
  }
  if (is_ready && remote_ != nullptr && remote_->is_idle()) {
    remote_->send_locks();
  }
  return is_ready && (remote_ == nullptr || remote_->is_idle()) ? std::nullopt
                                                                : std::optional(Progress::kWaiting);
}

std::optional<ProcedureAttempt::Progress> ProcedureAttempt::step(Decisions& decisions, Now now) {
  switch (phase_) {
    case Phase::kNew:
      if (!term_.core.completed_procedures.may_start(procedure_->position())) {
        return give_back();
      }
      for (const KeyRef& key : procedure_->declared_keys()) {
        open(key);
      }
      for (const KeyHolder& key : known_keys_) {
        open(key.ref());
      }
      phase_ = Phase::kLocking;
      return std::nullopt;
    case Phase::kLocking:
      staged_.set_time(procedure_->ignores_expiry() ? StagedTransaction::kBeforeAnyExpiryMs
                                                    : term_.time_at(now));
      phase_ = Phase::kRunning;
      [[fallthrough]];
    case Phase::kRunning:
      return resume(now);
    case Phase::kEncoding:
      return send_prepares();
    case Phase::kPreparing:
      break;
  }
  if (auto changes = commits_ ? staged_.large_changes() : std::vector<LargeWrite::Change>();
      !changes.empty()) {
    large_write_ = std::make_unique<LargeWrite>(term_, std::move(changes));
  }
  return decide(decisions);
}

/// A key that is locked while the procedure runs may have changed, or expired for other commands,
/// since the procedure's time. Returns true if another of its keys had expired by that change.
bool ProcedureAttempt::is_outdated(Now now) const {
  const uint64_t changed_ms = std::min(staged_.later_write_ms(), now.cluster_ms);
  return changed_ms != 0 && procedure_->is_isolated() &&
         (staged_.next_expiry_ms() <= changed_ms ||
          (remote_ != nullptr && remote_->next_expiry_ms() <= changed_ms));
}

std::optional<ProcedureAttempt::Progress> ProcedureAttempt::resume(Now now) {
  // Read the counter first, so that a wake-up requested during resume() is not missed.
  const uint64_t wakes = term_.procedure_wakes;
  const Procedure::Status status =
      suspended_at_ == wakes ? Procedure::Status::kSuspended : procedure_->resume(*this, &outcome_);
  if (is_given_back_) {
    return give_back();
  }
  locks_.set_error_for_waiters(procedure_->busy_error());
  switch (status) {
    case Procedure::Status::kWaitsForKeys:
      return std::nullopt;
    case Procedure::Status::kSuspended:
      suspended_at_ = wakes;
      return Progress::kWaiting;
    case Procedure::Status::kRetry:
      return Progress::kRetry;
    case Procedure::Status::kGiveBack:
      is_given_back_ = true;
      break;
    case Procedure::Status::kCommit:
    case Procedure::Status::kRollback:
      break;
  }
  commits_ = status == Procedure::Status::kCommit;
  if (commits_ && is_outdated(now)) {
    commits_ = false;
    outcome_ = failure(OutcomeCode::kLocksLost);
    return Progress::kOutdated;
  }
  written_bytes_ = commits_ ? staged_.written_bytes() : 0;
  if (const OutcomeCode error = term_.working_set.size_error(written_bytes_);
      error != OutcomeCode::kOk) {
    outcome_ = failure(error);
    return Progress::kEnded;
  }
  if (const uint8_t up = term_.core.topology.replicas_up(term_.group());
      written_bytes_ != 0 && request_.replicas > up &&
      up < term_.core.topology.replica_count_of(term_.group()) &&
      !term_.core.topology.is_moving(term_.group())) {
    // A key has raised the write quorum beyond what this group can reach.
    outcome_ = failure(OutcomeCode::kNoReplicas);
    outcome_.needed = request_.replicas;
    outcome_.seen = up;
    return Progress::kEnded;
  }
  phase_ = remote_ != nullptr ? Phase::kEncoding : Phase::kPreparing;
  return std::nullopt;
}

ProcedureAttempt::Progress ProcedureAttempt::give_back() {
  procedure_->give_back(&outcome_);
  return Progress::kEnded;
}

std::optional<ProcedureAttempt::Progress> ProcedureAttempt::send_prepares() {
  if (!encoder_) {
    encoder_.emplace(term_.context, term_.group(),
                     commits_ ? staged_.changes(/*of_copies=*/true) : std::vector<KeyChange>());
  }
  if (!encoder_->is_done()) {
    return Progress::kWaiting;
  }
  remote_->prepare(commits_, encoder_->take(),
                   outcome_.is_waiting ? term_.blocked.find_waiting(request_) : nullptr);
  phase_ = Phase::kPreparing;
  return std::nullopt;
}

ProcedureAttempt::Progress ProcedureAttempt::decide(Decisions& decisions) {
  if (large_write_ != nullptr) {
    const LargeWrite::Status status = large_write_->advance();
    if (status == LargeWrite::Status::kWaiting) {
      return Progress::kWaiting;
    }
    if (status == LargeWrite::Status::kFailed) {
      outcome_ = large_write_->error();
      commits_ = false;
    }
  }
  term_.core.completed_procedures.set(procedure_->position(),
                                      !is_given_back_ && outcome_.code == OutcomeCode::kOk);
  // A request that is about to be parked must not fill a batch, which it would never close.
  term_.batch.operations += outcome_.is_waiting ? 0 : staged_.operations();
  if (!commits_) {
    return Progress::kEnded;
  }
  term_.batch.bytes += written_bytes_;
  staged_.commit_reads();
  if (large_write_ == nullptr) {
    staged_.commit_writes();
  }
  if (!term_.blocked.empty()) {
    staged_.reserve_written();
  }
  if (remote_ != nullptr) {
    ++term_.core.metrics.cross_partition_commits;
    if (DecisionRecord decision = remote_->take_decision(); !decision.participants.empty()) {
      decisions.add(std::move(decision), request_, remote_->readers());
    }
  }
  return Progress::kEnded;
}

ProcedureRun::ProcedureRun(TermState& term, ExecuteRequest& request,
                           std::unique_ptr<Procedure> procedure, const LockAge& age, Now now)
    : term_(term),
      request_(request),
      age_(age),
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
                     was_wounded_, known_keys_);
  }
  const Progress progress = attempt_->advance(decisions, now);
  if (progress == Progress::kWaiting) {
    return std::nullopt;
  }
  const bool has_failed = progress == Progress::kFailed || progress == Progress::kOutdated;
  if (progress == Progress::kEnded || (has_failed && gives_up(attempt_->outcome().code, now))) {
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
  if (progress == Progress::kOutdated) {
    known_keys_ = attempt_->locked_keys();
  }
  attempt_.reset();
  ++term_.core.metrics.transaction_restarts;
  if (progress == Progress::kWounded || progress == Progress::kOutdated) {
    was_wounded_ |= progress == Progress::kWounded;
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

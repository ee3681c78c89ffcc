#include "replication/coordinator/write/batch_executor.h"

#include <utility>

namespace kindred::coordinator {

void BatchExecutor::add(const CoordinatedOp& op) {
  operations_.push_back(std::make_shared<const OwnedOperation>(op.operation));
  replies_.push_back({op.id, {}});
}

/// Runs `work` and returns true, or moves it to the background and returns false. The same call
/// must then be repeated, and returns true once the work has finished.
template <typename Work>
bool BatchExecutor::step(Work work) {
  if (background_ == Background::kRunning) {
    return false;
  }
  if (std::exchange(background_, Background::kIdle) == Background::kFinished ||
      core_.page_work.try_now(work)) {
    return true;
  }
  background_ = Background::kRunning;
  const auto then = [weak = weak_from_this()](bool ok, Now now) {
    if (const auto self = weak.lock()) {
      self->background_ = Background::kFinished;
      self->computed_(ok, now);
    }
  };
  core_.page_work.run_later(operations_.front()->key.ref(), staged_->snapshot().large, work, then);
  return false;
}

bool BatchExecutor::compute(const SharedOperation& request) {
  return step([write = staged_, request] { write->run(request->operation); });
}

BatchExecutor::Progress BatchExecutor::advance() {
  is_open_ = is_open_ || step([write = staged_] { write->open(); });
  if (!is_open_) {
    return Progress::kComputing;
  }
  for (; next_ < operations_.size(); ++next_) {
    const Operation& operation = operations_[next_]->operation;
    Outcome& outcome = replies_[next_].outcome;
    if (operation.modification == Modification::kProcedure) {
      if (const Progress progress = run_procedure(operation, &outcome);
          progress != Progress::kDone) {
        return progress;
      }
    } else if (compute(operations_[next_])) {
      outcome = staged_->take_outcome();
    } else {
      return Progress::kComputing;
    }
  }
  return step([write = staged_] { write->close(); }) ? Progress::kDone : Progress::kComputing;
}

BatchExecutor::Progress BatchExecutor::run_procedure(const Operation& operation, Outcome* outcome) {
  using Status = Procedure::Status;
  if (procedure_ == nullptr) {
    procedure_ = core_.ports.make_procedure(operation);
    if (procedure_ != nullptr) {
      core_.completed_procedures.set(procedure_->position(), /*is_completed=*/false);
      if (!core_.completed_procedures.may_start(procedure_->position())) {
        std::exchange(procedure_, nullptr)->give_back(outcome);
        return Progress::kDone;
      }
    }
    staged_->set_savepoint();
  }
  const Status status =
      procedure_ != nullptr ? procedure_->resume(*this, outcome) : Status::kWaitsForKeys;
  if (background_ == Background::kRunning) {
    return Progress::kComputing;
  }
  if (status == Status::kSuspended) {
    return Progress::kSuspended;
  }
  if (status == Status::kWaitsForKeys) {
    // The request is malformed, or uses a key other than the batch's.
    *outcome = failure(OutcomeCode::kStorageFailed);
  }
  if (status != Status::kCommit) {
    staged_->roll_back();
  }
  if (status == Status::kCommit || status == Status::kRollback) {
    core_.completed_procedures.set(procedure_->position(), /*is_completed=*/true);
  }
  procedure_.reset();
  background_ = Background::kIdle;  // The procedure may have ended without taking a result.
  return status == Status::kRetry ? Progress::kSuspended : Progress::kDone;
}

bool BatchExecutor::open(const KeyRef& key) {
  return key.key == operations_.front()->key.ref().key;
}

bool BatchExecutor::precompute(const Operation& operation) {
  return compute(std::make_shared<const OwnedOperation>(operation));
}

}  // namespace kindred::coordinator

#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "replication/atomic/execution/procedure_attempt.h"
#include "replication/atomic/forwarder.h"

namespace kindred::atomic {

/// Runs a procedure (a script, transaction or multi-key command), and restarts it after lock
/// conflicts and transient failures. It keeps its lock priority (LockAge) across restarts, so it
/// cannot starve.
class ProcedureRun {
 public:
  /// `request` must outlive this object. The first attempt runs `procedure`, and later attempts
  /// recreate it from `request`.
  ProcedureRun(TermState& term, ExecuteRequest& request, std::unique_ptr<Procedure> procedure,
               Now now);

  /// Continues the procedure. Returns nullopt while it waits, and its result once it has ended. Its
  /// writes are then in the batch for the next log entry.
  [[nodiscard]] std::optional<Outcome> advance(Decisions& decisions, Now now);
  /// Returns the current attempt, or null while waiting to restart.
  ProcedureAttempt* attempt() { return attempt_ ? &*attempt_ : nullptr; }

 private:
  bool gives_up(OutcomeCode error, Now now);

  TermState& term_;
  ExecuteRequest& request_;
  const LockAge age_;
  AttemptStart start_;
  std::optional<ProcedureAttempt> attempt_;
  uint64_t restart_at_us_ = 0;
  uint64_t first_failure_us_ = 0;
  uint32_t failures_ = 0;
  bool was_wounded_ = false;
};

}  // namespace kindred::atomic

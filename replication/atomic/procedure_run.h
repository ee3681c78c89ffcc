#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "replication/atomic/procedure_attempt.h"

namespace kindred {

/// Repeats the attempts of one procedure until one ends. All attempts have the same age.
class ProcedureRun {
 public:
  /// `request` outlives this object. `procedure` is for the first attempt.
  ProcedureRun(TermState& term, ExecuteRequest& request, std::unique_ptr<Procedure> procedure,
               Now now);

  /// Returns the outcome once the procedure has ended. Its writes are then in the open batch.
  [[nodiscard]] std::optional<Outcome> advance(Decisions& decisions, Now now);
  /// Whether it depends on other transactions or partitions, so that it must not block its own.
  bool is_concurrent();
  /// Null between attempts.
  ProcedureAttempt* attempt() { return attempt_ ? &*attempt_ : nullptr; }

 private:
  bool gives_up(OutcomeCode error, Now now);

  TermState& term_;
  ExecuteRequest& request_;
  const LockAge age_;
  std::optional<ProcedureAttempt> attempt_;
  uint64_t restart_at_us_ = 0;
  uint64_t first_failure_us_ = 0;
  uint32_t failures_ = 0;
  bool was_wounded_ = false;
};

}  // namespace kindred

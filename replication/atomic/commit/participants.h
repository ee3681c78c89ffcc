#pragma once

#include <map>
#include <optional>

#include "replication/atomic/commit/participant.h"

namespace kindred::atomic {

/// The transactions of other coordinators that hold or await locks in this group.
class Participants {
 public:
  explicit Participants(TermState& term) : term_(term) {}

  /// Restores the transactions that earlier leaders prepared, and locks their keys. Call it before
  /// any other lock is taken.
  void restore();
  /// Creates a Participant if `step` is a transaction's first message. Call it once for each
  /// message that arrives.
  void admit(const TransactionStep& step, Now now);
  /// These two call the Participant methods of the same names, and remove the transactions that
  /// have ended.
  [[nodiscard]] std::optional<StepResult> try_step(const ExecuteRequest& request, Now now);
  void run(LogIndex relog_through, Now now);
  bool empty() const { return participants_.empty(); }
  const std::map<TransactionId, Participant>& all() const { return participants_; }

 private:
  TermState& term_;
  std::map<TransactionId, Participant> participants_;
};

}  // namespace kindred::atomic

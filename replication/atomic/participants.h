#pragma once

#include <map>
#include <optional>

#include "replication/atomic/participant.h"

namespace kindred {

/// The transactions of other coordinators that hold or await locks in this partition.
class Participants {
 public:
  explicit Participants(TermState& term) : term_(term) {}

  /// Takes over the prepared transactions of earlier terms. No lock may have been taken yet.
  void restore();
  /// Call it once when a step arrives.
  void admit(const TransactionStep& step, Now now);
  /// These two are as in Participant.
  [[nodiscard]] std::optional<StepResult> try_step(const ExecuteRequest& request, Now now);
  void run(LogIndex relog_through, Now now);
  bool empty() const { return participants_.empty(); }

 private:
  TermState& term_;
  std::map<TransactionId, Participant> participants_;
};

}  // namespace kindred

#include "replication/atomic/commit/participants.h"

#include <iterator>

namespace kindred::atomic {

void Participants::restore() {
  for (const auto& [id, logged] : term_.log.transactions().prepared()) {
    // Replace any Participant that a duplicate of the transaction's first message has created.
    participants_.erase(id);
    participants_.try_emplace(id, term_, logged);
  }
}

void Participants::admit(const TransactionStep& step, Now now) {
  if (step.kind == TransactionStep::Kind::kLock && step.number == 1) {
    participants_.try_emplace(step.transaction, term_, step, now);
  }
}

std::optional<StepResult> Participants::try_step(const ExecuteRequest& request, Now now) {
  using Kind = TransactionStep::Kind;
  const Kind kind = request.step->kind;
  const auto found = participants_.find(request.step->transaction);
  if (found == participants_.end()) {
    // A commit for an unknown transaction is normally a duplicate. Acknowledge it only after a
    // majority confirms that this node still leads, because a newer leader might hold the prepared
    // transaction.
    return kind == Kind::kCommit ? StepResult::confirmed(StepReply::Status::kOk)
                                 : StepResult::immediate(StepReply::Status::kAborted);
  }
  std::optional<StepResult> result = found->second.try_step(request, now);
  if (found->second.has_ended()) {
    participants_.erase(found);
  }
  return result;
}

void Participants::run(LogIndex relog_through, Now now) {
  for (auto next = participants_.begin(); next != participants_.end();) {
    next->second.run(relog_through, now);
    next = next->second.has_ended() ? participants_.erase(next) : std::next(next);
  }
}

}  // namespace kindred::atomic
